package main

import (
	"bytes"
	"database/sql"
	"encoding/json"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/internal/test/e2e"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture/clitest"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture/damagetest"
	"github.com/loopx-project/loopx-migrate/internal/test/pgtest"
)

// journalEndingAt returns a Goal of LoopX whose journal is cut after a commit, and the path of that journal.
func journalEndingAt(t *testing.T, name string, cursor int) (flags []string, path string) {
	dir := fixture.CopyAt(t, name, cursor)
	return append(e2e.GoalFlags(dir, "harbour-crane"), "--progress=none"), filepath.Join(dir, "runtime", "authority", "file-v0", fixture.JournalName("harbour-crane"))
}

// editReceiptInSQLite changes the receipt of commit 4, and leaves the digests as they are.
func editReceiptInSQLite(t *testing.T, path string) {
	changeSQLiteFile(t, path, `UPDATE commits SET receipts = replace(receipts, 'lease_upsert', 'by hand') WHERE cursor = 4`)
}

func changeSQLiteFile(t *testing.T, path, statement string) {
	db, err := sql.Open("sqlite", path)
	require.NoError(t, err)
	defer db.Close()
	_, err = db.Exec(statement)
	require.NoError(t, err)
}

func assertGoldenComparison(t *testing.T, name string, got clitest.Result) {
	t.Helper()
	shown, path := got.Stdout+got.Stderr, filepath.Join("testdata", "compare", name+".txt")
	shown = regexp.MustCompile(`([ :])/\S*/`).ReplaceAllString(shown, "${1}DIR/")
	if *update {
		e2e.WriteFile(t, path, []byte(shown))
	}
	want, err := os.ReadFile(path)
	require.NoError(t, err)
	assert.Equal(t, string(want), shown)
	assert.LessOrEqual(t, strings.Count(shown, "\n"), 40, "lines on the screen")
}

func TestCompareShowsWhatOneStoreLacks_Slow(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct{ left, right int }{"added-todo": {225, 226}, "missing-commit": {231, 230}} {
		t.Run(name, func(t *testing.T) {
			goal, _ := journalEndingAt(t, "goal-file-v1", c.left)
			_, other := journalEndingAt(t, "goal-file-v1", c.right)
			assertGoldenComparison(t, name, e2e.Run(t, e2e.WithArgs(goal, "compare", "--left", "file:", "--right", "file:"+other)...).Want(t, 4))
		})
	}
}

func TestCompareShowsAReceiptEditedInSQLite(t *testing.T) {
	t.Parallel()
	for _, lastCommit := range []int{25, 4} {
		goal, _ := journalEndingAt(t, "goal-file-v1", lastCommit)
		database := filepath.Join(t.TempDir(), "copy.db")
		e2e.PreviewAndExecute(t, 0, e2e.WithArgs(goal, "import", "--from", "file:", "--to", "sqlite:"+database)...)
		editReceiptInSQLite(t, database)

		assertGoldenComparison(t, "edited-receipt", e2e.Run(t, e2e.WithArgs(goal, "compare", "--left", "file:", "--right", "sqlite:"+database)...).Want(t, 3))
	}
}

func TestCompareInAMigrationShowsAnEditButKeepsItOutOfJSON(t *testing.T) {
	t.Parallel()
	goal, _ := journalEndingAt(t, "goal-file-v1", 25)
	database := filepath.Join(t.TempDir(), "copy.db")
	e2e.PreviewAndExecute(t, 0, e2e.WithArgs(goal, "import", "--to", "sqlite:"+database)...)
	editReceiptInSQLite(t, database)

	assert.Contains(t, e2e.Run(t, e2e.WithArgs(goal, "compare")...).Want(t, 5).Stdout, `+      "by hand",`)
	asJSON := e2e.Run(t, e2e.WithArgs(goal, "--output=json", "compare")...).Want(t, 5).Stdout
	assert.Contains(t, asJSON, `"receipts[0].mutation_kinds[0]"`)
	assert.NotContains(t, asJSON, "by hand")
}

func TestCompareShowsAnEventEditedInAReformattedJournal(t *testing.T) {
	t.Parallel()
	for _, name := range []string{"goal-file-v0", "goal-file-v1"} {
		goal, _ := journalEndingAt(t, name, 25)
		_, edited := journalEndingAt(t, name, 25)
		damagetest.Edit(t, edited, func(text []byte) []byte {
			var indented bytes.Buffer
			require.NoError(t, json.Indent(&indented, bytes.Replace(text, []byte("lease_upsert"), []byte("by\u202ehand"), 1), "", "\t"))
			return indented.Bytes()
		})

		got := e2e.Run(t, e2e.WithArgs(goal, "compare", "--left", "file:"+edited, "--right", "file:")...).Want(t, 3)
		assert.Contains(t, got.Stdout, `+      "by\u202ehand"`, "the edit in %s, with its direction mark escaped", name)
		assert.Contains(t, got.Stderr, "field events[0].mutation_kinds[0]", name)
	}
}

func TestCompareShowsAReceiptEditedInPostgreSQL_Slow(t *testing.T) {
	t.Parallel()
	db := pgtest.New(t)
	server := db.Cluster.URL(db.Name, pgtest.Admin)
	e2e.PreviewAndExecute(t, 0, "--postgres="+server, "pg", "install")
	goal, _ := journalEndingAt(t, "goal-file-v1", 25)
	goal = e2e.WithArgs(goal, "--tenant=acme")
	e2e.PreviewAndExecute(t, 0, e2e.WithArgs(goal, "import", "--to", server, "--accept=needs_service_runtime", "--owner=ops", "--reason=test")...)
	db.Exec(t, "ALTER TABLE loopx_control_plane.authority_receipts DISABLE TRIGGER loopx_migrate_gate",
		`UPDATE loopx_control_plane.authority_receipts SET receipt = jsonb_set(receipt, '{goal_id}', '"by hand"') WHERE cursor = 4`,
		"ALTER TABLE loopx_control_plane.authority_receipts ENABLE ALWAYS TRIGGER loopx_migrate_gate")

	got := e2e.Run(t, e2e.WithArgs(goal, "compare", "--left", "file:", "--right", server)...).Want(t, 3)
	assert.Contains(t, got.Stdout, `+    "goal_id": "by hand",`)
}

