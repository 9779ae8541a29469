//go:build interop && linux

package interop

import (
	"encoding/json"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

const (
	// oldStateFile is where LoopX 1 puts it, and where an upgrade leaves it.
	oldStateFile = ".codex/goals/" + shop + "/ACTIVE_GOAL_STATE.md"
	migrates     = "loopx-migrate cutover --to sqlite --writers-stopped --handoff-mode soft_claim --max-stall 5m --yes"
	addsTodo     = "todo add --role agent --task-class advancement_task" + onShop + " --text "
)

// clones is a team that has shared its Goal through a bare repository, with LoopX 1.2.0, and has now upgraded.
type clones struct {
	desk, laptop, bench teammate
	address             string
}

func newClones(t *testing.T, env ...string) *clones {
	parent := publicDir(t)
	origin, old := filepath.Join(parent, "origin.git"), earlier("1.2.0")+" "
	c := &clones{}
	for name, m := range map[string]*teammate{"desk": &c.desk, "laptop": &c.laptop, "bench": &c.bench} {
		*m = newTeammate(t, parent, name)
		m.env = append(m.env, env...)
		m.run("git config --global user.name " + name + " && git config --global user.email a@example.com && git config --global init.defaultBranch main")
	}
	c.desk.run("git init -q --bare " + origin + " && git clone -q " + origin + " " + shop + " && cd " + shop +
		" && " + old + "bootstrap --project . --objective 'Open the shop'" + onShop + " && " + old + addsTodo + "'Fix the oven'" +
		" && echo '*.lock*' > .gitignore && echo Shop > README && git add -A && git commit -qm Start && git push -qu origin main")
	for _, m := range []teammate{c.laptop, c.bench} {
		m.run("git clone -q " + origin + " " + shop)
	}
	c.laptop.adoptsClone()
	return c
}

// adoptsClone gives the registry this host's paths, as LoopX 1 needed.
func (m teammate) adoptsClone() {
	m.run("mkdir -p ~/.codex/loopx && sed -i 's#/desk/#/" + filepath.Base(m.home) + "/#g' .loopx/registry.json")
}

// followsGitRecipe runs the commands of the manual that have this prompt.
func (m teammate) followsGitRecipe(prompt string) {
	m.t.Helper()
	for line := range strings.Lines(firstBlock(m.t, "docs/shared-goals.md", "console", prompt+"$ ")) {
		if command, is := strings.CutPrefix(line, prompt+"$ "); is {
			m.run(command)
		}
	}
}

func (c *clones) serve() { c.address, _ = c.desk.serve(program(c.desk.t, built), "127.0.0.1:0") }

func (c *clones) invite(guest teammate) {
	c.desk.run("loopx-migrate invite " + filepath.Base(guest.home) + " --address " + c.address + " > " + filepath.Join(guest.home, "invitation"))
}

// startsAgent does what LoopX's skill tells a new session to do. loopx is how this host runs it.
func (m teammate) startsAgent(loopx, agent string) {
	m.t.Helper()
	startGoal := loopx + "--format json start-goal --guided --project . --host-surface shell --goal-text Paint" + onShop
	guide := m.run(startGoal + " --new-peer")
	found := regexp.MustCompile(`"loopx ([^"]* register-agent [^"]* --require-new --execute)"`).FindStringSubmatch(guide)
	if found == nil {
		m.t.Fatalf("LoopX does not tell a new session to register:\n%.2000s", guide)
	}
	var registered struct{ OK, Changed, Written bool }
	out := m.run(loopx + "--format json " + strings.Replace(found[1], "<new-public-safe-agent-id>", agent, 1))
	if err := json.Unmarshal([]byte(out), &registered); err != nil || !registered.OK || !registered.Changed || !registered.Written {
		m.t.Fatalf("register-agent: %v\n%s", err, out)
	}
	m.expect(startGoal+" --agent-id "+agent, 0, `"agent_id":"`+agent+`"`)
	m.getsTurn(loopx, agent)
}

func (m teammate) getsTurn(loopx, agent string) {
	m.t.Helper()
	var turn struct {
		Run bool `json:"should_run"`
	}
	out, _ := m.try(loopx + "--format json quota should-run --agent-id " + agent + onShop + " 2> ~/stderr")
	if err := json.Unmarshal([]byte(out), &turn); err != nil || !turn.Run {
		m.t.Fatalf("%s gets no turn: %v\n%.2000s\n%s", agent, err, out, m.run("cat ~/stderr"))
	}
}

// followsStatus requires that status fails for a reason, and runs the command that it prints.
func (m teammate) followsStatus(reason string) string {
	m.t.Helper()
	var status struct {
		Reason string `json:"reason_code"`
		Next   struct{ Shell, Need string }
	}
	out := m.expect("loopx-migrate status --output json", 6)
	if err := json.Unmarshal([]byte(out), &status); err != nil || status.Reason != reason || status.Next.Need != "" {
		m.t.Fatalf("want %s and a command: %v\n%s", reason, err, out)
	}
	return m.run(status.Next.Shell)
}

// TestInteropFirstDay is the short form of TestLongFirstDay.
func TestInteropFirstDay(t *testing.T) {
	t.Parallel()
	c := newClones(t)
	c.desk.followsGitRecipe("owner")
	c.laptop.followsGitRecipe("clone")
	c.desk.expect(migrates+" --no-loopx-check", 0, "invite and join")
	c.laptop.run(migrates + " --no-loopx-check")
	c.serve()
	c.invite(c.laptop)
	c.laptop.expect(joins, 0, "git tracks the state file")
	c.laptop.run(underExec + "register-agent --agent-id codex-1 --require-new --execute" + onShop)
	c.laptop.run("git checkout -qf HEAD~1 && git checkout -qf main")
	c.laptop.followsStatus("decisions_pending")
	c.laptop.getsTurn(underExec, "codex-1")
}

// TestLongFirstDay: a team upgrades LoopX, follows the manual, and goes on using git. The laptop
// migrates its clone too, and the bench pulls without reading the manual.
func TestLongFirstDay(t *testing.T) {
	t.Parallel()
	private, _ := privateLoopX(t) // it gets the hook
	spendFirstDay(t, private)
}

func TestLongFirstDayWithALaterLoopX(t *testing.T) {
	t.Parallel()
	desk := spendFirstDay(t, laterLoopX(t))
	desk.expect("loopx "+addsTodo+"Last && cat "+oldStateFile, 0, "todo-archive-pointer")
}

// spendFirstDay returns the serving host. private is the program of the release that the team has upgraded to.
func spendFirstDay(t *testing.T, private string) teammate {
	c := newClones(t, "PATH="+filepath.Dir(private)+":"+filepath.Dir(program(t, built))+":"+os.Getenv("PATH"))
	desk, laptop, bench := c.desk, c.laptop, c.bench
	agents := map[string]teammate{"ana-1": desk, "codex-1": laptop, "claude-1": bench}
	const loopx, commits = "loopx ", "git commit -qm work -- ':!" + oldStateFile + "' && git pull -q --rebase --autostash && git push -q"

	// Upgrade, migrate, invite, join. An archived Todo makes a later LoopX shorten the state file.
	desk.run(`printf '\n## Completed Work Archive\n\n- [x] Rent it\n  <!-- loopx:todo todo_id=todo_rent status=done role=agent no_followup=true -->\n' >> ` + oldStateFile)
	desk.expect(loopx+addsTodo+"Refused", 1, "Canonical authority is required")
	desk.expect(migrates, 0, "invite and join", "Agents cannot work on "+shop, "git tracks its registry", "git rm --cached")
	laptop.expect(migrates, 0, "invite and join")
	c.serve()
	for _, m := range []teammate{laptop, bench} {
		c.invite(m)
		m.expect(joins, 0, "git tracks .loopx/registry.json", "on the serving host only", ":!"+oldStateFile)
		m.run("loopx-migrate hook --yes")
	}
	desk.expect("loopx-migrate status", 6, "git tracks its registry", "other clones")
	desk.followsGitRecipe("owner")
	laptop.followsGitRecipe("clone")
	bench.run("git checkout -q .")
	bench.expect("loopx-migrate status", 6, "another host's paths", "loopx-migrate join")
	bench.run("git pull -q")
	bench.followsStatus("decisions_pending")

	// Register, work, commit, pull.
	for _, agent := range []string{"codex-1", "ana-1", "claude-1"} {
		m := agents[agent]
		m.startsAgent(loopx, agent)
		m.run(loopx + addsTodo + "'Work of " + agent + "'")
	}
	desk.run("git pull -q --autostash && sed -i 's/^## Non-Goals$/&\\n\\n- No neon./' " + oldStateFile + " && git commit -qam 'No neon' && git push -q")
	for _, m := range []teammate{laptop, bench} {
		m.expect(loopx+"todo list"+onShop, 0, "Work of ana-1", "Work of codex-1", "Work of claude-1")
		m.expect("cat "+oldStateFile, 0, "- No neon.")
		m.run("date > " + filepath.Base(m.home) + " && git add " + filepath.Base(m.home) + " && " + commits)
		m.resolvesConflict()
	}

	// A teammate commits a rule on a branch. It is undone with a notice, and stays in git.
	laptop.run("git checkout -qb rule && sed -i 's/^## Non-Goals$/&\\n\\n- No shortcuts./' " + oldStateFile + " && git commit -qam rule")
	laptop.expect(loopx+"todo list"+onShop, 0, "replaced this host's prose")
	laptop.expect("grep -rh 'No shortcuts' ~/.codex/loopx/authority-transition/loopx-migrate/*/service/replaced", 0, "No shortcuts")
	laptop.run("echo More >> README && git commit -qm more -- ':!" + oldStateFile + "' && git push -q origin rule")
	laptop.run("git checkout -q -- " + oldStateFile + " && git checkout -q main")
	desk.run("git checkout -q -- " + oldStateFile + " && git pull -q --no-rebase && git fetch -q && git merge -q --no-edit origin/rule")
	bench.run(loopx + "todo list" + onShop)
	bench.expect("cat "+oldStateFile, 0, "- No neon.", "- No shortcuts.")

	// A commit from before the upgrade has the desk's registry, and the way back deletes it.
	bench.run("git checkout -qf $(git rev-list --max-parents=0 HEAD)")
	bench.followsStatus("two_runtime_roots")
	bench.run("git checkout -qf main")
	if out := bench.followsStatus("decisions_pending"); strings.Contains(out, "this host's settings") {
		t.Errorf("nobody has changed a setting:\n%s", out)
	}
	for agent, m := range agents {
		m.getsTurn(loopx, agent)
		m.expect("loopx-migrate status", 0, "agents can work")
		m.run(loopx + addsTodo + "'More of " + agent + "'")
		m.expect("cat "+oldStateFile, 0, "Fix the oven", "Work of ana-1", "Work of codex-1", "Work of claude-1", "- No neon.", "- No shortcuts.")
	}

	leave := regexp.MustCompile(`loopx-migrate leave .*--execute`).FindString(bench.run("loopx-migrate leave"))
	bench.expect(leave, 0, "has left")
	bench.expect(leave, 0, "already executed")
	if grants := desk.run("loopx-migrate grants"); strings.Contains(grants, "revoked") {
		t.Errorf("nobody has revoked the host that left:\n%s", grants)
	}
	return desk
}

// resolvesConflict takes one side if the autostash conflicts with the owner's commit of the state file.
func (m teammate) resolvesConflict() {
	m.run("test -z \"$(git ls-files -u)\" || git checkout -q HEAD -- " + oldStateFile)
}

// TestLongJoinAfterAMigrationWithOwnWork follows the advice of each refusal.
func TestLongJoinAfterAMigrationWithOwnWork(t *testing.T) {
	t.Parallel()
	c := newClones(t)
	c.bench.adoptsClone()
	c.laptop.run(earlier("1.2.0") + " " + addsTodo + "'Before the upgrade'")
	for _, m := range []teammate{c.desk, c.laptop, c.bench} {
		m.run(migrates + " --no-loopx-check")
	}
	c.bench.run("loopx " + addsTodo + "'After the upgrade'")
	c.serve()
	for says, m := range map[string]teammate{"store of shop has 1 Todo that the service lacks": c.laptop, "cannot be merged": c.bench} {
		c.invite(m)
		m.expect(joins, 3, says, "loopx-migrate rollback --confirm")
		rollback := "loopx-migrate rollback --yes --no-loopx-check --reason joining --accept legacy_read_only_in_loopx_2_1"
		if m.home == c.bench.home {
			rollback += " --accept receipts_not_replayable"
		}
		m.run(rollback)
		m.expect(joins, 3, "1 Todo that the service lacks", "move the file away")
		m.run("mv " + oldStateFile + " ~ && " + joins)
		m.expect(underExec+"todo list"+onShop, 0, "Fix the oven")
	}
}

func TestLongJoinWithoutInvitation(t *testing.T) {
	t.Parallel()
	desk, laptop, _, _ := joinedTeam(t)
	stranger := newTeammate(t, filepath.Dir(desk.home), "stranger")
	stranger.expect("loopx-migrate join", 2, "invitation_invalid")
	laptop.expect("echo half an invitation | loopx-migrate join", 2, "invitation_invalid")

	// The host's own stop and its own sections outlast the loss of the registry.
	laptop.run(underExec + stops + onShop + " && sed -i 's/^## Next Action$/&\\n\\n- Sweep./' " + stateFile + " && rm .loopx/registry.json")
	failing, _ := privateLoopX(t)
	replaceIn(t, failing, "import sys\n", "import sys\nif 'sync-global' in sys.argv: sys.exit(1)\n")
	laptop.expect("loopx-migrate join --loopx "+failing, 3, "sync-global failed", "The join is unfinished", "run join again")
	term := openTerminal(t, laptop.project, laptop.env)
	term.await("$")
	term.tmux("send", "loopx-migrate join", "Enter")
	term.await("not shown):")
	term.tmux("send", "Enter")
	term.await("[y/N]") // the hook, which is declined
	term.tmux("send", "n", "Enter")
	term.awaitText("with the token of")
	laptop.expect("loopx-migrate status --output json; cat "+stateFile, 0, `"stopped_on_this_host": true`, "- Sweep.")

	laptop.run(underExec + resumes + onShop + " && rm " + stateFile)
	laptop.followsStatus("state_file_missing")
	laptop.getsTurn(underExec, "ben")

	desk.run("loopx-migrate revoke laptop --yes")
	laptop.expect("rm .loopx/registry.json && loopx-migrate join", 3, "token_refused")
	laptop.expect("test -e .loopx/registry.json", 1)
}

// Outside its project, and with --all, a Goal is found through the machine's registry, which git does not track.
func TestLongATrackedRegistryIsFoundFromAnywhere(t *testing.T) {
	t.Parallel()
	desk := newClones(t).desk
	desk.expect(migrates+" --all", 0, "Agents cannot work on "+shop, "git tracks its registry")
	desk.expect("loopx quota should-run"+onShop+" || true", 0, "contract health is not ok")
	desk.expect("cd && loopx-migrate status"+onShop, 6, "git tracks its registry", filepath.Join(desk.project, ".loopx", "registry.json"))
	desk.followsGitRecipe("owner")
	desk.expect("cd && loopx-migrate status"+onShop, 0, "agents can work")
	desk.expect("loopx-migrate cutover --to file --max-stall 5m --yes", 0, "Agents can work on "+shop)
}

// The owner's agents have worked without ids. What invite prints keeps them working.
func TestLongInviteTellsTheOwnerWhatTheirAgentsNeed(t *testing.T) {
	t.Parallel()
	desk := newTeammate(t, publicDir(t), "desk")
	desk.run("mkdir -p " + desk.project + " && cd " + desk.project + " && loopx bootstrap --project . --objective 'Open the shop'" + onShop + " && loopx " + addsTodo + "Paint")
	desk.run("loopx todo add --role user --task-class user_action --text 'Call the bank'" + onShop)
	desk.run("loopx todo add --role user --task-class user_gate --text 'Approve the colour'" + onShop)
	desk.serve(program(t, built), "127.0.0.1:0")
	const invites = "loopx-migrate invite --address 127.0.0.1:7420 "
	told := desk.expect(invites+"--agent ben laptop 2>&1", 0, "--agent-id")
	desk.expect("loopx --format json quota should-run"+onShop, 0, "automation_prompt_upgrade")
	for _, command := range regexp.MustCompile(`(?m)^ +loopx .*`).FindAllString(told, -1) {
		desk.run(strings.Replace(command, "NAME", "ana", 1))
	}
	desk.expect("loopx --format json quota should-run --agent-id ana"+onShop, 0, `"safe_bypass_allowed":true`) // the gate's bounded turn
	if out := desk.run(invites + "bench 2>&1; loopx-migrate status"); strings.Contains(out, "--agent-id") || strings.Contains(out, "do not get") {
		t.Errorf("nothing is left to say:\n%s", out)
	}
}
