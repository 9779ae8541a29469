package main

import (
	"bytes"
	"io/fs"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/loopx-project/loopx-migrate/internal/test/e2e"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture/clitest"
	"github.com/loopx-project/loopx-migrate/internal/test/pgtest"
)

// expectHistory requires that manifest show has exactly the rows that match the patterns, in that order.
func expectHistory(l e2e.ManyGoals, exit int, flags string, rows ...string) {
	l.T.Helper()
	const row = `20\d\d-\S+ \S+ UTC +`
	l.RunCLI("manifest show"+flags).Want(l.T, exit).
		WantMatch(l.T, `(History of|attempts? on) .*\ntime .*\n`+row+strings.Join(rows, ` *\n`+row)+` *\n(\D|$)`)
}

const (
	fromMarkdown = `os:\S+ +migration from Markdown files to SQLite +`
	someDowntime = ` +[\d.]+ m?s`
)

func TestHistoryAfterARollbackAPruneAndARestore(t *testing.T) {
	t.Parallel()
	l := e2e.NewManyGoals(t, 1)
	l.RunCLI("manifest show --output json").Want(t, 3).WantMatch(t, `"history": \[\]`, "manifest_missing")
	l.RunCLI(e2e.MoveToSQLite).OK(t)
	l.RunCLI(rollBackToMarkdown).OK(t)
	l.RunCLI(e2e.MoveToSQLite).OK(t)
	done := fromMarkdown + "done" + someDowntime
	rollback := `os:\S+ +rollback from SQLite to Markdown files +done` + someDowntime + " +trial"
	expectHistory(l, 0, "", done, rollback, fromMarkdown+"done; can be rolled back"+someDowntime)
	l.RunCLI("manifest show --output json").OK(t).
		WantMatch(t, `(?s)"can_roll_back": false.*"action": "rollback".*"can_roll_back": true`)

	l.RunCLI("prune" + e2e.GivingUp).OK(t)
	expectHistory(l, 0, "", done, rollback, done)

	loseStoreAndRestore(l)
	expectHistory(l, 3, "", done, rollback, done, `os:\S+ +restore to SQLite +done`)
}

func TestHistoryOffersNoRollbackWithoutItsSource(t *testing.T) {
	t.Parallel()
	l := e2e.NewManyGoals(t, 1)
	l.RunCLI(e2e.MoveToSQLite).OK(t)
	if page := reportPage(l); !strings.Contains(page, "can be rolled back") {
		t.Error("the page offers no rollback")
	}

	removeAll(t, l.Leaves(1, "frozen")...)

	expectHistory(l, 0, "", fromMarkdown+"done"+someDowntime)
	if page := reportPage(l); strings.Contains(page, "can be rolled back") {
		t.Error("the page offers a rollback")
	}
}

func TestHistoryOffersNoRollbackDuringAHandOver(t *testing.T) {
	t.Parallel()
	l := e2e.NewManyGoals(t, 1)
	l.RunCLI(e2e.MoveToSQLite).OK(t)
	handOver := `os:\S+ +hand-over +done`

	l.RunCLI("export --to", "backup:"+t.TempDir(), "--hand-over", "--yes").OK(t)

	expectHistory(l, 0, "", fromMarkdown+"done"+someDowntime, handOver)
	expectHistory(l, 0, " --all", "g00 +"+fromMarkdown+"done"+someDowntime, "g00 +"+handOver)
}

func TestHistorySurvivesADamagedRecord(t *testing.T) {
	t.Parallel()
	l := e2e.NewManyGoals(t, 1)
	l.RunCLI(e2e.MoveToSQLite).OK(t)

	e2e.WriteFile(t, l.Leaves(1, "outcomes/*.json")[0], []byte("{}"))

	l.RunCLI("manifest show").OK(t).WantMatch(t, fromMarkdown+"done", "Attempts may be missing\n.*record_tampered")
}

