//go:build interop

package interop

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/loopx-project/loopx-migrate/internal/fixture"
)

// condition is something that has happened to a Goal, and what every reporter has to say then.
type condition struct {
	store, name string
	cause       func(*scene)
	answer      string // yes, no or unknown
	exit        int    // of status
	code        string // of the answer, or else of a warning
	short       bool   // also runs without LOOPX_MIGRATE_LONG
	// hidden is a condition that only running LoopX shows.
	hidden bool
	// writes is whether LoopX's write succeeds, where the answer is unknown.
	writes bool
}

func nothing(*scene) {}

const failsOnTodos = `case " $* " in *" todo "*) echo '{"ok":false,"error":"broken"}'; exit 1;; esac; exec "$real" "$@"`

var conditions = []condition{
	{store: "sqlite", name: "healthy", cause: nothing, answer: "yes"},
	{store: "sqlite", name: "frozen", answer: "no", exit: 6, code: "migration_frozen", cause: func(s *scene) { s.change("freeze", "--to=file:") }},
	{store: "sqlite", name: "read-only database", short: true, answer: "no", exit: 6, code: "no_permission", cause: func(s *scene) { s.readOnly(s.database()) }},
	{store: "sqlite", name: "read-only directory", answer: "no", exit: 6, code: "no_permission", cause: func(s *scene) { s.readOnly(filepath.Dir(s.database())) }},
	{store: "sqlite", name: "read-only locks", answer: "no", exit: 6, code: "no_permission", cause: func(s *scene) { s.readOnly(filepath.Dir(s.maintenance())) }},
	{store: "sqlite", name: "full disk", answer: "no", exit: 6, code: "no_space", cause: func(s *scene) { s.leaveFree(0) }},
	{store: "sqlite", name: "no inodes", answer: "no", exit: 6, code: "no_space", cause: (*scene).useUpInodes},
	{store: "sqlite", name: "nearly full disk", answer: "yes", code: "no_space", cause: func(s *scene) { s.leaveFree(1 << 20) }},
	{store: "sqlite", name: "deleted database", answer: "no", exit: 6, code: "selected_store_missing", cause: func(s *scene) { s.removeAll(s.database() + "*") }},
	{store: "sqlite", name: "overwritten database", answer: "no", exit: 6, code: "selected_store_unreadable", cause: func(s *scene) {
		s.removeAll(s.database() + "*")
		s.write(s.database(), "this is no database, however long one looks at it")
	}},
	{store: "sqlite", name: "damaged selector", answer: "no", exit: 6, code: "selector_unreadable", cause: func(s *scene) { s.write(s.selector(), "{") }},
	{store: "sqlite", name: "open transaction", answer: "no", exit: 6, code: "lock_stuck", cause: (*scene).beginInSQLite},

	{store: "sqlite", name: "typed Todo", answer: "yes", exit: 6, code: "work_outside_authority", cause: func(s *scene) {
		s.rewrite(s.stateFile(), "- [ ] ", "- [ ] [P1] Typed\n  <!-- loopx:todo todo_id=todo_aaaaaaaaaaaa role=agent status=open -->\n- [ ] ")
	}},
	{store: "sqlite", name: "merge conflict", short: true, answer: "yes", code: "state_file_conflict", cause: (*scene).conflict},
	{store: "sqlite", name: "emptied state file", answer: "yes", code: "section_missing", cause: func(s *scene) { s.write(s.stateFile(), "") }},
	{store: "sqlite", name: "removed state file", answer: "yes", code: "state_file_missing", cause: func(s *scene) { s.removeAll(s.stateFile()) }},
	{store: "sqlite", name: "mounted state file", answer: "yes", code: "state_file_mounted", cause: func(s *scene) { s.mount(s.stateFile(), 0) }},
	{store: "sqlite", name: "read-only project", answer: "yes", code: "no_permission", cause: func(s *scene) { s.readOnly(filepath.Dir(s.stateFile())) }},

	{store: "sqlite", name: "broken LoopX", short: true, hidden: true, answer: "no", exit: 6, code: "loopx_check_failed", cause: func(s *scene) { s.wrap(failsOnTodos) }},
	{store: "sqlite", name: "replaced broken LoopX", answer: "yes", cause: func(s *scene) {
		s.wrap(failsOnTodos)
		s.tool("status", "--check-loopx")
		s.install(newest)
	}},
	{store: "sqlite", name: "LoopX that works again", answer: "yes", cause: func(s *scene) {
		broken := filepath.Join(s.t.TempDir(), "broken")
		s.write(broken, "")
		s.wrap("[ -e " + broken + ` ] || exec "$real" "$@"; ` + failsOnTodos)
		s.tool("status", "--check-loopx")
		s.removeAll(broken)
		s.tool("status", "--check-loopx").done(s.t)
	}},
	{store: "sqlite", name: "old LoopX", answer: "no", code: "loopx_too_old", cause: func(s *scene) { s.install("1.2.0") }},
	{store: "sqlite", name: "broken Node.js", answer: "no", code: "node_cannot_open_sqlite", cause: func(s *scene) {
		dir := s.t.TempDir()
		must(s.t, os.WriteFile(filepath.Join(dir, "node"), []byte("#!/bin/sh\nexit 1\n"), 0o700))
		s.search = dir + ":" + s.search
		s.env = append(s.env, "TMPDIR="+publicDir(s.t)) // without the running background process
	}},
	{store: "sqlite", name: "no LoopX", answer: "unknown", code: "loopx_unreachable", cause: func(s *scene) { s.path, s.search = "/nowhere/loopx", "/usr/bin:/bin" }},
	{store: "sqlite", name: "unknown release", hidden: true, answer: "yes", cause: func(s *scene) { s.wrap(posesAs("9.0.0") + `exec "$real" "$@"`) }},

	{store: "file", name: "healthy", cause: nothing, answer: "yes"},
	{store: "file", name: "read-only directory", answer: "no", exit: 6, code: "no_permission", cause: func(s *scene) { s.readOnly(filepath.Dir(s.journal())) }},
	{store: "file", name: "full disk", answer: "no", exit: 6, code: "no_space", cause: func(s *scene) { s.leaveFree(0) }},
	{store: "file", name: "changed row", answer: "no", exit: 6, code: "store_damaged", cause: func(s *scene) { s.rewrite(s.journal(), "Task 0", "Task 9") }},
	{store: "file", name: "deleted journal", answer: "no", exit: 6, code: "selected_store_missing", cause: func(s *scene) { s.removeAll(s.journal()) }},

	{store: "legacy", name: "healthy", cause: nothing, answer: "yes"},
	{store: "legacy", name: "upgraded LoopX", short: true, answer: "no", code: "legacy_read_only_in_loopx_2_1", cause: func(s *scene) { s.install(newest) }},
	{store: "legacy", name: "read-only project", answer: "no", exit: 6, code: "no_permission", cause: func(s *scene) { s.readOnly(filepath.Dir(s.stateFile())) }},
	{store: "legacy", name: "mounted state file", answer: "no", exit: 6, code: "state_file_mounted", cause: func(s *scene) { s.mount(s.stateFile(), 0) }},
	{store: "legacy", name: "removed state file", answer: "no", exit: 6, code: "state_file_missing", cause: func(s *scene) { s.removeAll(s.stateFile()) }},

	{store: "postgresql", name: "healthy", cause: nothing, answer: "yes"},
	{store: "postgresql", name: "stopped server", answer: "no", exit: 7, code: "selected_store_unreadable", cause: func(s *scene) { s.server.Stop() }},
	{store: "postgresql", name: "read-only database", answer: "no", exit: 6, code: refusesWrites, cause: sql("ALTER DATABASE postgres SET default_transaction_read_only = on")},
	{store: "postgresql", name: "read-only agents", short: true, answer: "no", exit: 6, code: refusesWrites, cause: sql("ALTER ROLE AGENTS SET default_transaction_read_only = on")},
	{store: "postgresql", name: "read-only operator", answer: "yes", cause: sql("ALTER ROLE OPERATOR SET default_transaction_read_only = on")},
	{store: "postgresql", name: "revoked INSERT", answer: "no", exit: 6, code: refusesWrites, cause: sql("REVOKE INSERT ON loopx_control_plane.authority_receipts FROM AGENTS")},
	{store: "postgresql", name: "revoked everything", answer: "no", exit: 6, code: refusesWrites, cause: sql("REVOKE ALL ON ALL TABLES IN SCHEMA loopx_control_plane FROM AGENTS")},
	{store: "postgresql", name: "no login", answer: "no", exit: 6, code: refusesWrites, cause: sql("ALTER ROLE AGENTS NOLOGIN")},
	{store: "postgresql", name: "locked table", answer: "no", exit: 6, code: refusesWrites, cause: holding("LOCK loopx_control_plane.authority_commits IN SHARE MODE")},
	{store: "postgresql", name: "locked head", answer: "no", exit: 6, code: refusesWrites, cause: holding("SELECT FROM loopx_control_plane.authority_heads FOR UPDATE")},
	{store: "postgresql", name: "operator's password changed", answer: "unknown", writes: true, exit: 7, code: "selected_store_unreadable", cause: sql("ALTER ROLE OPERATOR PASSWORD 'another'")},
}

