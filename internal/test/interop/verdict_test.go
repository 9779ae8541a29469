//go:build interop && linux

package interop

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture/clitest"
)

// condition is something that has happened to a Goal, and what every reporter has to say then.
type condition struct {
	store, name string
	cause       func(*movedGoal)
	answer      string // yes, no or unknown
	exit        int    // of status
	code        string // of the answer, or else of a warning
	short       bool   // also runs without LOOPX_MIGRATE_LONG
	// hidden is a condition that only running LoopX shows. Lists know it once --check-loopx has recorded it.
	hidden bool
	// unlisted is a condition that only status itself sees.
	unlisted bool
	// inFiles is a hidden or unlisted condition that lists of Goals see without any record.
	inFiles bool
	// listed is the code that lists give, with exit status 0, where they see that LoopX lacks a program.
	listed string
	says   string // on the screen of status
	// writes is whether LoopX's write succeeds, where the answer is unknown.
	writes bool
}

func nothing(*movedGoal) {}

const failsOnTodos = `case " $* " in *" todo "*) echo '{"ok":false,"error":"broken"}'; exit 1;; esac; exec "$real" "$@"`

var conditions = []condition{
	{store: "sqlite", name: "healthy", short: true, cause: nothing, answer: "yes"},
	{store: "sqlite", name: "frozen", answer: "no", exit: 6, code: "migration_frozen", cause: func(s *movedGoal) { s.change("freeze", "--to=file:") }},
	{store: "sqlite", name: "read-only database", short: true, answer: "no", exit: 6, code: "no_permission", cause: func(s *movedGoal) { s.readOnly(s.database()) }},
	{store: "sqlite", name: "read-only directory", answer: "no", exit: 6, code: "no_permission", cause: func(s *movedGoal) { s.readOnly(filepath.Dir(s.database())) }},
	{store: "sqlite", name: "read-only locks", answer: "no", exit: 6, code: "no_permission", cause: func(s *movedGoal) { s.readOnly(filepath.Dir(s.maintenance())) }},
	{store: "sqlite", name: "full disk", answer: "no", exit: 6, code: "no_space", cause: func(s *movedGoal) { s.leaveFree(0) }},
	{store: "sqlite", name: "no inodes", answer: "no", exit: 6, code: "no_space", cause: (*movedGoal).useUpInodes},
	{store: "sqlite", name: "nearly full disk", answer: "yes", code: "no_space", cause: func(s *movedGoal) { s.leaveFree(1 << 20) }},
	{store: "sqlite", name: "deleted database", answer: "no", exit: 6, code: "selected_store_missing", cause: func(s *movedGoal) { s.removeAll(s.database() + "*") }},
	{store: "sqlite", name: "overwritten database", answer: "no", exit: 6, code: "selected_store_unreadable", cause: func(s *movedGoal) {
		s.removeAll(s.database() + "*")
		s.write(s.database(), "this is no database, however long one looks at it")
	}},
	{store: "sqlite", name: "damaged selector", answer: "no", exit: 6, code: "selector_unreadable", cause: func(s *movedGoal) { s.write(s.selector(), "{") }},
	{store: "sqlite", name: "open transaction", answer: "no", exit: 6, code: "lock_stuck", cause: (*movedGoal).beginInSQLite},

	{store: "sqlite", name: "typed Todo", answer: "yes", exit: 6, code: "work_outside_authority", cause: func(s *movedGoal) {
		s.rewrite(s.stateFile(), "- [ ] ", "- [ ] [P1] Typed\n  <!-- loopx:todo todo_id=todo_aaaaaaaaaaaa role=agent status=open -->\n- [ ] ")
	}},
	{store: "sqlite", name: "merge conflict", short: true, hidden: true, answer: "no", exit: 6, code: checkFailed, says: "a merge conflict begins", cause: (*movedGoal).conflict},
	{store: "sqlite", name: "emptied state file", answer: "yes", code: "section_missing", cause: func(s *movedGoal) { s.write(s.stateFile(), "") }},
	{store: "sqlite", name: "removed state file", answer: "no", exit: 6, code: "state_file_missing", cause: func(s *movedGoal) { s.removeAll(s.stateFile()) }},
	{store: "sqlite", name: "mounted state file", answer: "yes", code: "state_file_mounted", cause: func(s *movedGoal) { s.mount(s.stateFile(), 0) }},
	{store: "sqlite", name: "read-only project", answer: "yes", code: "no_permission", cause: func(s *movedGoal) { s.readOnly(filepath.Dir(s.stateFile())) }},

	{store: "sqlite", name: "broken LoopX", hidden: true, answer: "no", exit: 6, code: "loopx_check_failed", cause: func(s *movedGoal) { s.wrap(failsOnTodos) }},
	{store: "sqlite", name: "replaced broken LoopX", answer: "yes", cause: func(s *movedGoal) {
		s.wrap(failsOnTodos)
		s.migrate("status", "--check-loopx")
		s.install(newest)
	}},
	{store: "sqlite", name: "LoopX that works again", answer: "yes", cause: func(s *movedGoal) {
		broken := filepath.Join(s.t.TempDir(), "broken")
		s.write(broken, "")
		s.wrap("[ -e " + broken + ` ] || exec "$real" "$@"; ` + failsOnTodos)
		s.migrate("status", "--check-loopx")
		s.removeAll(broken)
		s.migrate("status").OK(s.t)
	}},
	{store: "sqlite", name: "old LoopX", answer: "no", code: "loopx_too_old", cause: func(s *movedGoal) { s.install("1.2.0") }},
	{store: "sqlite", name: "broken Node.js", answer: "no", code: "node_cannot_open_sqlite", cause: node("exit 1")},
	{store: "sqlite", name: "no LoopX", answer: "unknown", code: "loopx_unreachable", cause: func(s *movedGoal) { s.path, s.search = "/nowhere/loopx", "/usr/bin:/bin" }},
	{store: "sqlite", name: "unknown release", hidden: true, answer: "yes", cause: func(s *movedGoal) { s.wrap(posesAs("9.0.0") + `exec "$real" "$@"`) }},

	{store: "sqlite", name: "removed Python", short: true, answer: "no", exit: 6, code: checkFailed, listed: notUsable, says: "was installed with is gone", cause: (*movedGoal).removePython},
	{store: "sqlite", name: "stopped background process", hidden: true, answer: "no", exit: 6, code: checkFailed, says: "kill -CONT", cause: signalRuntime(syscall.SIGSTOP)},
	{store: "sqlite", name: "killed background process", answer: "yes", cause: signalRuntime(syscall.SIGKILL)},
	{store: "sqlite", name: "read-only runtime directory", hidden: true, answer: "no", exit: 6, code: checkFailed, cause: func(s *movedGoal) { s.readOnly(s.ownRuntime()) }},
	{store: "sqlite", name: "exclusive connection", hidden: true, answer: "no", exit: 6, code: checkFailed,
		cause: keptOpen("PRAGMA locking_mode = exclusive; BEGIN EXCLUSIVE; COMMIT")},
	{store: "sqlite", name: "open reader", answer: "yes", cause: keptOpen("BEGIN; SELECT count(*) FROM commits")},
	{store: "sqlite", name: "torn record of LoopX", hidden: true, answer: "no", exit: 6, code: checkFailed, says: "shadow_management_state_invalid",
		cause: func(s *movedGoal) {
			s.write(filepath.Join(filepath.Dir(s.maintenance()), "state.json"), `{"schema_ver`)
		}},
	{store: "sqlite", name: "lock that does not expire", hidden: true, answer: "no", exit: 6, code: checkFailed, cause: func(s *movedGoal) {
		s.write(s.maintenance(), fmt.Sprintf(`{"pid":%d,"token":"0f8fad5b-d9cb-469f-a165-70867728950e"}`, os.Getpid()))
		clitest.Must(s.t, os.Chtimes(s.maintenance(), time.Time{}, time.Now().Add(24*time.Hour))) // the clock was set back
	}},
	{store: "sqlite", name: "shadowed Python module", hidden: true, answer: "no", exit: 6, code: checkFailed, says: "not the standard library", cause: func(s *movedGoal) {
		dir := s.t.TempDir()
		s.write(filepath.Join(dir, "secrets.py"), "raise ImportError('not the standard library')")
		s.env = append(s.env, "PYTHONPATH="+dir)
	}},
	{store: "sqlite", name: "invalid setting of LoopX", hidden: true, answer: "no", exit: 6, code: checkFailed, says: "LOOPX_EFFECT_RUNTIME_IDLE_MS", cause: func(s *movedGoal) {
		s.ownRuntime()
		s.env = append(s.env, "LOOPX_EFFECT_RUNTIME_IDLE_MS=5m")
	}},
	{store: "sqlite", name: "paused Goal", answer: "yes", cause: func(s *movedGoal) { s.rewrite(s.registry(), `"status": "active"`, `"status": "paused"`) }},
	{store: "sqlite", name: "refusing trigger", short: true, answer: "no", exit: 6, code: refusesWrites, says: "closed for the audit",
		cause: inSQLite("CREATE TRIGGER closed BEFORE INSERT ON commits BEGIN SELECT RAISE(ABORT, 'closed for the audit'); END")},
	{store: "sqlite", name: "trigger without its table", answer: "no", exit: 6, code: refusesWrites, says: "no such table", cause: inSQLite(auditTrigger + "; DROP TABLE audit")},
	{store: "sqlite", name: "audit trigger", answer: "yes", cause: inSQLite(auditTrigger)},
	{store: "sqlite", name: "append-only trigger", answer: "yes", cause: inSQLite("CREATE TRIGGER kept BEFORE DELETE ON commits BEGIN SELECT RAISE(ABORT, 'append only'); END")},
	{store: "sqlite", name: "row above the marker", hidden: true, answer: "no", exit: 6, code: checkFailed, says: "stands between a Todo heading and LoopX's marker",
		cause: func(s *movedGoal) {
			s.rewrite(s.stateFile(), "## Agent Todo\n", "## Agent Todo\n- [ ] call the bank\n")
		}},
	{store: "sqlite", name: "unmounted runtime root", answer: "no", exit: 6, code: "state_file_shows_store", says: "its store is missing", cause: func(s *movedGoal) {
		clitest.Must(s.t, os.Rename(s.runtime(), s.runtime()+"-unmounted"))
		clitest.Must(s.t, os.Mkdir(s.runtime(), 0o700))
	}},

	{store: "sqlite", name: "tracked registry", short: true, hidden: true, answer: "no", exit: 6, code: checkFailed, says: "git rm --cached", cause: (*movedGoal).trackRegistry},
	{store: "sqlite", name: "git clone without the registry", answer: "yes", cause: inProject("git init -q; echo registry.json > .gitignore; git add -A")},
	{store: "sqlite", name: "stopped by the owner", answer: "yes", says: "stopped by owner", cause: byLoopX("goal-lifecycle", "--operation", "stop", "--actor-kind", "owner", "--execute")},
	{store: "sqlite", name: "rejected gate", answer: "yes", says: "may get no turn", cause: byLoopX("operator-gate", "--decision", "reject", "--reason-summary", "Windy")},
	{store: "sqlite", name: "no quota", answer: "yes", says: "may get no turn", cause: byLoopX("configure-goal", "--quota-compute", "0", "--execute")},
	{store: "sqlite", name: "another project deleted", answer: "yes", cause: otherProject(`rm -r "$PWD"`)},
	{store: "sqlite", name: "another registry tracked", answer: "yes", cause: otherProject("git init -q; git add -f .loopx/registry.json")},
	{store: "sqlite", name: "damaged registry of the machine", hidden: true, answer: "no", exit: 6, code: checkFailed, says: "registry.global.json", cause: inRuntime("echo '{' > registry.global.json")},
	{store: "sqlite", name: "no registry of the machine", answer: "yes", cause: inRuntime("rm registry.global.json")},
	{store: "sqlite", name: "torn event log", hidden: true, answer: "no", exit: 6, code: checkFailed, says: "gives no turn", cause: inRuntime(`cd goals/*; echo '{"a' >> rollout-event-log.jsonl`)},
	{store: "sqlite", name: "torn run history", hidden: true, inFiles: true, answer: "no", exit: 6, code: checkFailed,
		says: "Delete line 1", cause: inRuntime(tearsRuns)},
	{store: "sqlite", name: "damaged configuration of the machine", hidden: true, answer: "no", exit: 6, code: checkFailed, says: "gives no turn",
		cause: inRuntime("mkdir -p machine; echo '{' > machine/configuration.json")},
	{store: "sqlite", name: "changed receipt", unlisted: true, inFiles: true, answer: "no", exit: 6,
		code: "provider_protocol_violation", says: "its store is damaged", cause: func(s *movedGoal) {
			s.addTodo().OK(s.t)
			s.addTodo().OK(s.t)
			inSQLite(`UPDATE commits SET receipts = '[{"changed":true}]'
				WHERE cursor = (SELECT max(cursor) - 1 FROM commits)`)(s)
		}},
	{store: "sqlite", name: "conflict copy", answer: "yes", exit: 6, code: "commits_missing", says: "store has lost commits", cause: (*movedGoal).syncOlderDatabase},
	{store: "sqlite", name: "invalid NODE_OPTIONS", unlisted: true, answer: "no", code: "node_cannot_open_sqlite", says: "correct or unset NODE_OPTIONS", cause: func(s *movedGoal) {
		s.ownRuntime()
		s.env = append(s.env, "NODE_OPTIONS=--no-such-option")
	}},

	{store: "file", name: "tracked registry", hidden: true, answer: "no", exit: 6, code: checkFailed, cause: (*movedGoal).trackRegistry},
	{store: "file", name: "Node.js 20", answer: "no", exit: 6, code: checkFailed, listed: notUsable,
		says:  "the one that it finds is 20.19.0",
		cause: node(`[ "$1" = --version ] && echo v20.19.0 || echo v20.19.0 none "$0"`)},
	{store: "file", name: "broken Node.js", answer: "no", exit: 6, code: checkFailed, listed: notUsable, cause: node("exit 1")},
	{store: "file", name: "healthy", cause: nothing, answer: "yes"},
	{store: "file", name: "read-only directory", answer: "no", exit: 6, code: "no_permission", cause: func(s *movedGoal) { s.readOnly(filepath.Dir(s.journal())) }},
	{store: "file", name: "full disk", answer: "no", exit: 6, code: "no_space", cause: func(s *movedGoal) { s.leaveFree(0) }},
	{store: "file", name: "changed row", answer: "no", exit: 6, code: "store_damaged", cause: func(s *movedGoal) { s.rewrite(s.journal(), "Task 0", "Task 9") }},
	{store: "file", name: "deleted journal", answer: "no", exit: 6, code: "selected_store_missing", cause: func(s *movedGoal) { s.removeAll(s.journal()) }},

	{store: "legacy", name: "healthy", cause: nothing, answer: "yes"},
	{store: "legacy", name: "upgraded LoopX", short: true, answer: "no", code: "legacy_read_only_in_loopx_2_1", cause: func(s *movedGoal) { s.install(newest) }},
	{store: "legacy", name: "broken Node.js", answer: "no", exit: 6, code: checkFailed, listed: notUsable, cause: node("exit 1")},
	{store: "legacy", name: "row typed twice", answer: "yes", cause: func(s *movedGoal) {
		s.rewrite(s.stateFile(), "## Agent Todo\n", "## Agent Todo\n\n- [ ] call the bank\n- [ ] call the bank\n")
	}},
	{store: "legacy", name: "tracked registry", hidden: true, answer: "no", exit: 6, code: checkFailed, says: "git tracks its registry", cause: (*movedGoal).trackRegistry},
	{store: "legacy", name: "another project deleted", answer: "yes", cause: otherProject(`rm -r "$PWD"`)},
	{store: "legacy", name: "torn run history", hidden: true, inFiles: true, answer: "no", exit: 6, code: checkFailed,
		cause: inRuntime(tearsRuns)},
	{store: "legacy", name: "held lock", answer: "no", exit: 6, code: "lock_stuck", says: "keeps the state file locked", cause: func(s *movedGoal) { whileLocked(s.t, s.stateFile()+".lock") }},
	{store: "legacy", name: "read-only lock", answer: "no", exit: 6, code: "no_permission", cause: func(s *movedGoal) { s.readOnly(s.stateFile() + ".lock") }},
	{store: "legacy", name: "read-only project", answer: "no", exit: 6, code: "no_permission", cause: func(s *movedGoal) { s.readOnly(filepath.Dir(s.stateFile())) }},
	{store: "legacy", name: "mounted state file", answer: "no", exit: 6, code: "state_file_mounted", cause: func(s *movedGoal) { s.mount(s.stateFile(), 0) }},
	{store: "legacy", name: "removed state file", answer: "no", exit: 6, code: "state_file_missing", cause: func(s *movedGoal) { s.removeAll(s.stateFile()) }},

	{store: "postgresql", name: "healthy", cause: nothing, answer: "yes"},
	{store: "postgresql", name: "tracked registry", hidden: true, answer: "no", exit: 6, code: checkFailed, cause: (*movedGoal).trackRegistry},
	{store: "postgresql", name: "stopped server", answer: "no", exit: 7, code: "selected_store_unreadable", cause: func(s *movedGoal) { s.server.Stop() }},
	{store: "postgresql", name: "read-only database", answer: "no", exit: 6, code: refusesWrites, cause: sql("ALTER DATABASE postgres SET default_transaction_read_only = on")},
	{store: "postgresql", name: "read-only agents", short: true, answer: "no", exit: 6, code: refusesWrites, cause: sql("ALTER ROLE AGENTS SET default_transaction_read_only = on")},
	{store: "postgresql", name: "read-only operator", answer: "yes", cause: sql("ALTER ROLE OPERATOR SET default_transaction_read_only = on")},
	{store: "postgresql", name: "revoked INSERT", answer: "no", exit: 6, code: refusesWrites, cause: sql("REVOKE INSERT ON loopx_control_plane.authority_receipts FROM AGENTS")},
	{store: "postgresql", name: "revoked everything", answer: "no", exit: 6, code: refusesWrites, cause: sql("REVOKE ALL ON ALL TABLES IN SCHEMA loopx_control_plane FROM AGENTS")},
	{store: "postgresql", name: "no login", answer: "no", exit: 6, code: refusesWrites, cause: sql("ALTER ROLE AGENTS NOLOGIN")},
	{store: "postgresql", name: "locked table", answer: "no", exit: 6, code: refusesWrites, cause: holding("LOCK loopx_control_plane.authority_commits IN SHARE MODE")},
	{store: "postgresql", name: "locked head", answer: "no", exit: 6, code: refusesWrites, cause: holding("SELECT FROM loopx_control_plane.authority_heads FOR UPDATE")},
	{store: "postgresql", name: "expired role", answer: "no", exit: 6, code: refusesWrites, says: "password has expired", cause: sql("ALTER ROLE AGENTS VALID UNTIL '2020-01-01'")},
	{store: "postgresql", name: "role that will expire", answer: "yes", cause: sql("ALTER ROLE AGENTS VALID UNTIL '2999-01-01'")},
	{store: "postgresql", name: "refusing trigger", answer: "no", exit: 6, code: refusesWrites, says: `the trigger "added"`, cause: sql(triggerThat("RAISE EXCEPTION 'closed'"))},
	{store: "postgresql", name: "notifying trigger", answer: "yes", cause: sql(triggerThat("PERFORM pg_notify('commits', NEW.operation_id)"))},
	{store: "postgresql", name: "refusing constraint", answer: "no", exit: 6, code: refusesWrites, says: "authority_receipts_check",
		cause: sql("ALTER TABLE loopx_control_plane.authority_receipts ADD CHECK (false) NOT VALID")},
	{store: "postgresql", name: "harmless constraint", answer: "yes", cause: sql("ALTER TABLE loopx_control_plane.authority_commits ADD CHECK (operation_id <> '')")},
	{store: "postgresql", name: "operator's password changed", answer: "unknown", writes: true, exit: 7, code: "selected_store_unreadable", says: "password is missing or wrong", cause: sql("ALTER ROLE OPERATOR PASSWORD 'another'")},
}

