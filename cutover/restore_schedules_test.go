//go:build faultinject

package cutover_test

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/cutover"
	"github.com/loopx-project/loopx-migrate/hold"
	"github.com/loopx-project/loopx-migrate/internal/fixture"
	"github.com/loopx-project/loopx-migrate/internal/pgtest"
	"github.com/loopx-project/loopx-migrate/side"
	"github.com/loopx-project/loopx-migrate/store"
)

// Each schedule backs up a runtime root, a store or the server after one durable effect, stops everything
// after a later one, and restores the backup. Agents of two hosts may write before anybody notices. Then an
// operator follows docs/recovery.md and the printed commands. A schedule's name is its seed.
func TestRestoreSchedules(t *testing.T) {
	for _, life := range []struct {
		name, commands string
		long           int
	}{
		{"journal", "import:postgresql write freeze import compare promote write rollback write", 700},
		{"sqlite", "cutover:sqlite write cutover:postgresql write freeze:sqlite abort write cutover:sqlite write rollback write", 700},
		{"legacy", "cutover:postgresql write rollback", 300},
		{"local", "cutover:sqlite write write rollback write cutover:sqlite write", 300},
	} {
		t.Run(life.name, func(t *testing.T) {
			r := newTinyRig(t)
			if life.name == "legacy" {
				r = newMarkdownRig(t).rig
			}
			db := pgtest.New(t)
			r.installSchema(db)
			stores := store.Opener{Wait: time.Minute}.Pooled()
			defer stores.Close()
			r.hasConcurrentWriter, r.flow.Tenant, r.flow.Stores = true, tenant, stores
			l := &timeline{rig: r, dir: filepath.Dir(r.flow.Place.Root()), admin: db.Connect(t, pgtest.Admin)}
			l.record(func() { l.live(life.commands) })
			t.Logf("%d moments", len(l.moments))
			if life.name == "local" {
				l.oldestStoreAtEveryMoment()
			}
			for seed := range fixture.Scale(8, life.long) {
				t.Run(fmt.Sprint(seed), func(t *testing.T) {
					l.T = t
					l.schedule(rand.New(rand.NewPCG(uint64(seed), 0)), life.name == "local")
				})
			}
		})
	}
}

func (l *timeline) live(commands string) {
	for word := range strings.FieldsSeq(commands) {
		command, to, _ := strings.Cut(word, ":")
		if command == "write" {
			l.acked = append(l.acked, l.offer(l.selected(), fmt.Sprintf("acked-%d.", len(l.acked)))...)
			require.NoError(l.T, l.backUp("write"))
			l.runStatus()
			l.seen = len(l.acked)
			require.NoError(l.T, l.backUp("status"))
			continue
		}
		r := cutover.Request{Command: command, To: cutover.Target{Kind: authority.Kind(to)}, WritersStopped: l.selected() == authority.KindLegacy}
		if r.To.Kind == authority.KindPostgreSQL {
			r.To = requestToServer(l.rig, command).To
		}
		if command == cutover.CommandCutover {
			r.MaxStall = time.Minute
		}
		_, err := l.tryRunAcceptingHolds(r)
		require.NoError(l.T, err)
	}
}

// selected is the kind of store that LoopX on this host uses, empty for none.
func (l *timeline) selected() authority.Kind {
	o, err := l.flow.Goal().Observe(l.Context())
	require.NoError(l.T, err)
	if v := o.Authority(); !v.Blocked {
		return v.Kind
	}
	return ""
}

// offer tries a commit and returns its operation if it was acknowledged.
func (l *timeline) offer(kind authority.Kind, id string) []string {
	if kind == "" || kind == authority.KindLegacy {
		return nil
	}
	store := l.openStore(kind, side.AccessWrite)
	defer func() { require.NoError(l.T, store.Close()) }()
	head, err := store.Load(l.Context())
	if err == nil {
		_, err = store.Commit(l.Context(), authority.CommitRequest{Expected: head.Revision, OperationID: id,
			Events: []byte("[]"), Projection: head.Projection, Receipts: []byte("[]")})
	}
	if err != nil {
		return nil
	}
	return []string{id}
}

func (l *timeline) schedule(rng *rand.Rand, local bool) {
	i, j := rng.IntN(len(l.moments)), rng.IntN(len(l.moments))
	backup, now := l.moments[min(i, j)], l.moments[max(i, j)]
	what := []string{"root", "disk", "server"}[rng.IntN(3)]
	if local {
		what = "store"
	}
	l.Logf("%s of %s restored after %s", what, backup.label, now.label)
	// survive are commits that the restore does not destroy; known are those that a surviving file has seen.
	var survive, known []string
	switch what {
	case "root", "disk":
		l.layOut(backup.files, now.rows)
		survive = slices.DeleteFunc(slices.Clone(now.acked), func(id string) bool {
			return !slices.Contains(backup.acked, id) && !strings.Contains(strings.Join(now.rows, ""), id)
		})
	case "server":
		l.layOut(now.files, backup.rows)
		survive, known = backup.acked, now.acked[:now.seen]
	case "store":
		l.layOut(l.withStores(now, backup), now.rows)
		known = now.acked[:now.seen]
	}
	if what != "root" {
		fixture.SamePlace(l, l.flow.Place.Root())
	}
	var early []string
	for host, kind := range []authority.Kind{l.selected(), authority.KindPostgreSQL} {
		for n := range []int{0, 0, 1, 3}[rng.IntN(4)] {
			early = append(early, l.offer(kind, fmt.Sprintf("host%d-%d.", host+1, n))...)
		}
	}
	if len(early) > 0 && strings.Contains(now.rows[len(now.rows)-1], `"candidate"`) && what == "disk" {
		// Only the lost root acknowledged what its import copied, and heads cannot show that the copy differs.
		survive = backup.acked
	}
	l.Logf("written after the restore: %v", early)
	reported, done := l.recover(rng, what)
	if !done {
		return
	}
	switch {
	case !reported:
		l.hasAlone(slices.Concat(survive, known, early))
	case len(early) == 0: // nothing diverged, so no hold excuses the loss of a commit that still existed
		l.hasAlone(survive)
	default:
		l.hasAlone(nil)
	}
}

