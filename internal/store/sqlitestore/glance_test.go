package sqlitestore

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"testing"
	"time"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/system/atomicfile"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
)

// glanced is what a glance says of a database and how many bytes it read. It makes no file and
// changes none but an index that is there, and has no folder for private copies.
func glanced(t *testing.T, path, goal string) (authority.Glance, int64) {
	t.Helper()
	before := withoutIndex(t, path)
	folder := os.TempDir()
	t.Setenv("TMPDIR", filepath.Join(t.TempDir(), "none"))
	defer t.Setenv("TMPDIR", folder)
	s := openStore(t, Options{Path: path, GoalID: goal})
	start := fixture.BytesRead(t)
	g, err := s.Glance(context.Background())
	cost := fixture.BytesRead(t) - start
	if err != nil {
		t.Fatal(err)
	}
	requireClosed(t, s)
	g = unmarked(t, s, g)
	if changed := before.Diff(withoutIndex(t, path)); len(changed) != 0 {
		t.Errorf("the glance changed %v", changed)
	}
	return g, cost
}

// unmarked is a glance without the digest of the newest commit, which is the one that another glance
// answers for that cursor.
func unmarked(t *testing.T, s *Store, g authority.Glance) authority.Glance {
	t.Helper()
	o := s.options
	o.Marked = g.End.Cursor
	again, err := openStore(t, o).Glance(context.Background())
	if err != nil || again.Marked != g.Mark || (len(g.Mark) == 64) != (g.End.Cursor != 0) {
		t.Errorf("the newest commit is %q, and %q when asked for; %v", g.Mark, again.Marked, err)
	}
	g.Mark = ""
	return g
}

var indexLine = regexp.MustCompile(`(?m)[0-9a-f]{64}( .*-shm)$`)

// withoutIndex is the folder of a database, the index by its name only.
func withoutIndex(t *testing.T, path string) fixture.Tree {
	t.Helper()
	return fixture.Tree(indexLine.ReplaceAllString(string(fixture.TreeHash(t, filepath.Dir(path))), "$1"))
}

func smallAt(cursor authority.Cursor) authority.Glance {
	return authority.Glance{Identity: identitySmall, Open: true,
		End: authority.Applied{Cursor: cursor,
			Revision: authority.Revision(fmt.Sprintf("%s:%d", identitySmall, cursor))}}
}