func TestHistoryOfAllGoalsIsInOrderOfTime(t *testing.T) {
	t.Parallel()
	l := e2e.NewManyGoals(t, 3)
	l.RunCLI("--goal-id g01 " + e2e.MoveToSQLite).OK(t)
	l.RunCLI("--goal-id g00 " + e2e.MoveToSQLite).OK(t)
	l.RunCLI("--goal-id g01 " + e2e.MoveToJournal).OK(t)

	expectHistory(l, 0, " --all",
		"g01 +"+fromMarkdown+"done"+someDowntime,
		"g00 +"+fromMarkdown+"done; can be rolled back"+someDowntime,
		`g01 +os:\S+ +migration from SQLite to journal +done; can be rolled back`+someDowntime)
	l.RunCLI("manifest show --all --output json").OK(t).WantMatch(t, `"goal_id": "g02",\s+"history": \[\]`)
	l.RunCLI("manifest show --all --goal-id g00").Want(t, 2, "flags_exclude")
}

func TestReportCountsALaterAbortedMove(t *testing.T) {
	t.Parallel()
	l := e2e.NewManyGoals(t, 1)
	l.RunCLI(e2e.MoveToSQLite).OK(t)
	const problem = "A later migration from SQLite to journal was aborted"
	l.RunCLI("freeze --to file --yes").OK(t)
	l.RunCLI("abort --yes").OK(t)

	page := reportPage(l)

	if !strings.Contains(page, problem) {
		t.Errorf("the page does not say %q", problem)
	}
	if strings.Contains(page, "attested with") {
		t.Error("the page names a flag that may not have been typed")
	}
}

const rollBackToMarkdown = "rollback --yes --accept legacy_read_only_in_loopx_2_1 --owner me --reason trial"

// fileKind is a kind of file in the migration folder, with the exit status of manifest verify after such a file was
// altered, and after it was deleted.
type fileKind struct {
	pattern          string
	altered, deleted int
}

var fileKinds = []fileKind{
	{"retired/*/*", 3, 3},
	{"quarantine/*/*", 3, 3},
	{"frozen/*/files.json", 3, 3},
	{"retained/*/*.archive.jsonl", 3, 3},
	{"translation/*.jsonl", 3, 3},
	{"manifest.json", 6, 3},
	// These carry their own checksums, and the manifest has none for them.
	{"outcomes/*.json", 6, 0},
	{"closed/*.json", 6, 0},
	{"host.json", 6, 0},
	{"seen.json", 6, 0},
	{"frozen/*/before-rollback-*.json", 0, 0},
	{"staging/*/return/files.json", 0, 0},
	{"staging/*/store-identity", 0, 0},
}

func TestManifestVerifyChecksEachKindOfFile(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	l := e2e.NewManyGoals(t, 1)
	tried := map[string]bool{}
	for _, command := range []string{e2e.MoveToSQLite, rollBackToMarkdown, e2e.MoveToSQLite, e2e.MoveToJournal} {
		l.RunCLI(command).OK(t)
		l.RunCLI("manifest verify").OK(t)
		manifest := string(e2e.ContentOf(t, l.Leaves(1, "manifest.json")[0]))
		for _, kind := range fileKinds {
			for _, path := range l.Left(kind.pattern) {
				if isRecordedIn(manifest, path) {
					damageAndVerify(l, kind, path)
					tried[kind.pattern] = true
				}
			}
		}
	}

	for _, kind := range fileKinds {
		if !tried[kind.pattern] {
			t.Errorf("no command left a file %s", kind.pattern)
		}
	}
	requireKnownFileKinds(t, filepath.Dir(l.Leaves(1, "manifest.json")[0]))
}

// isRecordedIn is false for a file of an earlier migration, unless the manifest names it.
func isRecordedIn(manifest, path string) bool {
	_, rest, ofMigration := strings.Cut(filepath.ToSlash(path), "/mig-")
	if !ofMigration || strings.Contains(path, "closed") {
		return true
	}
	id := "mig-" + rest[:16]
	return strings.Contains(manifest, `"migration_id":"`+id) || strings.Contains(manifest, "/mig-"+rest)
}

