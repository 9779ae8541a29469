package e2e

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/internal/failure/hold"
	"github.com/loopx-project/loopx-migrate/internal/goal/stores"
	"github.com/loopx-project/loopx-migrate/internal/store/driver"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture/clitest"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// A Goal in a server takes 100 commits a second. A copy in SQLite follows it, by a process that is killed five times,
// and the Goal is moved there: each commit that was acknowledged is there once, in its place.
func TestFollowedThenMoved_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	followedThenMoved(t, 100*time.Millisecond)
}

// followedThenMoved lets each process follow for a time before it is killed.
func followedThenMoved(t *testing.T, each time.Duration) {
	c, dir := NewServerCase(t, "62-restored-database-incarnation", "pg-res")
	g := c.Flags(dir, "t1")
	c.MigrateToServer(t, g, "t1")
	place, err := authority.NewPlace(filepath.Join(dir, "runtime"), c.Goal)
	if err != nil {
		t.Fatal(err)
	}
	agent := &steady{ServerCase: c, place: place}
	stop := agent.startWriting(t, 10*time.Millisecond)
	line := RunJSON(t, 0, WithArgs(g, "import", "--follow", "--to=sqlite:")...).Next.Argv[2:]
	for range 5 {
		if exit := followed(t, place, line, each, os.Kill); exit != -1 {
			t.Errorf("a killed process ended with %d", exit)
		}
	}
	if exit := followed(t, place, line, 0, os.Interrupt); exit != 0 {
		t.Errorf("Ctrl-C ends it with %d", exit)
	}
	stopped := RunJSON(t, 0, WithArgs(line, "--for=10ms")...)
	if stopped.Facts.Result["followed_since"] == "" || stopped.Next == nil {
		t.Errorf("at its end: %+v", stopped)
	}
	alongside := StartOn(clitest.Local(t), line...)
	// The limit is the tool's own: a move that takes longer is undone. A busy machine may need another try,
	// by which time the history can be long enough to ask for a qualification.
	var moved JSONResult
	for _, limit := range []string{"500ms", "500ms", "500ms", "1m"} {
		cutover := slices.Concat([]string{"--output=json"}, g, []string{"cutover", "--max-stall=" + limit})
		preview := Run(t, cutover...)
		if preview.Reason() == hold.QualificationMissing {
			preview = Run(t, WithArgs(cutover, "--accept", hold.QualificationMissing, "--owner=ops", "--reason=test")...)
		}
		if preview.Reason() == "stall_too_long" {
			continue
		}
		execute := preview.OK(t).Next(t)
		exit := Run(t, execute[1:]...)
		if moved = RunJSON(t, exit.Exit, execute[2:]...); exit.Exit == 0 {
			break
		}
		t.Logf("limit %s: %s", limit, moved.Sentence)
	}
	alongside.Wait().Errors().Want(t, 3, "already_authority")
	time.Sleep(each)
	stop()
	want := agent.acknowledged
	got := DatabaseOperations(t, place.Database())
	if before := len(got) - len(want); before < 0 || !slices.Equal(got[before:], want) {
		t.Fatalf("%d commits were acknowledged, and the new store has %d", len(want), len(got))
	}
	now, err := manifest.Open(place).Load()
	if err != nil || now.Manifest.Source.Receipts != now.Manifest.Target.Receipts || int(now.Manifest.Source.Receipts)+agent.moved < len(want) {
		t.Errorf("the record counts %d and %d receipts of %d commits, %v", now.Manifest.Source.Receipts, now.Manifest.Target.Receipts, len(want)-agent.moved, err)
	}
	t.Logf("%d commits, %d of them in the new store; the write stall was %s ms, the longest wait of an agent %s", len(want), agent.moved,
		moved.Facts.Result["outage_ms"], agent.longest.Round(time.Millisecond))
}

