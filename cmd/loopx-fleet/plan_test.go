package main

import (
	"bytes"
	"encoding/json"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/loopx-project/loopx-migrate/internal/fleet"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
	"github.com/loopx-project/loopx-migrate/internal/test/ledgertest"
)

// person types command lines.
type person struct {
	t       *testing.T
	url     string
	program string
}

// people are an operator and a second one, who have the program.
func people(t *testing.T, site *ledgertest.Site) (first, other person) {
	t.Helper()
	self, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	program := filepath.Join(t.TempDir(), "loopx-fleet")
	if err := os.Symlink(self, program); err != nil {
		t.Fatal(err)
	}
	return person{t, site.URL(ledgertest.Operator), program}, person{t, site.URL(ledgertest.Second), program}
}

func (p person) command(name string, args ...string) *exec.Cmd {
	c := exec.CommandContext(p.t.Context(), name, args...)
	c.Env = append(os.Environ(), "LOOPX_FLEET_DATABASE="+p.url)
	return c
}

// types runs a line, and returns all that it printed. The exit status has to be this one.
func (p person) types(exit int, args ...string) string {
	p.t.Helper()
	out, err := p.command(p.program, args...).CombinedOutput()
	var failed *exec.ExitError
	if err != nil && !errors.As(err, &failed) || exit != 0 && failed == nil || failed != nil && failed.ExitCode() != exit {
		p.t.Fatalf("%q: %v, want exit %d\n%s", args, err, exit, out)
	}
	return string(out)
}

// pastes runs the last line that was printed.
func (p person) pastes(out string) string {
	p.t.Helper()
	lines := strings.Split(strings.TrimSpace(out), "\n")
	again, err := p.command("sh", "-c", lines[len(lines)-1]).CombinedOutput()
	if err != nil {
		p.t.Fatalf("%s: %v\n%s", lines[len(lines)-1], err, again)
	}
	return string(again)
}

func TestMistypedPlans_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	ada, _ := people(t, ledgertest.New(t, "north"))
	for line, want := range map[string]struct {
		exit int
		part string
	}{
		"plan":                                       {2, "argument_missing"},
		"plan spring":                                {3, "loopx-fleet status\n"},
		"plan spring --soak 1h":                      {3, "plan_unknown"},
		"plan spring --host north":                   {2, "chosen when it is made"},
		"plan spring --to sqlite":                    {3, "no_goals"},
		"plan h --to sqlite":                         {3, "no_goals"},
		"retry help held":                            {3, "plan_unknown"},
		"plan spring --to mysql":                     {2, "must be one of sqlite, journal, postgresql"},
		"plan spring --to sqlite --again":            {2, "flag_without_effect"},
		"plan spring --to sqlite --hours 22-5":       {2, "22:00-05:30"},
		"plan spring --to sqlite --max-stall 0s":     {2, "flag_value"},
		"plan spring --to sqlite --state asleep":     {2, "state_unknown"},
		"plan spring --to sqlite --goal a/b":         {2, "write HOST/REGISTRY/GOAL"},
		"plan s --to file --goal a/b/c --host north": {2, "would have no effect"},
		"accept spring text_over_500":                {2, "acceptance_incomplete"},
		"start spring --execute":                     {2, "go together"},
		"skip spring crane --reason broken":          {2, "HOST/REGISTRY/GOAL"},
		"rollback spring 0":                          {2, "neither the number of a wave"},
		"rollback spring 1":                          {3, "plan_unknown"},
		"rollback spring 1 --execute":                {2, "run rollback without both"},
		"plan spring --to postgres:":                 {3, "no_goals"},
		"plan s --to journal --authority markdown":   {3, "no_goals"},
		"plan spring --to file --waves some":         {2, "waves_invalid"},
		"start spring --plan-digest x --execute":     {3, "plan_unknown"},
		"pause":                                      {2, "argument_missing"},
		"approve spring":                             {2, "approve needs --digest"},
		"pause spring":                               {3, "loopx-fleet status\n"},
	} {
		if out := ada.types(want.exit, strings.Fields(line)...); !strings.Contains(out, want.part) {
			t.Errorf("%s: want %q in\n%s", line, want.part, out)
		}
	}
}

