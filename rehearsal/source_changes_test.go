package rehearsal_test

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/cutover"
	"github.com/loopx-project/loopx-migrate/evidence"
	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/internal/fixture"
	"github.com/loopx-project/loopx-migrate/rehearsal"
	"github.com/loopx-project/loopx-migrate/side"
)

// rehearseWhile runs a rehearsal, and calls change once while the workload runs.
func (s *testSetup) rehearseWhile(change func()) *evidence.Rehearsal {
	s.Helper()
	once := sync.OnceFunc(change)
	s.config.Watch = func(p side.Progress) {
		if p.Act == "work" {
			once()
		}
	}
	report, _, err := rehearsal.Run(s.Context(), s.config)
	if err != nil {
		s.Fatal(err)
	}
	return report
}

// Agents may go on working. Any other change to what decides the move fails the rehearsal, and is named.
func TestASourceThatChanges_Slow(t *testing.T) {
	place := newTestSetup(t).config.Place
	for name, c := range map[string]struct {
		operation string // that is committed meanwhile, empty for none
		written   string // a file below the runtime root
		commits   uint64
		named     string // the file that fails the rehearsal
	}{
		"an agent at work":            {"agents-1", "goals/" + goal + "/note", 1, ""},
		"an agent that only polls":    {"", "goals/" + goal + "/rollout-event-log.jsonl", 0, ""},
		"a lock among the leases":     {"", place.Rel(place.LeaseDir()) + "/.task-leases.lock", 0, ""},
		"a record of the service":     {"", place.Rel(place.Migration()) + "/service/offered.json", 0, ""},
		"LoopX moves another Goal":    {"agents-1", "authority-transition/local-provider/note", 1, ""},
		"a commit of the rehearsal":   {"rehearsal-000001", "", 0, place.Journal()},
		"a damaged store":             {"", place.Rel(place.Journal()), 0, place.Journal()},
		"another selector":            {"", place.Rel(place.Selector()), 0, place.Selector()},
		"a commit, and another fence": {"agents-1", place.Rel(place.WriterFence()), 0, place.WriterFence()},
		"a commit, and another store": {"agents-1", place.Rel(place.Database()), 0, place.Database()},
	} {
		t.Run(name, func(t *testing.T) {
			s := newTestSetup(t, authority.KindSQLite)
			report := s.rehearseWhile(func() {
				if c.operation != "" {
					s.commit(c.operation)
				}
				if c.written != "" {
					s.write(c.written)
				}
			})
			failed := report.Result == evidence.Failed && slices.Contains(report.Reasons, "the source changed while it was rehearsed")
			if report.Source.Meanwhile != c.commits || report.Source.LeftAlone() == failed || failed != (c.named != "") {
				t.Errorf("%+v, %s %q", report.Source, report.Result, report.Reasons)
			}
			if failed && !notChecked(report, "arm source from recheck on", place.Rel(c.named)) {
				t.Errorf("the file is not named: %+v", report.NotChecked)
			}
		})
	}
}

func TestAMigrationThatBeginsMeanwhileIsNamed_Slow(t *testing.T) {
	s := newTestSetup(t, authority.KindSQLite)
	report := s.rehearseWhile(func() {
		preview, err := s.flow().Run(t.Context(), cutover.Request{Command: cutover.CommandImport, OperationID: "begins", To: cutover.Target{Kind: authority.KindSQLite}})
		if err == nil {
			_, err = s.flow().Run(t.Context(), preview.Next[0].Do)
		}
		if err != nil {
			t.Error(err)
		}
	})
	if report.Result != evidence.Failed || !notChecked(report, "arm source from recheck on", "manifest.json") {
		t.Errorf("%s, %+v", report.Result, report.NotChecked)
	}
}

func TestMarkdownFilesThatChange_Slow(t *testing.T) {
	const lease = "todo_fce99541009e.json"
	for name, c := range map[string]struct{ old, changed, named string }{
		"prose":   {"\n## ", "\nA remark.\n\n## ", ""},
		"a Todo":  {"- [ ] ", "- [ ] Now ", "ACTIVE_GOAL_STATE.md"},
		"a lease": {`"active"`, `"released"`, lease},
	} {
		t.Run(name, func(t *testing.T) {
			s := newTestSetup(t, authority.KindSQLite)
			s.onFiles()
			path := s.config.Registration.StateFile
			if c.named == lease {
				path = filepath.Join(s.config.Place.LeaseDir(), lease)
			}
			report := s.rehearseWhile(func() {
				text, err := os.ReadFile(path)
				if err := errors.Join(err, os.WriteFile(path, []byte(strings.Replace(string(text), c.old, c.changed, 1)), 0o600)); err != nil {
					t.Error(err)
				}
			})
			if report.Result != evidence.Incomplete || report.Source.TreeBefore == report.Source.TreeAfter { // there is no witness
				t.Fatalf("%s %q, %+v", report.Result, report.Reasons, report.Source)
			}
			said, named := strings.Contains(report.Reasons[0], "Markdown files changed"), notChecked(report, "arm source from recheck on", c.named)
			if want := c.named != ""; said != want || named != want {
				t.Errorf("%q, %+v", report.Reasons, report.NotChecked)
			}
		})
	}
}

func TestLogsThatNeverRestDoNotPreventTheCopy_Slow(t *testing.T) {
	s := newTestSetup(t, authority.KindSQLite)
	ctx, stop := context.WithCancel(t.Context())
	var agent sync.WaitGroup
	defer agent.Wait()
	defer stop()
	agent.Go(func() {
		log := filepath.Join(s.root, "goals", goal, "rollout-event-log.jsonl")
		for n := 0; ctx.Err() == nil; n++ {
			if err := errors.Join(os.WriteFile(log+".tmp", fmt.Append(nil, n), 0o600), os.Rename(log+".tmp", log)); err != nil {
				t.Error(err)
				return
			}
		}
	})
	if report := s.rehearseWhile(stop); !report.Source.LeftAlone() {
		t.Errorf("%+v", report.NotChecked)
	}
}

// The last connection that closes a database writes its log into it. That changes files, and nothing that they say.
func TestADatabaseThatIsClosed_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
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
