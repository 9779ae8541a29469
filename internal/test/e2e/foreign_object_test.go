package e2e

import (
	"database/sql"
	"path/filepath"
	"strings"
	"testing"

	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture/clitest"
)

const (
	commitsTable = "loopx_control_plane.authority_commits"
	auditTrigger = `CREATE FUNCTION public.audit() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN PERFORM pg_notify('audit', TG_OP); RETURN NULL; END $$;
		CREATE TRIGGER audit AFTER INSERT OR DELETE ON ` + commitsTable + ` FOR EACH ROW EXECUTE FUNCTION public.audit()`
)

// backsUp requires a backup with all four commits of the Goal.
func backsUp(t *testing.T, g []string) {
	t.Helper()
	file := filepath.Join(t.TempDir(), "goal.jsonl")
	PreviewAndExecute(t, 0, WithArgs(g, "export", "--to", "archive:"+file)...)
	if got := Run(t, "--output=json", "verify", "archive:"+file); got.Exit != 0 || !strings.Contains(got.Stdout, `"cursor": "4"`) {
		t.Errorf("the export: %s", got.Stdout)
	}
}

func TestNothingForeignInAServerKeepsCommitsIn_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	for name, c := range map[string]struct{ change, reason, names string }{
		"audit trigger": {change: auditTrigger},
		"rule":          {change: "CREATE RULE tell AS ON INSERT TO " + commitsTable + " DO ALSO NOTIFY audit"},
		"view":          {change: "CREATE VIEW public.report AS SELECT cursor FROM " + commitsTable},
		"foreign key": {"CREATE TABLE public.notes (t text, g text, CONSTRAINT of_goal FOREIGN KEY (t, g) REFERENCES loopx_control_plane.authority_heads)",
			"foreign_object", "of_goal"},
		"disabled fence": {"ALTER TABLE " + commitsTable + " DISABLE TRIGGER loopx_migrate_gate", "loopx_migrate_not_installed", "pg install"},
		"read-only":      {"ALTER ROLE @ SET default_transaction_read_only = on", "provider_read_unavailable", "default_transaction_read_only"},
	} {
		t.Run(name, func(t *testing.T) {
			server, _, g, _ := MovedBehindProxy(t)
			server.Exec(t, strings.ReplaceAll(c.change, "@", server.Operator))
			backsUp(t, g)
			if c.reason == "" {
				PreviewAndExecute(t, 0, WithArgs(g, "rollback")...)
			} else if got := Run(t, WithArgs(g, "rollback")...); got.Exit == 0 || !strings.Contains(got.Stderr, c.reason) || !strings.Contains(got.Stdout+got.Stderr, c.names) {
				t.Errorf("the preview of the rollback: %d\n%s%s", got.Exit, got.Stdout, got.Stderr)
			}
		})
	}
}

func TestAPolicyThatHidesRowsIsNoDamage_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	server, _, g, _ := MovedBehindProxy(t)
	server.Exec(t, "CREATE POLICY hide ON "+commitsTable+" AS RESTRICTIVE FOR SELECT USING (cursor < 2)")
	got := Run(t, WithArgs(g, "export", "--yes", "--to", "archive:"+filepath.Join(t.TempDir(), "goal.jsonl"))...)
	if got.Exit == 0 || !strings.Contains(got.Stderr, "policy hide") || strings.Contains(got.Stderr, "history_defect") {
		t.Errorf("export: %d %s", got.Exit, got.Stderr)
	}
	server.Exec(t, "DROP POLICY hide ON "+commitsTable)
	backsUp(t, g)
}

// A preview cannot tell such a trigger from one that only audits.
func TestATriggerThatFailsARollbackIsNamed_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	server, _, g, _ := MovedBehindProxy(t)
	server.Exec(t, strings.Replace(auditTrigger, "PERFORM pg_notify('audit', TG_OP)", "IF TG_OP = 'DELETE' THEN RAISE EXCEPTION 'no'; END IF", 1))
	if got := Run(t, WithArgs(g, "rollback", "--yes")...); got.Exit == 0 || !strings.Contains(strings.Join(strings.Fields(got.Stderr), " "), "a trigger or rule") {
		t.Errorf("rollback: %d %s", got.Exit, got.Stderr)
	}
	server.CommitTo(t, "op-5")
	server.Exec(t, "ALTER TABLE "+commitsTable+" DISABLE TRIGGER audit")
	PreviewAndExecute(t, 0, WithArgs(g, "rollback")...)
}

func TestAForeignTriggerOnTheTargetIsAHold(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	c, dir := NewServerCase(t, "62-restored-database-incarnation", "pg-res")
	c.Exec(t, auditTrigger)
	move := WithArgs(c.Flags(dir, "t1"), c.WholeMove()...)
	if h := RunJSON(t, 3, move...).Facts.Holds; len(h) != 1 || h[0].Code != "foreign_object" || h[0].Record != "trigger audit on authority_commits" {
		t.Fatalf("%+v", h)
	}
	PreviewAndExecute(t, 0, append(move, "--accept", "foreign_object")...)
}

func TestNothingForeignInSQLiteKeepsCommitsIn(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	dir := fixture.Case(t, "62-restored-database-incarnation")
	WriteFence(t, dir, "pg-res")
	g := GoalFlags(dir, "pg-res")
	PreviewAndExecute(t, 0, WithArgs(g, "cutover", "--to", "sqlite:", "--max-stall", "1m")...)
	databases, err := filepath.Glob(filepath.Join(dir, "*", "authority", "sqlite-v0", "*.sqlite"))
	if err != nil || len(databases) != 1 {
		t.Fatal(databases, err)
	}
	db, err := sql.Open("sqlite", databases[0])
	clitest.Must(t, err)
	_, err = db.Exec(`CREATE TABLE log (id); CREATE VIEW report AS SELECT cursor FROM commits; PRAGMA journal_mode = DELETE;
		CREATE TRIGGER audit AFTER INSERT ON commits BEGIN INSERT INTO log VALUES (new.operation_id); END`)
	clitest.Must(t, err)
	clitest.Must(t, db.Close())
	PreviewAndExecute(t, 0, WithArgs(g, "export", "--to", "archive:"+filepath.Join(t.TempDir(), "goal.jsonl"))...)
	PreviewAndExecute(t, 0, WithArgs(g, "rollback")...)
}