// A copy in a server follows a journal.
func TestFollowsIntoAServer_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	c, dir := NewServerCase(t, "62-restored-database-incarnation", "pg-res")
	g := c.Flags(dir, "t1")
	line := RunJSON(t, 0, WithArgs(g, c.MoveArgs("import", "t1", "--follow", "--for=1ms")...)...).Next.Argv[2:]
	if got := RunJSON(t, 0, line...).Facts.Result; got["copied_through"] != "2" || got["behind"] != "0" {
		t.Errorf("at first: %v", got)
	}
	for range 3 {
		RunJSON(t, 0, WithArgs(g, "probe-writer")...)
	}
	if got := RunJSON(t, 0, line...).Facts.Result; got["copied_through"] != "5" || got["followed_since"] != "2" || c.Count(t) != "5 rows, last 5" {
		t.Errorf("after three commits: %v, %s", got, c.Count(t))
	}
	if got := RunJSON(t, 0, WithArgs(g, "compare", "--minimum-operations=3")...); got.Status != "preview" {
		t.Errorf("%s %s", got.Status, got.Sentence)
	}
	other := filepath.Join(t.TempDir(), "runtime") // a copy of the runtime root, whose journal goes on by itself
	if err := os.CopyFS(other, os.DirFS(filepath.Join(dir, "runtime"))); err != nil {
		t.Fatal(err)
	}
	there := func(args []string) []string {
		args = slices.Clone(args)
		args[slices.IndexFunc(args, func(a string) bool { return strings.HasPrefix(a, "--registry=") })] = "--runtime-root=" + other
		return args
	}
	RunJSON(t, 0, WithArgs(there(g), "probe-writer")...)
	if got := RunJSON(t, 3, there(line)...); got.ReasonCode != "led_elsewhere" || c.Count(t) != "5 rows, last 5" {
		t.Errorf("from a copy of the runtime root: %s, %s", got.ReasonCode, c.Count(t))
	}
}

// followed lets a process follow until it has copied something, and for a time. It returns how the process ended that was
// asked to stop.
func followed(t *testing.T, place authority.Place, line []string, each time.Duration, asked os.Signal) (exit int) {
	t.Helper()
	copied := func() authority.Cursor {
		now, err := manifest.Open(place).Load()
		if err != nil || now.Manifest == nil || now.Manifest.Following == nil {
			return 0
		}
		return now.Manifest.Copied.Bookmark.Cursor
	}
	before := copied()
	p := StartOn(clitest.Local(t), line...)
	clitest.Await(t, "a commit is copied", func() bool { return copied() > before })
	time.Sleep(each)
	p.Signal(asked)
	return p.Wait().Exit
}

// steady is an agent that commits all the time, wherever the selector says.
type steady struct {
	*ServerCase
	place        authority.Place
	acknowledged []string
	moved        int           // of them in the store that the Goal went to
	longest      time.Duration // between two commits

	store authority.History
	head  authority.Head
	text  string // of the selector that the store is from
}

// startWriting starts the writer, and returns a function that stops it.
func (s *steady) startWriting(t *testing.T, every time.Duration) (stop func()) {
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan struct{})
	go func() {
		defer close(done)
		tick := time.NewTicker(every)
		defer tick.Stop()
		last := time.Now()
		for n := 0; ctx.Err() == nil; n++ {
			<-tick.C
			if id := "steady-" + strconv.Itoa(n); s.commits(ctx, id) == nil {
				s.acknowledged, s.longest, last = append(s.acknowledged, id), max(s.longest, time.Since(last)), time.Now()
			}
		}
	}()
	return func() {
		cancel()
		<-done
		if s.store != nil {
			_ = s.store.Close()
		}
	}
}

var errFrozen = errors.New("the goal is frozen")

func (s *steady) commits(ctx context.Context, id string) (err error) {
	ctx = context.WithoutCancel(ctx)
	now := fence.ReadSelector(s.place)
	if now.State != fence.SelectorSelection {
		return errFrozen
	}
	if s.store == nil || s.text != string(now.Text) {
		if err := s.opens(ctx, now); err != nil {
			return err
		}
	}
	applied, err := s.store.Commit(ctx, authority.CommitRequest{Expected: s.head.Revision, OperationID: id, Events: []byte("[]"),
		Projection: s.head.Projection, Receipts: []byte(`[{"id":"` + id + `"}]`)})
	if err != nil {
		err = errors.Join(err, s.store.Close())
		s.store = nil
		return err
	}
	s.head.Revision = applied.Revision
	if now.Selection.Provider == authority.KindSQLite {
		s.moved++
	}
	return nil
}

func (s *steady) opens(ctx context.Context, now fence.SelectorView) (err error) {
	if s.store != nil {
		_ = s.store.Close()
	}
	ref := driver.Ref{Kind: now.Selection.Provider, Goal: s.Goal, Access: driver.AccessWrite, Path: s.place.Database()}
	if ref.Kind == authority.KindPostgreSQL {
		ref.Path, ref.Server, ref.Tenant = "", s.URLForRole(s.Operator), "t1"
	}
	s.text = string(now.Text)
	if s.store, err = stores.Remembering().Open(ctx, ref); err != nil {
		return err
	}
	s.head, err = s.store.Load(ctx)
	return err
}
