//go:build interop && linux

package interop

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture/clitest"
)

// sharedCondition is a condition of a joined host, or with serving of the serving one.
type sharedCondition struct {
	name, answer, code, says string
	// only limits it to one way: "hook", "exec", or "neither" where status runs outside the agents' exec.
	only string
	// hidden is a condition that lists do not see.
	short, hidden, serving bool
	cause                  func(*pair) (undo func())
}

func (u user) shell(script string) {
	u.T.Helper()
	u.Sh("set -e; " + script)
}

func (u user) tracksRegistry() (undo func()) {
	u.shell("git init -q; git add -f .loopx/registry.json")
	return func() { u.shell("rm -rf .git") }
}

func (u user) sharedStateFile() string {
	return filepath.Join(u.Dir, ".loopx", "goals", goalID, "ACTIVE_GOAL_STATE.md")
}

func (p *pair) hookFile(name string) string {
	return filepath.Join(p.Home, ".local", "state", "loopx-migrate", "plain", name)
}

// ownerDoes runs a command on the serving host, and another to undo it.
func ownerDoes(do, undo string) func(*pair) func() {
	return func(p *pair) func() {
		run := func(command string) { p.desk.loopx(append(strings.Fields(command), "--goal-id", goalID)...).OK(p.T) }
		run(do)
		return func() { run(undo) }
	}
}

const (
	stops        = "goal-lifecycle --operation stop --actor-kind owner --execute"
	resumes      = "goal-lifecycle --operation resume --actor-kind owner --execute"
	hookMismatch = "loopx_hook_mismatch"
)

var sharedConditions = []sharedCondition{
	{name: "healthy", short: true, answer: "yes", says: "finds the Goal healthy", cause: func(*pair) func() { return func() {} }},
	{name: "stopped by the owner", answer: "yes", says: "stopped by owner", cause: ownerDoes(stops, resumes)},
	{name: "rejected gate", answer: "yes", cause: ownerDoes("operator-gate --decision reject --reason-summary Windy", "operator-gate --decision approve --reason-summary Calm")},
	{name: "tracked registry", answer: "no", hidden: true, code: checkFailed, says: "git tracks its registry", cause: func(p *pair) func() { return p.tracksRegistry() }},
	{name: "removed registry", answer: "no", code: "decisions_pending", says: "join --goal-id " + goalID,
		cause: func(p *pair) func() { return whileAway(p.T, p.registry()) }},
	{name: "reverted registry", answer: "no", code: "two_runtime_roots", says: "join --goal-id " + goalID,
		cause: func(p *pair) func() {
			return replaceIn(p.T, p.registry(), p.Home, filepath.Join(p.T.TempDir(), "owner"))
		}},
	{name: "removed state file", answer: "no", code: "state_file_missing", cause: func(p *pair) func() { return whileAway(p.T, p.sharedStateFile()) }},
	{name: "settings that cannot be installed", answer: "no", code: "decisions_pending", says: "the policy", cause: func(p *pair) func() {
		writable := whileReadOnly(p.T, filepath.Dir(p.registry()))
		undo := ownerDoes("configure-goal --quota-compute 0.5 --execute", "configure-goal --quota-compute 1 --execute")(p)
		return func() { writable(); undo() }
	}},
	{name: "prose that cannot be installed", answer: "yes", says: "prose cannot be installed", cause: func(p *pair) func() {
		writable := whileReadOnly(p.T, filepath.Dir(p.sharedStateFile()))
		undo := replaceIn(p.T, p.desk.sharedStateFile(), "## Non-Goals\n", "## Non-Goals\n\n- No paint.\n")
		return func() { writable(); undo() }
	}},
	{name: "no network", answer: "no", code: "gateway_unreachable", cause: func(p *pair) func() {
		p.offline.Store(true)
		p.endBackgroundProcesses()
		return func() { p.offline.Store(false) }
	}},
	{name: "another Goal without its state file", answer: "yes", cause: func(p *pair) func() {
		return whileAway(p.T, filepath.Join(p.local.Dir, ".loopx", "goals", localGoal, "ACTIVE_GOAL_STATE.md"))
	}},

	{name: "reinstalled LoopX", only: "hook", short: true, answer: "no", code: hookMismatch, says: "repair the hook", cause: func(p *pair) func() {
		clitest.Must(p.T, os.Remove(filepath.Join(p.site, "loopx_migrate.pth")))
		return p.followsAdviceOfStatus
	}},
	{name: "upgraded Python", only: "hook", answer: "no", code: hookMismatch, says: "upgrade of Python", cause: func(p *pair) func() {
		old := filepath.Join(p.site, "..", "..", "python3.9", "site-packages")
		clitest.Must(p.T, errors.Join(os.MkdirAll(old, 0o700), os.Symlink(filepath.Join(p.site, "loopx"), filepath.Join(old, "loopx")),
			os.Rename(filepath.Join(p.site, "loopx_migrate.pth"), filepath.Join(old, "loopx_migrate.pth"))))
		return p.followsAdviceOfStatus
	}},
	{name: "deleted hook", only: "hook", answer: "no", code: hookMismatch, says: "hook.cjs is missing", cause: func(p *pair) func() {
		clitest.Must(p.T, os.Remove(p.hookFile("hook.cjs")))
		return p.followsAdviceOfStatus
	}},
	{name: "Python that ignores the line", only: "hook", hidden: true, answer: "no", code: hookMismatch, says: "loopx-migrate exec", cause: func(p *pair) func() {
		undo := replaceIn(p.T, p.loopxProgram, "import sys\n", "import sys\nsys.meta_path[:] = [f for f in sys.meta_path if type(f).__name__ != 'Finder']\n")
		if a := p.migrate("hook"); a.Exit != 6 || !strings.Contains(a.Text, "use exec") {
			p.T.Errorf("hook\n%s", a)
		}
		return undo
	}},
	{name: "broken hook under exec", only: "hook", answer: "yes", says: "through loopx-migrate exec", cause: func(p *pair) func() {
		undo := whileAway(p.T, p.hookFile("hook.cjs"))
		p.route = []string{p.program, "exec", "--"}
		return func() { undo(); p.route = nil }
	}},

	{name: "serving: stopped", only: "neither", serving: true, answer: "yes", says: "stopped by owner", cause: ownerDoes(stops, resumes)},
	{name: "serving: tracked registry", only: "neither", serving: true, hidden: true, answer: "no", code: checkFailed, cause: func(p *pair) func() { return p.desk.tracksRegistry() }},
	{name: "serving: removed state file", only: "neither", serving: true, answer: "no", code: "state_file_missing", cause: func(p *pair) func() { return whileAway(p.T, p.desk.sharedStateFile()) }},
	{name: "serving: removed registry", only: "neither", serving: true, hidden: true, answer: "no", code: checkFailed, says: "registry is missing", cause: func(p *pair) func() {
		return whileAway(p.T, filepath.Join(p.desk.Dir, ".loopx", "registry.json"))
	}},
}

