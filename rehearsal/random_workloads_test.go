package rehearsal_test

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/evidence"
	"github.com/loopx-project/loopx-migrate/internal/evidence/findings"
	"github.com/loopx-project/loopx-migrate/internal/evidence/independent"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture/workloadtest"
	"github.com/loopx-project/loopx-migrate/rehearsal"
)

// Each seed runs on a Goal in Markdown and on one in a journal. A long run has 200 seeds.
func TestRandomWorkloadsPass(t *testing.T) {
	t.Parallel()
	seeds := fixture.Scale(4, 200)
	for seed := 1; seed <= seeds; seed++ {
		t.Run(fmt.Sprint("markdown_", seed), func(t *testing.T) {
			s := newTestSetup(t, authority.KindFile, authority.KindSQLite)
			s.onMarkdownInMode([]string{"hard_lease", "soft_claim", "legacy"}[seed%3])
			s.requireWorkloadPasses(workloadtest.Generate(seed, []string{"todo_rope", "todo_tide", "todo_hook"}).String())
		})
		t.Run(fmt.Sprint("journal_", seed), func(t *testing.T) {
			s := newTestSetup(t, authority.KindSQLite)
			s.requireWorkloadPasses(workloadtest.Generate(seed, nil).String())
		})
	}
}

// onMarkdownInMode replaces the source with Markdown files whose Todos differ in what they leave unwritten.
func (s *testSetup) onMarkdownInMode(mode string) {
	s.Helper()
	s.onFiles("empty")
	state := "---\nhandoff_mode: " + mode + `
---
# Harbour

## Agent Todo

- [ ] [P3] Splice the rope
  <!-- loopx:todo todo_id=todo_rope status=open task_class=advancement_task -->
- [ ] Watch the tide
  <!-- loopx:todo todo_id=todo_tide status=open -->
* [ ] [P1-urgent]  Grease
  the hook
  <!-- loopx:todo todo_id=todo_hook status=open note=squeaks -->
`
	s.writeStateFile(state)
}

func (s *testSetup) requireWorkloadPasses(workload string) {
	s.Helper()
	var err error
	s.config.Workload, err = rehearsal.FromFile(writeTempFile(s.T, workload))
	require.NoError(s, err, "workload:\n%s", workload)
	s.config.Witness = independent.Readers{Stores: s.config.Stores}

	report, err := s.run(s.Context())

	require.NoError(s, err, "workload:\n%s", workload)
	if report.Result != evidence.Passed {
		s.Fatalf("%s: %q\ndifferences: %v\nphases: %v\nworkload:\n%s",
			report.Result, report.Reasons, findings.Causes(report), failedPhases(report), workload)
	}
}

func failedPhases(report *evidence.Rehearsal) (errors []string) {
	for _, p := range report.Phases {
		if p.Failed {
			errors = append(errors, p.Arm+" "+p.Name+": "+p.Error)
		}
	}
	return errors
}
