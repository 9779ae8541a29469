package adopt_test

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	migrate "github.com/loopx-project/loopx-migrate"
	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/engine/prune"
	"github.com/loopx-project/loopx-migrate/internal/goal/request"
	"github.com/loopx-project/loopx-migrate/internal/goal/testwriter"
	"github.com/loopx-project/loopx-migrate/internal/store/driver"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture/damagetest"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// goal is a Goal on which a test runs commands through the API.
type goal struct {
	*testing.T
	*migrate.Goal
}

func openGoal(t *testing.T, o migrate.Options) goal {
	t.Helper()
	o.LoopX = "none"
	opened, err := migrate.Open(o)
	require.NoError(t, err)
	return goal{t, opened}
}

// journalGoal has four commits.
func journalGoal(t *testing.T) goal {
	t.Helper()
	return openGoal(t, migrate.Options{RuntimeRoot: filepath.Join(fixture.CopyAt(t, "goal-file-v1", 4), "runtime")})
}

func markdownGoal(t *testing.T) goal {
	t.Helper()
	return openGoal(t, migrate.Options{Registry: fixture.NewBakery(t, fixture.BakeryState).Registry})
}

func moveTo(kind authority.Kind) migrate.Request {
	return migrate.Request{Command: migrate.Cutover, To: migrate.Target{Kind: kind}, MaxStall: 5 * time.Minute}
}

func accepting(r migrate.Request, codes ...string) migrate.Request {
	for _, code := range codes {
		r.Accept = append(r.Accept, migrate.Acceptance{Hold: code, Reason: "test"})
	}
	return r
}

var (
	rollback     = migrate.Request{Command: migrate.Rollback, MaxStall: 5 * time.Minute}
	toMarkdown   = accepting(rollback, "legacy_read_only_in_loopx_2_1")
	fromMarkdown = migrate.Request{Command: migrate.Cutover, To: migrate.Target{Kind: migrate.SQLite}, MaxStall: 5 * time.Minute, WritersStopped: true}
	abort        = migrate.Request{Command: migrate.Abort}
	pruneAll     = accepting(migrate.Request{Command: migrate.Prune}, "rollback_given_up")
)

func (g goal) run(requests ...migrate.Request) {
	g.Helper()
	for _, r := range requests {
		plan, err := g.Preview(g.Context(), r)
		require.NoError(g.T, err)
		_, err = g.Execute(g.Context(), plan)
		require.NoError(g.T, err)
	}
}

// importAndAbort leaves the import of Markdown files in the quarantine.
func (g goal) importAndAbort() {
	g.Helper()
	g.run(migrate.Request{Command: request.CommandFreeze, To: migrate.Target{Kind: migrate.SQLite}, WritersStopped: true},
		migrate.Request{Command: request.CommandImport}, abort)
}

func (g goal) manifest() *manifest.Manifest {
	g.Helper()
	snap, err := g.Flow.Folder.Load()
	require.NoError(g.T, err)
	return snap.Manifest
}

// file is the one file of the migration folder that matches a pattern.
func (g goal) file(pattern string) string {
	g.Helper()
	found, err := filepath.Glob(filepath.Join(g.Flow.Folder.Dir(), pattern))
	if err != nil || len(found) != 1 {
		g.Fatalf("%s: %v, %v", pattern, found, err)
	}
	return found[0]
}

func (g goal) read(path string) []byte {
	g.Helper()
	text, err := os.ReadFile(path)
	require.NoError(g.T, err)
	return text
}

func (g goal) write(path string, text []byte) {
	g.Helper()
	require.NoError(g.T, errors.Join(os.MkdirAll(filepath.Dir(path), 0o700), os.WriteFile(path, text, 0o600)))
}

func (g goal) commit(operations ...string) {
	g.Helper()
	for _, id := range operations {
		_, err := testwriter.Writer{Place: g.Flow.Place, Stores: g.Flow.Stores, LockWait: time.Minute}.Write(g.Context(), id)
		require.NoError(g.T, err)
	}
}

// journalWith is the journal of another journalGoal after more commits.
func (g goal) journalWith(operations ...string) []byte {
	g.Helper()
	other := journalGoal(g.T)
	other.commit(operations...)
	return g.read(other.Flow.Place.Journal())
}

// placeReplacedJournal puts a journal where an adoption leaves one, and returns its path.
func (g goal) placeReplacedJournal(journal []byte) string {
	g.Helper()
	path := filepath.Join(g.Flow.Folder.Quarantine("adopt-1"), filepath.Base(g.Flow.Place.Journal()))
	g.write(path, journal)
	return path
}

const withoutTodos = "---\nhandoff_mode: hard_lease\n---\n\n## User Todo\n\n## Agent Todo\n"