const (
	refusesWrites = "provider_write_unavailable"
	checkFailed   = "loopx_check_failed"
	notUsable     = "loopx_not_usable"
	tearsRuns     = `cd goals/*; mkdir -p runs; printf '{"a' >> runs/index.jsonl`
	auditTrigger  = "CREATE TABLE audit (id UNIQUE); CREATE TRIGGER log AFTER INSERT ON commits BEGIN INSERT INTO audit VALUES (new.operation_id); END"
)

func triggerThat(statement string) string {
	return "CREATE FUNCTION public.added() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN " + statement + "; RETURN NEW; END $$; " +
		"CREATE TRIGGER added BEFORE INSERT ON loopx_control_plane.authority_commits FOR EACH ROW EXECUTE FUNCTION public.added()"
}

// Every reporter is asked about every condition. The judge is LoopX, asking for a turn and adding a Todo as an agent would.
func TestVerdict(t *testing.T) {
	t.Parallel()
	for _, c := range conditions {
		if !c.short && !fixture.Long() {
			continue
		}
		t.Run(c.store+"/"+c.name, func(t *testing.T) {
			t.Parallel()
			s := newMovedGoal(t, c)
			c.cause(s)
			before, logs := s.besideStores(), s.logs()
			for _, r := range reporters {
				if c.inFiles && (r.name == "status --all" || r.name == "goals") {
					r.ask(s).want(t, r.name+" before any status", c, r.exit(c))
				}
			}
			screen := s.screen("--goal-id", goalID, "status")
			if screen.want(t, "the screen of status", c, c.exit); !strings.Contains(strings.Join(strings.Fields(screen.text), " "), c.says) {
				t.Errorf("status does not say %q:\n%s", c.says, screen.text)
			}
			if c.hidden {
				afterCheck(s).want(t, "status --check-loopx", c, c.exit)
			}
			for _, r := range reporters {
				if c.unlisted && r.name != "status" {
					continue
				}
				seen := c
				if c.listed != "" && r.name != "status" {
					seen.code, seen.exit = c.listed, 0
				}
				r.ask(s).want(t, r.name, seen, r.exit(seen))
			}
			if text := s.screen("--goal-id", goalID, "rollback").text; strings.Contains(text, " store of goal ") {
				t.Errorf("rollback shows a store's error as it is logged:\n%s", text)
			}
			if after := s.besideStores(); after != before {
				t.Errorf("the reporters changed the stores' directory:\n%s\nwas\n%s", after, before)
			}
			if after := s.logs(); after != logs {
				t.Errorf("the reporters changed LoopX's logs or quota:\n%s\nwas\n%s", after, logs)
			}
			if !c.hidden && fixture.Long() {
				exit := c.exit
				if c.answer == "no" {
					exit = max(exit, 6)
				}
				afterCheck(s).want(t, "status --check-loopx", c, exit)
			}
			if wrote, said := s.agentWorks(); wrote != (c.answer == "yes" || c.writes) {
				t.Errorf("the answer is %s, and LoopX said: %s", c.answer, said)
			}
		})
	}
}

