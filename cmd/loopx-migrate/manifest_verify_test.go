package main

import (
	"bytes"
	"io/fs"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/loopx-project/loopx-migrate/internal/pgtest"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture/clitest"
)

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
	l := newManyGoals(t, 1)
	tried := map[string]bool{}
	for _, command := range []string{moveToSQLite, rollBackToMarkdown, moveToSQLite, moveToJournal} {
		l.RunCLI(command).OK(t)
		l.RunCLI("manifest verify").OK(t)
		manifest := string(contentOf(t, l.leaves(1, "manifest.json")[0]))
		for _, kind := range fileKinds {
			for _, path := range l.left(kind.pattern) {
				if isRecordedIn(manifest, path) {
					l.damageAndVerify(kind, path)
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
	requireKnownFileKinds(t, filepath.Dir(l.leaves(1, "manifest.json")[0]))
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

func (l manyGoals) damageAndVerify(kind fileKind, path string) {
	t := l.T.(*testing.T)
	t.Helper()
	original := contentOf(t, path)
	for _, damage := range []struct {
		name  string
		apply func()
		exit  int
	}{
		{"altered", func() { writeFile(t, path, alter(original)) }, kind.altered},
		{"deleted", func() { removeAll(t, path) }, kind.deleted},
	} {
		damage.apply()
		if got := l.RunCLI("manifest verify"); got.Exit != damage.exit {
			t.Errorf("%s was %s: want exit status %d\n%s", kind.pattern, damage.name, damage.exit, got)
		}
		writeFile(t, path, original)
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
		if err != nil || entry.IsDir() || len(contentOf(t, path)) == 0 || strings.Contains(entry.Name(), "lock") {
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
	l := newManyGoals(t, 1)
	l.RunCLI(moveToSQLite).OK(t)
	l.RunCLI(rollBackToMarkdown).OK(t)
	const problem = "Does not match the manifest: the archive of the receipts"
	if page := l.reportPage(); strings.Contains(page, problem) {
		t.Error("the page has a problem while the archive is intact")
	}

	removeAll(t, l.leaves(1, "retained")...)

	l.RunCLI("manifest verify").Want(t, 3).
		WantMatch(t, "the archive of the receipts .* it is gone", "(?i)put that file back")
	l.RunCLI("manifest verify --output json").Want(t, 3).WantMatch(t, `"file": "archive",\s+"problem": "it is gone"`)
	if page := l.reportPage(); !strings.Contains(page, problem) {
		t.Error("the page does not say that the archive is gone")
	}
}

// reportPage writes and verifies a bundle, and returns its page.
func (l manyGoals) reportPage(flags ...string) string {
	l.T.Helper()
	bundle := filepath.Join(l.T.TempDir(), "bundle")
	runOn(l.Host, append([]string{"report", "--to", bundle}, flags...)...).OK(l.T)
	l.RunCLI("evidence verify", bundle).OK(l.T)
	return string(contentOf(l.T, filepath.Join(bundle, "report.html")))
}

// loseStoreAndRestore backs up the Goal, deletes its SQLite database, and restores it.
func (l manyGoals) loseStoreAndRestore() {
	l.T.Helper()
	backup := filepath.Join(l.Home, "backup.tar.gz")
	l.RunCLI("export --to", "backup:"+backup, "--yes").OK(l.T)
	removeAll(l.T.(*testing.T), filepath.Join(l.Home, ".loopx", "authority", "sqlite-v0"))
	l.In(filepath.Dir(l.stateFile(0))).RunCLI("restore", backup, "--yes").OK(l.T)
}

func TestMissingManifestIsExplained(t *testing.T) {
	t.Parallel()
	l := newManyGoals(t, 1)
	l.RunCLI("manifest verify").Want(t, 3).WantMatch(t, "never migrated")
	l.RunCLI(moveToSQLite).OK(t)
	path := l.leaves(1, "manifest.json")[0]
	manifest := contentOf(t, path)

	removeAll(t, path)
	l.RunCLI("manifest verify").Want(t, 3).WantMatch(t, "the manifest of migration mig-[0-9a-f]+ was deleted")

	writeFile(t, path, manifest)
	l.loseStoreAndRestore()
	for _, command := range []string{"manifest verify", "manifest export", "report --to " + t.TempDir()} {
		l.RunCLI(command).Want(t, 3).
			WantMatch(t, "the restore of 2.* closed that of migration mig-", "manifest_missing")
	}
}

func TestManifestVerifyAfterATrialDatabaseWasDropped(t *testing.T) {
	t.Parallel()
	db := pgtest.New(t)
	url := db.Cluster.URL(db.Name, pgtest.Admin)
	l := newManyGoals(t, 1)
	l.Host = l.With("LOOPX_MIGRATE_POSTGRES="+url, "LOOPX_MIGRATE_TENANT=trial")
	dropped := l
	dropped.Host = l.With("LOOPX_MIGRATE_POSTGRES=" + db.Cluster.URL("dropped", pgtest.Admin))
	l.RunCLI("pg install --yes").OK(t)
	l.RunCLI("cutover --to postgres --writers-stopped --handoff-mode soft_claim --max-stall 5m --yes" +
		" --accept rehearsal_missing --accept needs_service_runtime --owner me --reason trial").OK(t)
	const hint = "ignore this if you have dropped it"
	if got := dropped.RunCLI("manifest verify"); got.Exit == 0 || strings.Contains(got.Unwrapped(), hint) {
		t.Errorf("the Goal is still in that database:\n%s", got)
	}
	l.RunCLI(rollBackToMarkdown).OK(t)
	l.RunCLI("manifest verify").OK(t)

	dropped.RunCLI("manifest verify").Want(t, 7).WantMatch(t, hint, "target +unknown", "archive +yes")
	if page := dropped.reportPage(); !strings.Contains(page, "Whether the target (PostgreSQL) matches the manifest") {
		t.Error("the page does not list the target as not checked")
	}

	removeAll(t, l.leaves(1, "retained")...)
	dropped.RunCLI("manifest verify").Want(t, 3).WantMatch(t, "the archive of the receipts .* it is gone")
}