// A plan from the first line to the last, with a server that runs and agents that are pretended.
func TestAWholePlan_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	site := ledgertest.New(t, "north", "south")
	ada, bob := people(t, site)
	agents := site.Agents(t, "north", "south")
	for _, host := range []string{"north", "south"} {
		agents.Report(t, host, fleet.Goal{Key: fleet.Key{Host: host, Registry: "harbour", Goal: "crane"}, Authority: "file", Live: true})
	}
	assert.Contains(t, ada.types(0, "goals", "--authority", "journal"), "crane")
	assert.NotContains(t, ada.types(0, "goals", "--authority", "markdown"), "crane")
	all := func(fleet.Item) bool { return true }
	released := func(item fleet.Item) bool { return item.Released != nil && item.Progress.State != fleet.Settled } // the server closes those

	out := ada.types(0, "plan", "spring", "--to", "sqlite", "--second-person")
	long := fleet.Finding{Code: "text_over_500", Record: "todo-1", Acceptable: true}
	agents.Say(t, fleet.Progress{State: fleet.Held, Findings: []fleet.Finding{long, {Code: "consumer_behind", Record: "a", Acceptable: true}, {Code: "handoff_mode_unsaid"}}}, all)
	ada.pastes(out)
	out = ada.types(3, "start", "spring")
	for _, line := range []string{
		"plan spring --handoff-mode auto\n",
		"accept spring consumer_behind text_over_500 --owner 'YOUR NAME' --reason 'THE REASON'\n",
		"skip spring held --reason 'THE REASON'\n",
	} {
		if !strings.Contains(out, line) {
			t.Errorf("want %s in\n%s", line, out)
		}
	}
	ada.types(0, "plan", "spring", "--handoff-mode", "soft_claim")
	if open := agents.Open(t); len(open) != 2 || open[0].Progress.State != fleet.Waiting {
		t.Errorf("after a change: %+v", open)
	}
	agents.Say(t, fleet.Progress{State: fleet.Held, Findings: []fleet.Finding{long}}, all)
	out = ada.types(0, "accept", "spring", "text_over_500", "--owner", "Ada", "--reason", "only notes")
	agents.Say(t, fleet.Progress{State: fleet.Ready, Bytes: 1e6}, all)
	out = bob.pastes(out) // bob looks at the plan,
	for _, term := range []string{"1,10,25%,rest", "stall limit", "24h", "soft_claim", "text_over_500 in 2 Goals, by Ada"} {
		if !strings.Contains(out, term) {
			t.Errorf("the approver is not shown %q in\n%s", term, out)
		}
	}
	out = bob.pastes(out) // approves it
	ada.types(3, "start", "spring", "--waves", "rest")
	out = ada.pastes(out) // and ada previews the start
	if out = ada.pastes(out); !strings.Contains(out, "No server runs") {
		t.Fatal(out)
	}

	agents.Say(t, fleet.Progress{State: fleet.Held, Findings: []fleet.Finding{long}}, all)
	if out = ada.types(0, "plan", "spring"); !strings.Contains(out, "retry spring held\n") || strings.Contains(out, "accept spring") { // bob approved it without that
		t.Error(out)
	}

	var log bytes.Buffer
	server := ada.command(ada.program, "serve", "--listen", "127.0.0.1:0")
	server.Stderr = &log
	if err := server.Start(); err != nil {
		t.Fatal(err)
	}
	ended := make(chan error, 1)
	go func() { ended <- server.Wait() }()
	for phase := ""; phase != "done"; {
		select {
		case err := <-ended:
			t.Fatal("the server ended by itself:", err, log.String())
		case <-time.After(250 * time.Millisecond):
		}
		agents.Say(t, fleet.Progress{State: fleet.Settled}, released)
		agents.Check(t, fleet.Health{})
		var answer struct {
			Facts struct{ Plan fleet.Plan }
		}
		if err := json.Unmarshal([]byte(ada.types(0, "plan", "spring", "--output", "json")), &answer); err != nil {
			t.Fatal(err)
		}
		phase = string(answer.Facts.Plan.Phase)
	}
	if err := errors.Join(server.Process.Signal(syscall.SIGTERM), <-ended); err != nil {
		t.Fatal(err, log.String())
	}
	if err := site.As(t, ledgertest.Operator).Draft(t.Context(), fleet.Plan{Name: "autumn", Target: "file"}, []fleet.Key{{Host: "south", Registry: "harbour", Goal: "crane"}}); err != nil {
		t.Fatal(err)
	}
	site.DB.Exec(t, "UPDATE loopx_fleet.request SET wave = 1 WHERE plan = 'autumn'")
	out = ada.types(3, "rollback", "spring", "south/harbour/crane")
	if want := "skip autumn south/harbour/crane --reason 'THE REASON'\n"; !strings.Contains(out, want) {
		t.Errorf("want %s in\n%s", want, out)
	}
	ada.types(0, "skip", "autumn", "south/harbour/crane", "--reason", "it goes back")
	ada.pastes(ada.pastes(out))
	if open := agents.Open(t); len(open) != 1 || open[0].Verb != fleet.Rollback || open[0].Host != "south" {
		t.Errorf("to move back: %+v", open)
	}
}