// Agents write all the while. Each of their commands succeeds, and the store gains their commits and no other.
func TestStatusDisturbsNoAgent(t *testing.T) {
	t.Parallel()
	d := newInstalledGoal(t, newest)
	cursor := func() int {
		n, err := strconv.Atoi(d.ask("todo", "list").OK(t).Str("authority_read", "cursor"))
		clitest.Must(t, err)
		return n
	}
	before, rounds := cursor(), fixture.Scale(2, 20)
	for range rounds {
		status := testHost(t).Start(program(t, built), "--registry", d.registry(), "--goal-id", goalID, "--output=json", "status")
		d.addTodo().OK(t)
		wantLoopXReport(t, status.WaitJSON().OK(t), "compatible", "dry run")
	}
	if after := cursor(); after != before+rounds {
		t.Errorf("cursor %d after %d writes, and %d before", after, rounds, before)
	}
}

// LoopX writes to files with a repeated id, but neither lists them nor plans with them, and they cannot be migrated.
func TestPastedRowIsAHoldAndNoFailedCheck_Slow(t *testing.T) {
	t.Parallel()
	s := &movedGoal{installedGoal: newInstalledGoal(t, "1.2.0"), search: os.Getenv("PATH")}
	s.pasteRow()
	if a := s.migrate("status"); a.Exit != 6 || !strings.Contains(a.Str("sentence"), "gives no turn") {
		t.Errorf("want exit status 6 and no turn\n%s", a)
	}
	if a := s.migrate("status", "--check-loopx").OK(t); a.Str("facts", "health", "agents_can_work") != "no" || !strings.HasSuffix(a.Str("next", "shell"), " inspect") {
		t.Errorf("want the recorded answer and the advice to inspect\n%s", a)
	}
	if a := s.migrate("--no-loopx-check", "status").OK(t); a.At("facts", "loopx", "checked_at") != nil {
		t.Error("it was recorded:", a.Text)
	}
	if a := s.migrate("inspect"); a.Exit != 3 || !strings.Contains(a.Text, "todo_id_twice") {
		t.Errorf("want the hold todo_id_twice\n%s", a)
	}
	s.addTodo().OK(t)
}