const refusesWrites = "provider_write_unavailable"

// Every reporter is asked about every condition. The judge is LoopX, adding a Todo as an agent would.
func TestVerdict(t *testing.T) {
	t.Parallel()
	for _, c := range conditions {
		if !c.short && !fixture.Long() {
			continue
		}
		t.Run(c.store+"/"+c.name, func(t *testing.T) {
			t.Parallel()
			s := newScene(t, c)
			c.cause(s)
			if c.hidden {
				afterCheck(s).want(t, "status --check-loopx", c, c.exit)
			}
			before := s.besideStores()
			for _, r := range reporters {
				r.ask(s).want(t, r.name, c, r.exit(c))
			}
			if after := s.besideStores(); after != before {
				t.Errorf("the reporters changed the stores' directory:\n%s\nwas\n%s", after, before)
			}
			if !c.hidden && fixture.Long() {
				exit := c.exit
				if c.answer == "no" {
					exit = max(exit, 6)
				}
				afterCheck(s).want(t, "status --check-loopx", c, exit)
			}
			if wrote, said := s.agentWrites(); wrote != (c.answer == "yes" || c.writes) {
				t.Errorf("the answer is %s, and LoopX said: %s", c.answer, said)
			}
		})
	}
}

// Ctrl-C and --timeout during the check leave a finished move, and say so.
func TestInterruptedCheck(t *testing.T) {
	t.Parallel()
	s := newScene(t, condition{store: "sqlite"})
	begun := filepath.Join(t.TempDir(), "begun")
	s.wrap(`case " $* " in *" todo "*) : > ` + begun + `; sleep 120;; esac; exec "$real" "$@"`)
	interrupt := func(words ...string) answer {
		s.removeAll(begun)
		p := start(t, s.environment(), s.line(words...)...)
		awaitThat(t, "the check begins", func() bool { _, err := os.Stat(begun); return err == nil })
		must(t, p.cmd.Process.Signal(os.Interrupt))
		return p.wait(t)
	}
	a := interrupt("--goal-id", goalID, "cutover", "--to=file:", "--max-stall=2m", "--yes")
	if a.exit != 130 || a.is("sentence") != "migrated "+goalID+" to the journal; the LoopX check was interrupted" || !strings.HasSuffix(a.is("next", "shell"), "status --check-loopx") {
		t.Error(a.text)
	}
	a = interrupt("rollback", "--all", "--yes")
	if a.exit != 130 || a.at("facts", "counts", "done") != 1.0 || !strings.HasPrefix(a.is("sentence"), "rolled "+goalID+" back to SQLite") {
		t.Error(a.text)
	}
	if fixture.Long() {
		a = s.tool("--timeout=20s", "cutover", "--to=file:", "--max-stall=2m", "--yes")
		if a.exit != 6 || a.reason() != "timeout" || !strings.HasPrefix(a.is("sentence"), "migrated ") {
			t.Error(a.text)
		}
	}
	if a = s.tool("status").done(t); a.is("facts", "health", "agents_can_work") != "yes" {
		t.Error("an interrupted check counts as a failed one:", a.text)
	}
}