// placeStoreReplacedByJoin migrates a markdownGoal, and puts the import of another state file where a join leaves a store.
func (g goal) placeStoreReplacedByJoin(state string, operations ...string) string {
	g.Helper()
	other := openGoal(g.T, migrate.Options{Registry: fixture.NewBakery(g.T, state).Registry})
	other.run(fromMarkdown)
	other.commit(operations...)
	g.run(fromMarkdown)
	path := filepath.Join(g.Flow.Folder.Quarantine("before-join"), "unused.sqlite")
	g.write(path, g.read(other.Flow.Place.Database()))
	return path
}

func requireRefusal(t *testing.T, err error, reason, sentence string) {
	t.Helper()
	if e, is := errors.AsType[*migrate.Error](err); !is || e.Reason != reason || !strings.Contains(err.Error(), sentence) {
		t.Fatalf("got %v, want %s with %q", err, reason, sentence)
	}
}

// requireKept fails unless prune refuses the leftover that has a file, for this reason, and leaves the file alone.
func (g goal) requireKept(path, why string) {
	g.Helper()
	relative, err := filepath.Rel(g.Flow.Folder.Dir(), path)
	require.NoError(g.T, err)
	before, named := g.read(path), pruneAll
	named.Free = []string{strings.Join(strings.Split(filepath.ToSlash(relative), "/")[:2], "/")}
	_, err = g.Preview(g.Context(), named)
	requireRefusal(g.T, err, "leftover_needed", why)
	if plan, err := g.Preview(g.Context(), pruneAll); err == nil {
		_, err = g.Execute(g.Context(), plan)
		require.NoError(g.T, err)
	}
	if !bytes.Equal(g.read(path), before) {
		g.Errorf("%s was changed", path)
	}
}