func (p *pair) followsAdviceOfStatus() {
	advice := p.RunJSON(p.argv(nil, p.program, "status", "--output=json")...).Next(p.T)
	p.RunJSON(p.argv(nil, append(advice, "--yes")...)...).OK(p.T)
}

// The judge is LoopX, asking for a turn and adding a Todo by the agents' way.
func TestVerdictOnSharedGoals_Slow(t *testing.T) {
	t.Parallel()
	for _, way := range []string{"hook", "exec", "neither"} {
		if way != "hook" && !fixture.Long() {
			continue
		}
		t.Run(way, func(t *testing.T) {
			t.Parallel()
			p := newPair(t)
			if p.useExec(); way == "hook" {
				p.useHook()
			}
			for _, c := range sharedConditions {
				if (c.only == "" || c.only == way) && (c.short || fixture.Long()) {
					undo := c.cause(p)
					p.judge(c, way)
					undo()
				}
			}
		})
	}
}

func (p *pair) judge(c sharedCondition, way string) {
	t, host, agents, operator := p.T, p.user, p.argv(p.route), p.argv(p.route)
	if way == "neither" {
		operator = p.argv(nil)
	}
	if c.serving {
		host, agents, operator = p.desk, nil, nil
	}
	tool := func(words ...string) []string {
		return slices.Concat(operator, []string{p.program, "--goal-id", goalID}, words)
	}
	a := host.RunJSON(tool("status", "--output=json")...)
	if a.Str("facts", "health", "agents_can_work") != c.answer || a.Str("facts", "health", "reason_code") != c.code || (a.Exit == 0) != (c.answer == "yes") {
		t.Errorf("%s: status\n%s", c.name, a)
	}
	shown := host.Run(tool("status")...).Text
	text := strings.Join(strings.Fields(shown), " ")
	reaches, idle := c.answer == "yes" && way == "hook" && p.route == nil, strings.Contains(text, "Nothing has to be done")
	if answerIn(text) != c.answer || !strings.Contains(text, c.says) || strings.Contains(text, "Plain loopx reaches") != reaches ||
		idle && strings.Contains(text, "--confirm") || c.answer == "no" && (idle || strings.Contains(text, "can use this Goal")) {
		t.Errorf("%s: the screen, which has to say %q:\n%s", c.name, c.says, shown)
	}
	if !c.hidden {
		list := host.RunJSON(slices.Concat(operator, []string{p.program, "goals", "--output=json"})...)
		rows, _ := list.At("facts", "goals").([]any)
		if !slices.ContainsFunc(rows, func(row any) bool {
			fields, _ := row.(map[string]any)
			return fields["goal_id"] == goalID && clitest.Result{Fields: fields}.Str("health", "agents_can_work") == c.answer
		}) {
			t.Errorf("%s: the list\n%s", c.name, list)
		}
	}
	loopx := func(words ...string) clitest.Result {
		return host.RunJSON(slices.Concat(agents, []string{p.loopxProgram, "--format=json"}, words, []string{"--goal-id", goalID})...)
	}
	judged := loopx("quota", "should-run", "--agent-id", "ben")
	if judged.Exit == 0 {
		judged = loopx("todo", "add", "--role", "agent", "--task-class", "advancement_task", "--text", "[P2] After "+c.name)
	}
	if (judged.Exit == 0) != (c.answer == "yes") {
		t.Errorf("%s: the answer is %s, and LoopX said: %.1500s", c.name, c.answer, judged.Text)
	}
}