func damageAndVerify(l e2e.ManyGoals, kind fileKind, path string) {
	t := l.T.(*testing.T)
	t.Helper()
	original := e2e.ContentOf(t, path)
	for _, damage := range []struct {
		name  string
		apply func()
		exit  int
	}{
		{"altered", func() { e2e.WriteFile(t, path, alter(original)) }, kind.altered},
		{"deleted", func() { removeAll(t, path) }, kind.deleted},
	} {
		damage.apply()
		if got := l.RunCLI("manifest verify"); got.Exit != damage.exit {
			t.Errorf("%s was %s: want exit status %d\n%s", kind.pattern, damage.name, damage.exit, got)
		}
		e2e.WriteFile(t, path, original)
	}
}

// alter changes a Todo's text where the file has it, and otherwise the byte in its middle.
func alter(content []byte) []byte {
	if bytes.Contains(content, []byte("Ship it")) {
		return bytes.ReplaceAll(content, []byte("Ship it"), []byte("Sink it"))
	}
	altered := slices.Clone(content)
	altered[len(altered)/2] ^= 1
	return altered
}

// requireKnownFileKinds fails if the folder has a kind of file that fileKinds lacks. Empty files and locks hold no data.
func requireKnownFileKinds(t *testing.T, folder string) {
	t.Helper()
	clitest.Must(t, filepath.WalkDir(folder, func(path string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() || len(e2e.ContentOf(t, path)) == 0 || strings.Contains(entry.Name(), "lock") {
			return err
		}
		matches := func(kind fileKind) bool {
			found, _ := filepath.Match(filepath.Join(folder, kind.pattern), path)
			return found
		}
		if !slices.ContainsFunc(fileKinds, matches) {
			t.Errorf("fileKinds lacks %s", path)
		}
		return nil
	}))
}

func TestReportShowsThatTheOldReceiptsAreGone(t *testing.T) {
	t.Parallel()
	l := e2e.NewManyGoals(t, 1)
	l.RunCLI(e2e.MoveToSQLite).OK(t)
	l.RunCLI(rollBackToMarkdown).OK(t)
	const problem = "Does not match the manifest: the archive of the receipts"
	if page := reportPage(l); strings.Contains(page, problem) {
		t.Error("the page has a problem while the archive is intact")
	}

	removeAll(t, l.Leaves(1, "retained")...)

	l.RunCLI("manifest verify").Want(t, 3).
		WantMatch(t, "the archive of the receipts .* it is gone", "(?i)put that file back")
	l.RunCLI("manifest verify --output json").Want(t, 3).WantMatch(t, `"file": "archive",\s+"problem": "it is gone"`)
	if page := reportPage(l); !strings.Contains(page, problem) {
		t.Error("the page does not say that the archive is gone")
	}
}

// reportPage writes and verifies a bundle, and returns its page.
func reportPage(l e2e.ManyGoals, flags ...string) string {
	l.T.Helper()
	bundle := filepath.Join(l.T.TempDir(), "bundle")
	e2e.RunOn(l.Host, append([]string{"report", "--to", bundle}, flags...)...).OK(l.T)
	l.RunCLI("evidence verify", bundle).OK(l.T)
	return string(e2e.ContentOf(l.T, filepath.Join(bundle, "report.html")))
}

// loseStoreAndRestore backs up the Goal, deletes its SQLite database, and restores it.
func loseStoreAndRestore(l e2e.ManyGoals) {
	l.T.Helper()
	backup := filepath.Join(l.Home, "backup.tar.gz")
	l.RunCLI("export --to", "backup:"+backup, "--yes").OK(l.T)
	removeAll(l.T.(*testing.T), filepath.Join(l.Home, ".loopx", "authority", "sqlite-v0"))
	l.In(filepath.Dir(l.StateFile(0))).RunCLI("restore", backup, "--yes").OK(l.T)
}