// Each case returns a file that may be the only copy of something.
func TestPruneKeeps(t *testing.T) {
	for name, c := range map[string]struct {
		open  func(*testing.T) goal
		why   string
		leave func(goal) string
	}{
		"a store that is longer than the authority": {journalGoal, "commits that the authority lacks", func(g goal) string {
			return g.placeReplacedJournal(g.journalWith("only-here"))
		}},
		"a store that diverged": {journalGoal, "commits that the authority lacks", func(g goal) string {
			g.commit("live-1", "live-2")
			return g.placeReplacedJournal(g.journalWith("only-here"))
		}},
		"a commit that is only in a write-ahead log": {journalGoal, "commits that the authority lacks", func(g goal) string {
			other := journalGoal(g.T)
			other.run(moveTo(migrate.SQLite))
			ref := other.Flow.Goal().Ref(migrate.SQLite, driver.AccessWrite)
			kept := filepath.Join(g.Flow.Folder.Quarantine("adopt-1"), filepath.Base(ref.Path))
			require.NoError(g.T, other.Flow.Goal().With(g.Context(), ref, func(store authority.History) error {
				_, err := store.Load(g.Context()) // an open connection keeps the log
				other.commit("only-here")
				g.write(kept, g.read(ref.Path))
				g.write(kept+"-wal", g.read(ref.Path+"-wal"))
				return err
			}))
			return kept + "-wal"
		}},
		"a log without its database": {journalGoal, "without its database", func(g goal) string {
			path := filepath.Join(g.Flow.Folder.Quarantine("adopt-1"), "x.sqlite-wal")
			g.write(path, []byte("frames"))
			return path
		}},
		"a damaged store": {journalGoal, "cannot be read", func(g goal) string {
			return g.placeReplacedJournal(g.journalWith()[:900])
		}},
		"a file that only looks temporary": {journalGoal, "is not a store", func(g goal) string {
			path := g.placeReplacedJournal(g.journalWith()) + ".tmp-notes"
			g.write(path, []byte("mine"))
			return path
		}},
		"a folder of no migration": {journalGoal, "no manifest describes it", func(g goal) string {
			path := filepath.Join(g.Flow.Folder.Quarantine("mig-unknown"), "copy.json")
			g.write(path, g.journalWith())
			return path
		}},
		"a Todo in the store that a join replaced": {markdownGoal, "commits that the authority lacks", func(g goal) string {
			return g.placeStoreReplacedByJoin(strings.Replace(fixture.BakeryState, "flour supplier", "mill", 1))
		}},
		"a receipt in the store that a join replaced": {markdownGoal, "commits that the authority lacks", func(g goal) string {
			return g.placeStoreReplacedByJoin(withoutTodos, "only-here")
		}},
		"a link": {journalGoal, "is a link", func(g goal) string {
			path, elsewhere := g.placeReplacedJournal(g.journalWith()), filepath.Join(g.TempDir(), "journal")
			require.NoError(g.T, errors.Join(os.Rename(path, elsewhere), os.Symlink(elsewhere, path)))
			return path
		}},
		"the authority under another name": {journalGoal, "the authority is a link to it", func(g goal) string {
			path := g.placeReplacedJournal(nil)
			require.NoError(g.T, errors.Join(os.Remove(path), os.Link(g.Flow.Place.Journal(), path)))
			return path
		}},
		"the copy of an open migration": {journalGoal, "its migration is open", func(g goal) string {
			g.run(migrate.Request{Command: request.CommandImport, To: migrate.Target{Kind: migrate.SQLite}})
			return g.file("staging/*/*.sqlite")
		}},
		"a store beside a frozen Goal": {journalGoal, "not live", func(g goal) string {
			g.run(migrate.Request{Command: request.CommandFreeze, To: migrate.Target{Kind: migrate.SQLite}})
			return g.placeReplacedJournal(g.journalWith())
		}},
		"a store after a killed command": {journalGoal, "a command is unfinished", func(g goal) string {
			g.run(moveTo(migrate.SQLite))
			snap, err := g.Flow.Folder.Load()
			require.NoError(g.T, err)
			killed := g.manifest()
			killed.Intent = &manifest.Intent{Command: migrate.Rollback, OperationID: "killed"}
			_, err = g.Flow.Folder.Save(snap, killed)
			require.NoError(g.T, err)
			return g.placeReplacedJournal(g.journalWith())
		}},
		"the original while the next migration is open": {journalGoal, "may be needed for a rollback", func(g goal) string {
			g.run(moveTo(migrate.SQLite), migrate.Request{Command: request.CommandImport, To: migrate.Target{Kind: migrate.File}})
			return g.file("retired/*/authority-store-*.json")
		}},
		"the original while a rollback may help": {markdownGoal, "a rollback may solve", func(g goal) string {
			g.run(fromMarkdown)
			g.write(g.Flow.Registration.StateFile, []byte(strings.Replace(fixture.BakeryState, "\n## Next Action",
				"- [ ] Typed\n  <!-- loopx:todo todo_id=todo_typed status=open -->\n\n## Next Action", 1)))
			return g.file("frozen/*/files.json")
		}},
		"the original of a rewritten authority": {journalGoal, "does not have all commits of that migration", func(g goal) string {
			g.run(moveTo(migrate.SQLite))
			g.commit("later")
			damagetest.Rewrite(g, g.Flow.Stores, g.Flow.Goal().Ref(migrate.SQLite, driver.AccessReadOnly), 2)
			return g.file("retired/*/authority-store-*.json")
		}},
		"the history of a Goal that is back in Markdown files": {markdownGoal, "keep no history", func(g goal) string {
			g.run(fromMarkdown, toMarkdown)
			return g.file("quarantine/*/*.sqlite")
		}},
		"an aborted import that took a commit": {markdownGoal, "keep no history", func(g goal) string {
			g.importAndAbort()
			other := markdownGoal(g.T)
			other.run(fromMarkdown)
			other.commit("only-here")
			path := g.file("quarantine/*/*.sqlite")
			g.write(path, g.read(other.Flow.Place.Database()))
			return path
		}},
		"an aborted import whose retained history is damaged": {markdownGoal, "keep no history", func(g goal) string {
			g.run(fromMarkdown)
			g.commit("receipt")
			g.run(accepting(toMarkdown, "receipts_not_replayable"))
			g.importAndAbort()
			damagetest.Edit(g, g.file("retained/*/*"), func(text []byte) []byte { return text[:len(text)/2] })
			return g.file("quarantine/" + g.manifest().MigrationID + "/*.sqlite")
		}},
		"the Markdown originals of an earlier migration": {markdownGoal, "always kept", func(g goal) string {
			g.run(fromMarkdown, moveTo(migrate.File))
			return g.file("frozen/*/files.json")
		}},
		"the Markdown originals of a final migration": {markdownGoal, "always kept", func(g goal) string {
			if g.run(fromMarkdown, pruneAll); !g.manifest().Final() {
				g.Error("the rollback was not given up")
			}
			return g.file("frozen/*/files.json")
		}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			g := c.open(t)
			g.requireKept(c.leave(g), c.why)
		})
	}
}

func (g goal) leftovers() (names []string) {
	g.Helper()
	all, err := prune.Leftovers(g.Context(), g.Flow)
	require.NoError(g.T, err)
	for _, l := range all {
		names = append(names, l.Name)
	}
	return names
}