// Outside exec, status gives LoopX a gateway of its own.
func TestStatusAsksLoopXUnderExec_Slow(t *testing.T) {
	t.Parallel()
	s := newMovedGoal(t, condition{store: "postgresql"})
	wantLoopXReport(t, s.migrate("status").OK(t), "compatible", "has just passed a dry run")
	wantLoopXReport(t, testHost(t).With(s.environment()...).RunJSON(slices.Concat(s.host.agent, s.argv("--goal-id", goalID, "status"))...).OK(t), "compatible", "has just passed a dry run")
}

// The lock of the state file records its last holder, which is the evidence for loopx_0_5_1_seen and for a writer that died.
func TestStatusKeepsTheEvidenceInMarkdown_Slow(t *testing.T) {
	t.Parallel()
	s := &movedGoal{installedGoal: newInstalledGoal(t, "1.2.0"), search: os.Getenv("PATH")}
	wantLoopXReport(t, s.migrate("status").OK(t), "compatible", "has just passed a dry run")
	for _, key := range []string{`"host"`, `"released_at"`} {
		undo := replaceIn(t, s.stateFile()+".lock", key, `"other"`)
		before := fixture.TreeHash(t, s.root)
		wantLoopXReport(t, s.migrate("status").OK(t), "compatible", "has just listed")
		fixture.Unchanged(t, s.root, before)
		undo()
	}
}

