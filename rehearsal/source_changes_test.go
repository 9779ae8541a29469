package rehearsal_test

import (
	"database/sql"
	"errors"
	"fmt"
	"slices"
	"testing"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/cutover"
	"github.com/loopx-project/loopx-migrate/evidence"
	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/internal/fixture"
	"github.com/loopx-project/loopx-migrate/rehearsal"
	"github.com/loopx-project/loopx-migrate/side"
)

// Agents may go on working. Whatever else changes the source makes the rehearsal fail.
func TestASourceThatChanges_Slow(t *testing.T) {
	for name, c := range map[string]struct {
		operation string // that is committed meanwhile, empty for none
		written   string // a file below the runtime root
		commits   uint64
	}{
		"an agent at work":            {"agents-1", "goals/" + goal + "/note", 1},
		"a file alone":                {"", "goals/" + goal + "/note", 0},
		"a commit of the rehearsal":   {"rehearsal-000001", "", 0},
		"a commit, and another fence": {"agents-1", "authority-transition/local-provider/note", 0},
		"a commit, and another store": {"agents-1", "authority/sqlite-v0/authority-" + fixture.SHA256([]byte(goal)) + ".sqlite", 0},
	} {
		t.Run(name, func(t *testing.T) {
			s := newTestSetup(t, authority.KindSQLite)
			changed := false
			s.config.Watch = func(p side.Progress) {
				if p.Act != "work" || changed {
					return
				}
				changed = true
				if c.operation != "" {
					s.commit(c.operation)
				}
				if c.written != "" {
					s.write(c.written)
				}
			}
			report, _, err := rehearsal.Run(t.Context(), s.config)
			if err != nil {
				t.Fatal(err)
			}
			failed := report.Result == evidence.Failed && slices.Contains(report.Reasons, "the source changed while it was rehearsed")
			if report.Source.Meanwhile != c.commits || report.Source.LeftAlone() != (c.commits > 0) || failed != (c.commits == 0) {
				t.Errorf("%+v, %s %q", report.Source, report.Result, report.Reasons)
			}
		})
	}
}

// The last connection that closes a database writes its log into it. That changes files, and nothing that they say.
func TestADatabaseThatIsClosed_Slow(t *testing.T) {
	for name, c := range map[string]struct {
		edit    string // of a row that was copied, empty for none
		commits int
	}{
		"by an agent that only read":                    {"", 0},
		"after a row was edited, by one that committed": {"UPDATE commits SET receipts = '[{}]' WHERE cursor = 2", 1},
	} {
		t.Run(name, func(t *testing.T) {
			s := newTestSetup(t, authority.KindFile)
			s.onSQLite()
			agent, err := sql.Open("sqlite", s.config.Place.Database())
			if err != nil {
				t.Fatal(err)
			}
			agent.SetMaxOpenConns(1)
			var n int
			if err := agent.QueryRow("SELECT COUNT(*) FROM commits").Scan(&n); err != nil {
				t.Fatal(err)
			}
			s.commit("before")
			closed := false
			s.config.Watch = func(p side.Progress) {
				if p.Act != "work" || closed {
					return
				}
				closed = true
				for i := range c.commits {
					s.commit(fmt.Sprint("agents-", i))
				}
				if err := s.statusLooks(); err != nil {
					t.Error(err)
				}
				if _, err := agent.Exec(c.edit); err != nil && c.edit != "" {
					t.Error(err)
				}
				if err := agent.Close(); err != nil {
					t.Error(err)
				}
			}
			report, _, err := rehearsal.Run(t.Context(), s.config)
			if err != nil {
				t.Fatal(err)
			}
			if got := report.Source; got.TreeBefore == got.TreeAfter || got.LeftAlone() != (c.edit == "") || got.LeftAlone() && got.Meanwhile != uint64(c.commits) {
				t.Errorf("%+v, %s %q", got, report.Result, report.Reasons)
			}
		})
	}
}

// flow is of the source itself.
func (s *testSetup) flow() *cutover.Flow {
	s.Helper()
	flow, err := s.config.Flow(s.config.Place, fence.Registration{})
	if err != nil {
		s.Fatal(err)
	}
	return flow
}

// statusLooks is `status`, which keeps the newest commit that it saw.
func (s *testSetup) statusLooks() error {
	seen, err := s.flow().Status(s.Context())
	return errors.Join(err, side.Remember(s.Context(), s.flow().Goal(), seen.Position.Newest()))
}

// onSQLite moves the source to a database.
func (s *testSetup) onSQLite() {
	s.Helper()
	flow := s.flow()
	preview, err := flow.Run(s.Context(), cutover.Request{Command: cutover.CommandCutover, OperationID: "moves", To: cutover.Target{Kind: authority.KindSQLite}})
	if err != nil {
		s.Fatal(err)
	}
	if _, err := flow.Run(s.Context(), preview.Next[0].Do); err != nil {
		s.Fatal(err)
	}
	s.source = authority.KindSQLite
}