func TestPruneGivesUpARollbackOnlyWhenAccepted(t *testing.T) {
	t.Parallel()
	g := journalGoal(t)
	g.run(moveTo(migrate.SQLite))
	g.write(g.placeReplacedJournal(g.journalWith())+".tmp-12-0b9f6c1e-6a55-4f0b-9c53-2f1d7f0e8a11", []byte("{"))
	original := "retired/" + g.manifest().MigrationID

	g.run(migrate.Request{Command: migrate.Prune})
	if left := g.leftovers(); !slices.Equal(left, []string{original}) {
		t.Fatalf("left: %v", left)
	}
	_, err := g.Preview(t.Context(), migrate.Request{Command: migrate.Prune, Free: []string{original}})
	requireRefusal(t, err, "rollback_given_up", "")
	_, err = g.Preview(t.Context(), migrate.Request{Command: migrate.Prune, Free: []string{"retired/../outcomes"}})
	requireRefusal(t, err, "leftover_unknown", "")

	g.run(pruneAll)
	if left := g.leftovers(); left != nil || !g.manifest().Final() {
		t.Errorf("left: %v", left)
	}
}

func TestPruneFreesAnAbortedImportWhoseHistoryIsRetained(t *testing.T) {
	t.Parallel()
	g := markdownGoal(t)
	g.run(fromMarkdown, toMarkdown)
	g.importAndAbort()
	g.run(pruneAll)
	if left := g.leftovers(); len(left) != 1 || strings.HasSuffix(left[0], g.manifest().MigrationID) {
		t.Errorf("left: %v, want only the store of the first migration", left)
	}
}

func TestPruneFreesTheUnusedStoreThatAJoinReplaced(t *testing.T) {
	t.Parallel()
	g := markdownGoal(t)
	path := g.placeStoreReplacedByJoin(withoutTodos)
	g.run(migrate.Request{Command: migrate.Prune})
	if _, err := os.Stat(path); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("it was kept: %v", err)
	}
}

func TestPruneKeepsTheStoresOfAGoalThatWasHandedOver(t *testing.T) {
	t.Parallel()
	g := markdownGoal(t)
	g.run(fromMarkdown, moveTo(migrate.File), migrate.Request{Command: migrate.Export, Backup: filepath.Join(t.TempDir(), "away.tar.gz"), HandOver: true})
	if all, err := prune.Leftovers(t.Context(), g.Flow); err != nil || len(all) != 1 || all[0].Needed != "the Goal was handed over" {
		t.Errorf("%+v, %v", all, err)
	}
	_, err := g.Preview(t.Context(), pruneAll)
	requireRefusal(t, err, "handed_over", "")
}

func TestPruneVerifiesAgainBeforeItRemoves(t *testing.T) {
	t.Parallel()
	g := journalGoal(t)
	path := g.placeReplacedJournal(g.journalWith())
	plan, err := g.Preview(t.Context(), pruneAll)
	require.NoError(t, err)
	g.placeReplacedJournal(g.journalWith("since-the-preview"))
	_, err = g.Execute(t.Context(), plan)
	requireRefusal(t, err, "leftover_needed", "commits that the authority lacks")
	g.read(path)
}

// A kill after the manifest's step leaves the files and no outcome.
func TestResumedPruneIsVerifiedAgain(t *testing.T) {
	t.Parallel()
	g := journalGoal(t)
	g.run(moveTo(migrate.SQLite))
	path, first := g.file("retired/*/authority-store-*.json"), pruneAll
	first.OperationID = "first"
	preview, err := g.Goal.Run(t.Context(), first)
	require.NoError(t, err)
	execute := preview.Next[0].Do
	_, err = g.Goal.Run(t.Context(), execute)
	require.NoError(t, err)
	killed := func() {
		require.NoError(t, os.RemoveAll(filepath.Join(g.Flow.Folder.Dir(), "outcomes")))
		g.write(path, g.journalWith("only-here"))
	}

	killed()
	_, err = g.Goal.Run(t.Context(), execute)
	requireRefusal(t, err, "leftover_needed", "commits that the authority lacks")
	killed()
	execute.Accept = nil
	_, err = g.Goal.Run(t.Context(), execute)
	requireRefusal(t, err, "operation_identity_mismatch", "")
	g.read(path)
}

func TestPruneRemovesAPreselectedStoreWithItsSelector(t *testing.T) {
	g := markdownGoal(t)
	damagetest.PreselectSQLite(t, g.Flow.Stores, g.Flow.Place)
	g.run(fromMarkdown)
	selector, database := g.file("quarantine/*/*.json"), g.file("quarantine/*/*.sqlite")

	g.run(migrate.Request{Command: migrate.Prune})

	require.NoFileExists(t, selector)
	require.NoFileExists(t, database)
}