func TestGlance(t *testing.T) {
	path := databaseOf(t, "sqlite-v2-small", goalSmall)
	if g, _ := glanced(t, path, goalSmall); g != smallAt(12) {
		t.Errorf("at rest: %+v", g)
	}
	writer := openStore(t, Options{Path: path, GoalID: goalSmall, Mode: ReadWrite})
	if _, err := writer.Commit(context.Background(), nextCommitOfSmallFixture("op-013")); err != nil {
		t.Fatal(err)
	}
	if g, _ := glanced(t, path, goalSmall); g != smallAt(13) {
		t.Errorf("beside a writer, whose commit stands in the log: %+v", g)
	}
	if err := writer.EngageFence(context.Background(), "fence-1", smallAt(13).End); err != nil {
		t.Fatal(err)
	}
	fenced := smallAt(13)
	fenced.Fence, fenced.Open = "fence-1", false
	if g, _ := glanced(t, path, goalSmall); g != fenced {
		t.Errorf("fenced: %+v", g)
	}
	crashed := filepath.Join(t.TempDir(), DatabaseName(goalSmall))
	for _, suffix := range []string{"", "-wal", "-shm"} {
		if err := atomicfile.CopyScratch(path+suffix, crashed+suffix, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	if g, _ := glanced(t, crashed, goalSmall); g != fenced {
		t.Errorf("after the writer died: %+v", g)
	}
	s := openStore(t, Options{Path: filepath.Join(t.TempDir(), "none"), GoalID: goalSmall})
	_, err := s.Glance(context.Background())
	requireRefusal(t, "no database", err, authority.ClassMissing, authority.ReasonNone, "")
}

// A log without its index is what a backup leaves. It is read, and no index is made for it.
func TestGlanceWithoutIndex(t *testing.T) {
	path := databaseWithLog(t)
	before := fixture.TreeHash(t, filepath.Dir(path))
	s := openStore(t, Options{Path: path, GoalID: goalSmall})
	if g, err := s.Glance(context.Background()); err != nil || unmarked(t, s, g) != smallAt(13) {
		t.Errorf("%+v, %v", g, err)
	}
	fixture.Unchanged(t, filepath.Dir(path), before)
}

// A writer that is just opening the database has a log and no index yet. A glance waits for it,
// and not for the moment when it rests, which may never come.
func TestGlanceWhileAWriterArrives(t *testing.T) {
	path := databaseWithLog(t)
	s := openStore(t, Options{Path: path, GoalID: goalSmall, BusyWait: 5 * time.Second})
	answer := make(chan error, 1)
	touch := func() {
		if err := os.Chtimes(path+"-wal", time.Time{}, time.Now()); err != nil {
			t.Fatal(err)
		}
	}
	touch()
	go func() {
		_, err := s.Glance(context.Background())
		answer <- err
	}()
	for range 10 {
		touch()
		time.Sleep(5 * time.Millisecond)
	}
	writer := openStore(t, Options{Path: path, GoalID: goalSmall, Mode: ReadWrite})
	for n := 14; ; n++ {
		select {
		case err := <-answer:
			if err != nil {
				t.Error(err)
			}
			return
		default:
		}
		next := nextCommitOfSmallFixture(fmt.Sprintf("op-%03d", n))
		next.Expected = smallAt(authority.Cursor(n - 1)).End.Revision
		if _, err := writer.Commit(context.Background(), next); err != nil {
			t.Fatal(err)
		}
	}
}

// Processes that come, commit and go, without a pause, keep nobody from a glance.
func TestGlanceWhileProcessesComeAndGo(t *testing.T) {
	path := databaseOf(t, "sqlite-v2-small", goalSmall)
	ctx, stop := context.WithCancel(t.Context())
	done := make(chan error, 1)
	go func() {
		var err error
		for n := 13; err == nil && ctx.Err() == nil; n++ {
			err = commitAll(path, n, 1)
		}
		done <- err
	}()
	s := openStore(t, Options{Path: path, GoalID: goalSmall, BusyWait: 2 * time.Second}) // on a busy machine a look takes long
	for range 50 {
		if _, err := s.Glance(t.Context()); err != nil {
			t.Error(err)
		}
	}
	stop()
	if err := <-done; err != nil {
		t.Error(err)
	}
}

// TestGlanceFollowsAWriter looks all the time while somebody commits and now and then
// empties the log.
func TestGlanceFollowsAWriter(t *testing.T) {
	path := databaseOf(t, "sqlite-v2-small", goalSmall)
	done := make(chan error, 1)
	const last = 12 + 120
	go func() {
		var err error
		for n := 13; n <= last && err == nil; n += 10 {
			err = commitAll(path, n, 10)
		}
		done <- err
	}()
	s := openStore(t, Options{Path: path, GoalID: goalSmall})
	var seen authority.Cursor
	for running := true; running; {
		select {
		case err := <-done:
			if err != nil {
				t.Fatal(err)
			}
			running = false
		default:
		}
		g, err := s.Glance(context.Background())
		if err != nil || g.End.Cursor < max(seen, 12) || g.End.Cursor > last {
			t.Fatalf("%+v after cursor %s, %v", g, seen, err)
		}
		seen = g.End.Cursor
	}
	if seen != last {
		t.Errorf("the last glance saw cursor %s, want %d", seen, last)
	}
}

func commitAll(path string, from, count int) error {
	s, err := Open(Options{Path: path, GoalID: goalSmall, Mode: ReadWrite})
	if err != nil {
		return err
	}
	defer s.Close()
	for n := from; n < from+count; n++ {
		next := nextCommitOfSmallFixture(fmt.Sprintf("op-%03d", n))
		next.Expected = smallAt(authority.Cursor(n - 1)).End.Revision
		if _, err := s.Commit(context.Background(), next); err != nil {
			return err
		}
	}
	return nil
}

// What a glance reads does not grow with the database, at rest or while it is written.
func TestGlanceReadsLittle(t *testing.T) {
	fixture.SkipIfShort(t)
	for _, written := range []bool{false, true} {
		var cost [2]int64
		for i, rows := range []int{50, 1500} {
			path := largeDatabase(t, rows, written)
			var g authority.Glance
			g, cost[i] = glanced(t, path, fixture.HistoryGoal)
			if int(g.End.Cursor) != rows {
				t.Errorf("cursor %s, want %d", g.End.Cursor, rows)
			}
		}
		if cost[1] > cost[0]+16<<10 || cost[1] > 128<<10 {
			t.Errorf("written %t: it read %d bytes of a small database and %d of one thirty times as long",
				written, cost[0], cost[1])
		}
	}
}

// largeDatabase has rows of some 2 kB. Written, its head stands in the log of a writer.
func largeDatabase(t *testing.T, rows int, written bool) string {
	t.Helper()
	o := candidateOptions(t, fixture.HistoryGoal, identitySmall)
	c := newCandidate(t, o)
	loaded := rows
	if written {
		loaded--
	}
	requireLoaded(t, c, generatedRows(t, loaded, 4, 500))
	if err := c.Seal(context.Background()); err != nil {
		t.Fatal(err)
	}
	if !written {
		return o.Path
	}
	s := openStore(t, Options{Path: o.Path, GoalID: o.GoalID, Mode: ReadWrite})
	next := nextCommitOfSmallFixture("the-last")
	next.Expected = smallAt(authority.Cursor(loaded)).End.Revision
	if _, err := s.Commit(context.Background(), next); err != nil {
		t.Fatal(err)
	}
	return o.Path
}