func TestCompareAfterLeavingPostgreSQLLeadsToACheckOfBothStores_Slow(t *testing.T) {
	t.Parallel()
	m := e2e.NewServerUser(t)
	dir := fixture.Case(t, "177-compare-after-leaving-postgresql")
	require.NoError(t, os.Mkdir(filepath.Join(dir, "runtime"), 0o700))
	m.Host = m.In(filepath.Join(dir, "project")).With("LOOPX_MIGRATE_TENANT=shop")
	const compare = "compare --left sqlite --right postgres"
	followAdvice := func(command string) {
		t.Helper()
		refused := m.Ask(command)
		refused.WantRefusal(t, 3, "wrong_phase")
		m.Run(refused.Next(t)...).Want(t, 0, "source", "its stores and files match it")
	}
	m.RunCLI("cutover --to sqlite --writers-stopped --handoff-mode auto --yes --max-stall 5m").OK(t)
	m.RunCLI("pg install --yes").OK(t)
	m.RunCLI("cutover --to postgres --yes --max-stall 5m",
		"--accept", "needs_service_runtime", "--accept", "rehearsal_missing", "--reason", "trial").OK(t)
	followAdvice(compare)
	m.RunCLI("rollback --yes --max-stall 5m").OK(t)

	followAdvice(compare)
	followAdvice("compare --left postgres --right sqlite --witness")

	// The Goal has never been in these.
	m.Ask(compare+" --tenant other").WantRefusal(t, 4, "parity_differs")
	other := e2e.NewServerUser(t)
	other.RunCLI("pg install --yes").OK(t)
	other.In(m.Dir).RunCLI(compare+" --tenant shop").Want(t, 4, "has no commit of this Goal")
}

func TestCompareNamesTheSideAndCursorOfADeletedRow(t *testing.T) {
	t.Parallel()
	goal, _ := journalEndingAt(t, "goal-file-v1", 25)
	for _, cursor := range []string{"1", "7", "25"} {
		database := filepath.Join(t.TempDir(), "copy.db")
		e2e.PreviewAndExecute(t, 0, e2e.WithArgs(goal, "import", "--from", "file:", "--to", "sqlite:"+database)...)
		changeSQLiteFile(t, database, "DELETE FROM commits WHERE cursor = "+cursor)

		got := e2e.Run(t, e2e.WithArgs(goal, "--output=json", "compare", "--left", "sqlite:"+database, "--right", "file:")...).Want(t, 3)
		assert.Contains(t, got.Stdout, `"the left store is damaged at commit `+cursor+`"`)
		assert.Contains(t, got.Stdout, `"arm": "left"`)
	}
}

func TestCompareAdvisesAdoptForTheGoalsOwnJournal(t *testing.T) {
	t.Parallel()
	goal, own := journalEndingAt(t, "goal-file-v1", 25)
	_, other := journalEndingAt(t, "goal-file-v1", 25)
	damagetest.Edit(t, own, func(text []byte) []byte { return bytes.Replace(text, []byte("lease_upsert"), []byte("by hand"), 1) })

	got := e2e.Run(t, e2e.WithArgs(goal, "compare", "--left", "file:"+other, "--right", "file:"+own)...).Want(t, 3)
	assert.Contains(t, got.Stderr, "the right store is damaged")
	assert.Contains(t, got.Stderr, "adopt")
}

func TestCompareLeavesOutTheDiffOfAHugeReceipt_Slow(t *testing.T) {
	t.Parallel()
	numbers := make([]string, 1_200_000)
	for i := range numbers {
		numbers[i] = strconv.Itoa(i)
	}
	for limit, value := range map[string]string{
		"exceed 1 MiB":        "[" + strings.Join(numbers, ",") + "]",
		"more than 32 levels": strings.Repeat("[", 1400) + strings.Repeat("0,", 199_999) + "0" + strings.Repeat("]", 1400),
	} {
		goal, _ := journalEndingAt(t, "goal-file-v0", 4)
		_, edited := journalEndingAt(t, "goal-file-v0", 4)
		damagetest.Edit(t, edited, func(text []byte) []byte {
			return bytes.Replace(text, []byte(`"receipts":[{`), []byte(`"receipts":[{"a":`+value+`,`), 1)
		})
		compare := e2e.WithArgs(goal, "compare", "--left", "file:", "--right", "file:"+edited)

		assert.Contains(t, e2e.Run(t, compare...).Want(t, 3).Stdout, limit)
		assert.Contains(t, e2e.Run(t, e2e.WithArgs(compare, "--output=json")...).Want(t, 3).Stdout, `"receipts[0].a"`)
	}
}

func TestManualShowsARealDiff(t *testing.T) {
	t.Parallel()
	golden, err := os.ReadFile(filepath.Join("testdata", "compare", "missing-commit.txt"))
	require.NoError(t, err)
	page, err := os.ReadFile(filepath.Join(fixture.Root(t), "docs", "compare.md"))
	require.NoError(t, err)
	assert.Contains(t, string(page), string(golden))
}