func TestMissingManifestIsExplained(t *testing.T) {
	t.Parallel()
	l := e2e.NewManyGoals(t, 1)
	l.RunCLI("manifest verify").Want(t, 3).WantMatch(t, "never migrated")
	l.RunCLI(e2e.MoveToSQLite).OK(t)
	path := l.Leaves(1, "manifest.json")[0]
	manifest := e2e.ContentOf(t, path)

	removeAll(t, path)
	l.RunCLI("manifest verify").Want(t, 3).WantMatch(t, "the manifest of migration mig-[0-9a-f]+ was deleted")

	e2e.WriteFile(t, path, manifest)
	loseStoreAndRestore(l)
	for _, command := range []string{"manifest verify", "manifest export", "report --to " + t.TempDir()} {
		l.RunCLI(command).Want(t, 3).
			WantMatch(t, "the restore of 2.* closed that of migration mig-", "manifest_missing")
	}
}

func TestManifestVerifyAfterATrialDatabaseWasDropped(t *testing.T) {
	t.Parallel()
	db := pgtest.New(t)
	url := db.Cluster.URL(db.Name, pgtest.Admin)
	l := e2e.NewManyGoals(t, 1)
	l.Host = l.With("LOOPX_MIGRATE_POSTGRES="+url, "LOOPX_MIGRATE_TENANT=trial")
	spare := pgtest.New(t)
	hideDatabase := func() (undo func()) {
		spare.Exec(t, "ALTER DATABASE "+db.Name+" RENAME TO hidden_"+db.Name)
		return func() { spare.Exec(t, "ALTER DATABASE hidden_"+db.Name+" RENAME TO "+db.Name) }
	}
	l.RunCLI("pg install --yes").OK(t)
	l.RunCLI("cutover --to postgres --writers-stopped --handoff-mode soft_claim --max-stall 5m --yes" +
		" --accept rehearsal_missing --accept needs_service_runtime --owner me --reason trial").OK(t)
	const hint = "ignore this if you have dropped it"
	unhide := hideDatabase()
	if got := l.RunCLI("manifest verify"); got.Exit == 0 || strings.Contains(got.Unwrapped(), hint) {
		t.Errorf("the Goal is still in that database:\n%s", got)
	}
	unhide()
	l.RunCLI(rollBackToMarkdown).OK(t)
	l.RunCLI("manifest verify").OK(t)
	mistyped := l.With("LOOPX_MIGRATE_POSTGRES=" + db.Cluster.URL("mistyped", pgtest.Admin))
	mistyped.RunCLI("manifest verify").Want(t, 7, "still answers at the recorded URL")

	defer hideDatabase()()
	l.RunCLI("manifest verify").Want(t, 7).WantMatch(t, hint, "Target +not read").WantAbsent(t, "Archive")
	l.RunCLI("manifest verify --output json").Want(t, 7).WantMatch(t, `"file": "archive",\s+"where"`)
	if page := reportPage(l); !strings.Contains(page, "Whether the target (PostgreSQL) matches the manifest") {
		t.Error("the page does not list the target as not checked")
	}

	removeAll(t, l.Leaves(1, "retained")...)
	l.RunCLI("manifest verify").Want(t, 3).WantMatch(t, "the archive of the receipts .* it is gone")
}

func TestManifestVerifyDoesNotTakeAMissingStoreForDamage(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	l := e2e.NewManyGoals(t, 1)
	l.RunCLI(e2e.MoveToSQLite).OK(t)
	l.RunCLI(e2e.MoveToJournal).OK(t)
	removeAll(t, l.Leaves(1, "retired/*/*.sqlite")[0])

	l.RunCLI("manifest verify").Want(t, 3).WantMatch(t, "it is gone")

	l.Leaves(0, "damaged")
}
