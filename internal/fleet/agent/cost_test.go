package agent

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/loopx-project/loopx-migrate/internal/fleet"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
)

func spent(t *testing.T, script string) {
	t.Helper()
	if left, err := os.ReadFile(script); err != nil || len(left) > 0 {
		t.Errorf("the script has left %q, %v", left, err)
	}
}

func TestWhenAGateStartsLoopX(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	for name, c := range map[string]struct {
		skip   bool
		listed string // the release at the last check
		script string
		want   fleet.Health
	}{
		"last wave or sample": {false, "2.1.1", "status+loopx 0 checked, manifest 0 done", fleet.Health{LoopX: "2.1.1"}},
		"earlier wave":        {true, "2.1.1", "status-loopx 0 fits, manifest 0 done", fleet.Health{LoopX: "2.1.1"}},
		"damaged history":     {true, "2.1.1", "status-loopx 0 fits, manifest 4 damaged", fleet.Health{LoopX: "2.1.1", Failed: true, Code: "damaged"}},
		"never listed":        {true, "", "status-loopx 0 fits, status+loopx 0 checked, manifest 0 done", fleet.Health{LoopX: "2.1.1"}},
		"LoopX was upgraded":  {true, "2.1.1", "status-loopx 0 upgraded, status+loopx 6 loopx_check_failed", fleet.Health{Failed: true, Code: "loopx_check_failed"}},
		"repaired":            {true, "2.1.1", "status-loopx 6 loopx_check_failed, status+loopx 0 checked, manifest 0 done", fleet.Health{LoopX: "2.1.1"}},
		"no verdict":          {true, "", "status-loopx 0 live, status+loopx 0 live, manifest 0 done", fleet.Health{}},
	} {
		t.Run(name, func(t *testing.T) {
			a, p, script := newFakeAgent(t, c.script)
			p.item.SkipLoopX, p.item.Health = c.skip, fleet.Health{Pending: true, LoopX: c.listed}
			a.processRequest(t.Context(), "r1", 1)
			if p.item.Health.Took = 0; p.item.Health != c.want {
				t.Errorf("%+v", p.item.Health)
			}
			spent(t, script)
		})
	}
}

func TestTheCheckOfACutoverIsNotRepeated(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	for _, after := range []string{
		"cutover! 0 checked, status-loopx 0 fits",
		"cutover! 0 done, status+loopx 0 checked",
		"cutover! 6 loopx_check_failed, status+loopx 0 checked",
	} {
		a, p, script := newFakeAgent(t, "cutover 0 preview, "+after+", report 0 done, manifest 0 done, rollback 0 preview")
		if a.processRequest(t.Context(), "r1", 1); p.item.Progress.State != fleet.Settled {
			t.Errorf("%s: %+v", after, p.item.Progress)
		}
		spent(t, script)
	}
}

func TestWritersStoppedIsPassedWhereItIsNeeded(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		surveyed, script string
		want             bool
	}{
		{"legacy", "cutover 0 preview", true},
		{"file", "cutover 0 preview", false},
		{"legacy", "cutover 2 flag_without_effect, cutover 0 preview", false},
		{"file", "cutover 3 writers, cutover 0 preview", true},
	} {
		a, p, script := newFakeAgent(t, c.script)
		g, _ := a.findGoal("harbour", "crane")
		a.inventory.finishSurvey(map[fleet.Key]fleet.Goal{g.key: {Authority: c.surveyed}}, "")
		p.plan.Limits.Stopped = true
		if _, line := a.preview(t.Context(), g, p.item, p.plan); line == nil || slices.Contains(line, "--writers-stopped") != c.want {
			t.Errorf("%s, %s: %v", c.surveyed, c.script, line)
		}
		spent(t, script)
	}
}

func TestOnlyAChangeGetsAProcessOfItsOwn_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	for name, refusal := range map[string]string{"this release": "", "an earlier release": `[ "$2" = __coprocess ] && exit 2`} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s, wrapper := newSite(t), filepath.Join(t.TempDir(), "loopx-migrate")
			script := fmt.Sprintf("#!/bin/bash\n%s\necho \"$*\" >>\"$0.log\"\nexec -a \"$0\" '%s' \"$@\"\n", refusal, s.settings.Program)
			// A child that another test forks while this process writes the file would keep it from being run.
			if err := exec.Command("sh", "-c", `printf %s "$1" >"$0" && chmod +x "$0"`, wrapper, script).Run(); err != nil {
				t.Fatal(err)
			}
			s.settings.Program = wrapper
			stop := s.agent()
			request := s.ask(fleet.Plan{Name: "spring", Target: "sqlite", Limits: fleet.Limits{Stall: time.Minute}})
			s.await(request, fleet.Ready)
			s.release(request)
			s.await(request, fleet.Settled)
			err := stop()
			log, _ := os.ReadFile(wrapper + ".log")
			alone := strings.Contains(string(log), "manifest verify")
			if err != nil || strings.Count(string(log), "--execute") != 1 || alone != (refusal != "") {
				t.Errorf("%v; started:\n%s", err, log)
			}
		})
	}
}
