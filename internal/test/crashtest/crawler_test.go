package crashtest

import (
	"bytes"
	"cmp"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/goal/stores"
	"github.com/loopx-project/loopx-migrate/internal/store/driver"
	"github.com/loopx-project/loopx-migrate/internal/test/e2e"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
)

// mishap is a leftover to which one thing was done that no command does.
type mishap struct {
	name, from string
	row        string // where it stands in the table of positions
	// deadEnds are the commands to begin with from which the printed lines lead nowhere yet. One
	// that leads out fails the test until it is taken from here.
	deadEnds string
	done     func(o *operator)
}

// lost are the positions once more where nobody can take back what was done: no backup, no
// folder to put back. The lines that need nothing have to lead out then.
var lost = []string{"record-gone", "record-unreadable", "rows-gone", "retired-gone", "place-taken"}

// Whatever happened to a Goal, the printed lines lead to a store that takes writes: three that
// change something at most, from whichever command an operator begins with. With -v each line is
// shown with its answer:
//
//	go test ./cmd/loopx-migrate -run 'TestCrawler_Slow/candidate-gone' -v
func TestCrawler_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	for begin, positions := range map[string][]mishap{"status abort": stopped, "status rollback": live} {
		for _, p := range positions {
			from := leftoverOf(t, p.from)
			for _, first := range strings.Fields(begin) {
				t.Run(p.name+"/"+first, func(t *testing.T) {
					t.Parallel()
					p.crawl(t, from, first, false)
				})
				if slices.Contains(lost, p.name) {
					t.Run(p.name+"-for-good/"+first, func(t *testing.T) {
						t.Parallel()
						p.crawl(t, from, first, true)
					})
				}
			}
		}
	}
}

func (p mishap) crawl(t *testing.T, from leftover, first string, forGood bool) {
	o := operator{t: t, world: from.layOut(t), acknowledged: from.acknowledged}
	before := o.files()
	p.done(&o)
	switch held := o.meet; {
	case forGood:
		o.meet = nil
	case held == nil:
		after := o.files()
		o.meet = func() { o.takeBack(before, after) }
	}
	t.Logf("position: %s", p.row)
	end := o.followAdvice(first)
	t.Logf("end: %s", cmp.Or(end, "a writer can write"))
	switch known := slices.Contains(strings.Fields(p.deadEnds), first); {
	case end != "" && !known:
		t.Error("a dead end")
	case end == "" && known:
		t.Errorf("it leads out now: take %q from its row in positions_test.go", first)
	}
}

// takeBack undoes what was done between two looks, where it still is so.
func (o *operator) takeBack(before, after map[string]string) {
	for path, text := range after {
		if now, err := os.ReadFile(path); err == nil && before[path] != text && string(now) == text {
			if err := os.Remove(path); err != nil {
				o.t.Fatal(err)
			}
		}
	}
	for path, text := range before {
		if _, err := os.Stat(path); after[path] != text && errors.Is(err, fs.ErrNotExist) {
			e2e.WriteFile(o.t, path, []byte(text))
		}
	}
}

// gone removes a file or folder.
func gone(name string) func(*operator) {
	return func(o *operator) {
		if err := os.RemoveAll(o.world.one(name)); err != nil {
			o.t.Fatal(err)
		}
	}
}

// cut leaves the first half of a file.
func cut(name string) func(*operator) {
	return func(o *operator) {
		path := o.world.one(name)
		text := o.read(path)
		e2e.WriteFile(o.t, path, text[:len(text)/2])
	}
}

// altered changes one letter of an operation's receipts in a journal.
func altered(name string) func(*operator) {
	return func(o *operator) {
		path := o.world.one(name)
		e2e.WriteFile(o.t, path, bytes.Replace(o.read(path), []byte(`"status":"open"`), []byte(`"status":"opem"`), 1))
	}
}

// put writes a file where none may be.
func put(path func(observer) string, text string) func(*operator) {
	return func(o *operator) { e2e.WriteFile(o.t, path(o.world), []byte(text)) }
}

// copied puts a second copy of a file somewhere.
func copied(name string, to func(observer) string) func(*operator) {
	return func(o *operator) { e2e.WriteFile(o.t, to(o.world), o.read(o.world.one(name))) }
}

// taken puts files into their places as another leftover has them.
func taken(from string, names ...string) func(*operator) {
	return func(o *operator) {
		other := leftoverOf(o.t, from).layOut(o.t)
		for _, name := range names {
			path := other.one(name)
			e2e.WriteFile(o.t, filepath.Join(o.world.root, strings.TrimPrefix(path, other.root)), o.read(path))
		}
	}
}

// written commits to a journal that nobody may write to.
func written(o *operator, name string) {
	ref := driver.Ref{Kind: authority.KindFile, Goal: fixture.HistoryGoal, Path: o.world.one(name),
		IdentityFile: o.world.one("authority/file-v0/store-identity"), Access: driver.AccessWrite}
	store, err := stores.Remembering().Open(o.t.Context(), ref)
	if err != nil {
		o.t.Fatal(err)
	}
	defer store.Close()
	now, err := store.Load(o.t.Context())
	if err != nil {
		o.t.Fatal(err)
	}
	behind := authority.CommitRequest{Expected: now.Revision, OperationID: "behind",
		Events: []byte("[]"), Projection: now.Projection, Receipts: []byte("[]")}
	if _, err := store.Commit(o.t.Context(), behind); err != nil {
		o.t.Fatal(err)
	}
}

// one is the only path of that name below the root.
func (w observer) one(name string) string {
	w.t.Helper()
	paths, err := filepath.Glob(filepath.Join(w.root, name))
	if err != nil || len(paths) != 1 {
		w.t.Fatalf("%d files %s, %v", len(paths), name, err)
	}
	return paths[0]
}