// oldestStoreAtEveryMoment restores the first journal and writes past the cursor of the commits that it lacks.
func (l *timeline) oldestStoreAtEveryMoment() {
	for _, now := range l.moments {
		l.Logf("the first journal restored after %s", now.label)
		l.layOut(l.withStores(now, l.moments[0]), now.rows)
		fixture.SamePlace(l, l.flow.Place.Root())
		for n := range 5 {
			l.offer(l.selected(), fmt.Sprint("past-", n))
		}
		if reported, done := l.recover(rand.New(rand.NewPCG(1, 0)), "store"); done && !reported {
			l.hasAlone(now.acked[:now.seen])
		}
	}
}

// withStores are the files of now, with those stores at LoopX's locations that the backup has too.
func (l *timeline) withStores(now, backup moment) map[string][]byte {
	files := maps.Clone(now.files)
	for _, path := range []string{l.flow.Place.Journal(), l.flow.Place.Database()} {
		if now.files[path] != nil && backup.files[path] != nil {
			files[path] = backup.files[path]
			if delete(files, path+"-wal"); backup.files[path+"-wal"] != nil {
				files[path+"-wal"] = backup.files[path+"-wal"]
			}
		}
	}
	return files
}

// recover follows any printed command that needs no other action, until status is healthy. It reports
// whether a hold named lost commits, and false for done where status asks for the newer store instead.
func (l *timeline) recover(rng *rand.Rand, what string) (reported, done bool) {
	interrupt := rng.IntN(4) == 0
	run := func(r cutover.Request) {
		if interrupt && r.Command == cutover.CommandAdopt {
			interrupt = false
			defer failAfter(rng.IntN(8))()
		}
		accepted, err := l.tryRunAcceptingHolds(r)
		l.Logf("%s, accepting %v: %v", r.Command, accepted, err)
		for _, code := range []string{hold.CommitsMissing, hold.OtherCommits, hold.CommitsLost, hold.TargetRewound} {
			reported = reported || slices.Contains(accepted, code)
		}
		if err == nil {
			l.oneWriter()
		}
	}
	if what == "root" || what == "disk" && rng.IntN(2) == 0 {
		if l.runStatus().Position.Live() {
			l.oneWriter()
		}
		run(cutover.Request{Command: cutover.CommandAdopt, TakeLead: true})
	}
	for range 10 {
		s := l.runStatus()
		l.Logf("status: %s", s.Position.Row().Name)
		if s.Position.Live() && (s.Manifest == nil || s.Manifest.Intent == nil) {
			return reported, true
		}
		ways := slices.DeleteFunc(s.Next, func(w cutover.Way) bool { return w.Need != "" || w.Do.Command == "export" })
		switch {
		case len(ways) > 0:
			run(ways[rng.IntN(len(ways))].Do)
		case what == "store" && !s.Position.Live():
			return false, false
		case what != "server":
			run(cutover.Request{Command: cutover.CommandAdopt, TakeLead: true})
		}
	}
	l.Fatal("the printed commands do not end in a healthy Goal")
	return false, false
}

// oneWriter fails if a second host can commit to the server while this host uses another store.
func (l *timeline) oneWriter() {
	if kind := l.selected(); kind != "" && kind != authority.KindPostgreSQL && l.offer(authority.KindPostgreSQL, "second") != nil {
		l.Fatalf("the %s store and the server both accept writes", kind)
	}
}

// hasAlone fails unless the authority has the operations, accepts a write, and is the only store that does.
func (l *timeline) hasAlone(operations []string) {
	l.oneWriter()
	kind := l.selected()
	if kind == authority.KindLegacy { // it keeps no operations
		return
	}
	if l.offer(kind, "last") == nil {
		l.Fatalf("status is healthy, and the %s store refuses a write", kind)
	}
	lacks := slices.Clone(operations)
	store := l.openStore(kind, side.AccessLive)
	_, err := store.Audit(context.Background(), nil, func(row authority.Row) error {
		lacks = slices.DeleteFunc(lacks, func(id string) bool { return id == row.OperationID })
		return nil
	})
	if err = errors.Join(err, store.Close()); err != nil || len(lacks) > 0 {
		l.Errorf("the %s store lacks %v; %v", kind, lacks, err)
	}
}