// Ctrl-C and --timeout during the check leave a finished move, and say so.
func TestInterruptedCheck(t *testing.T) {
	t.Parallel()
	s := newMovedGoal(t, condition{store: "sqlite"})
	begun := filepath.Join(t.TempDir(), "begun")
	s.wrap(`case " $* " in *" todo "*) : > ` + begun + `; sleep 120;; esac; exec "$real" "$@"`)
	interrupt := func(words ...string) clitest.Result {
		s.removeAll(begun)
		p := testHost(t).With(s.environment()...).Start(s.argv(words...)...)
		clitest.Await(t, "the check begins", func() bool { _, err := os.Stat(begun); return err == nil })
		p.Signal(os.Interrupt)
		return p.WaitJSON()
	}
	a := interrupt("--goal-id", goalID, "cutover", "--to=file:", "--max-stall=2m", "--yes")
	if a.Exit != 130 || a.Str("sentence") != "migrated "+goalID+" to the journal; the LoopX check was interrupted" || !strings.HasSuffix(a.Str("next", "shell"), "status --check-loopx") {
		t.Errorf("want exit status 130, a finished move and the advice to check it\n%s", a)
	}
	if remedy := a.Str("remedy"); !strings.Contains(remedy, "do not repeat") {
		t.Errorf("the remedy is %q, but a repeated cutover would be refused", remedy)
	}
	a = interrupt("rollback", "--all", "--yes")
	if a.Exit != 130 || a.At("facts", "counts", "done") != 1.0 || !strings.HasPrefix(a.Str("sentence"), "rolled "+goalID+" back to SQLite") {
		t.Errorf("want exit status 130 and a finished rollback\n%s", a)
	}
	if fixture.Long() {
		a = s.migrate("--timeout=20s", "cutover", "--to=file:", "--max-stall=2m", "--yes")
		if a.Exit != 6 || a.Reason() != "timeout" || !strings.HasPrefix(a.Str("sentence"), "migrated ") {
			t.Errorf("want a timeout after a finished move\n%s", a)
		}
	}
	// This LoopX still hangs, so only the record is asked.
	if a = s.migrate("status", "--no-loopx-check").OK(t); a.Str("facts", "health", "agents_can_work") != "yes" {
		t.Error("an interrupted check counts as a failed one:", a.Text)
	}
}
