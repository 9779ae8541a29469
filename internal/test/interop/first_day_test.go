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
	desk, laptop, bench user
	address             string
}

func newClones(t *testing.T, env ...string) *clones {
	parent := publicDir(t)
	origin, old := filepath.Join(parent, "origin.git"), earlier("1.2.0")+" "
	c := &clones{}
	for name, m := range map[string]*user{"desk": &c.desk, "laptop": &c.laptop, "bench": &c.bench} {
		*m = newTeammate(t, parent, name)
		m.Env = append(m.Env, env...)
		m.Sh("git config --global user.name " + name + " && git config --global user.email a@example.com && git config --global init.defaultBranch main")
	}
	c.desk.Sh("git init -q --bare " + origin + " && git clone -q " + origin + " " + shop + " && cd " + shop +
		" && " + old + "bootstrap --project . --objective 'Open the shop'" + onShop + " && " + old + addsTodo + "'Fix the oven'" +
		" && echo '*.lock*' > .gitignore && echo Shop > README && git add -A && git commit -qm Start && git push -qu origin main")
	for _, m := range []user{c.laptop, c.bench} {
		m.Sh("git clone -q " + origin + " " + shop)
	}
	c.laptop.adoptsClone()
	return c
}

// adoptsClone gives the registry this host's paths, as LoopX 1 needed.
func (u user) adoptsClone() {
	u.Sh("mkdir -p ~/.codex/loopx && sed -i 's#/desk/#/" + filepath.Base(u.Home) + "/#g' .loopx/registry.json")
}

// followsGitRecipe runs the commands of the manual that have this prompt.
func (u user) followsGitRecipe(prompt string) {
	u.T.Helper()
	for line := range strings.Lines(firstBlock(u.T, "docs/shared-goals.md", "console", prompt+"$ ")) {
		if command, is := strings.CutPrefix(line, prompt+"$ "); is {
			u.Sh(command)
		}
	}
}

func (c *clones) serve() { c.address, _ = c.desk.serve(program(c.desk.T, built), "127.0.0.1:0") }

func (c *clones) invite(guest user) {
	c.desk.Sh("loopx-migrate invite " + filepath.Base(guest.Home) + " --address " + c.address + " > " + filepath.Join(guest.Home, "invitation"))
}

// startsAgent does what LoopX's skill tells a new session to do. loopx is how this host runs it.
func (u user) startsAgent(loopx, agent string) {
	u.T.Helper()
	startGoal := loopx + "--format json start-goal --guided --project . --host-surface shell --goal-text Paint" + onShop
	guide := u.Sh(startGoal + " --new-peer")
	found := regexp.MustCompile(`"loopx ([^"]* register-agent [^"]* --require-new --execute)"`).FindStringSubmatch(guide)
	if found == nil {
		u.T.Fatalf("LoopX does not tell a new session to register:\n%.2000s", guide)
	}
	var registered struct{ OK, Changed, Written bool }
	out := u.Sh(loopx + "--format json " + strings.Replace(found[1], "<new-public-safe-agent-id>", agent, 1))
	if err := json.Unmarshal([]byte(out), &registered); err != nil || !registered.OK || !registered.Changed || !registered.Written {
		u.T.Fatalf("register-agent: %v\n%s", err, out)
	}
	u.Expect(startGoal+" --agent-id "+agent, 0, `"agent_id":"`+agent+`"`)
	u.getsTurn(loopx, agent)
}

func (u user) getsTurn(loopx, agent string) {
	u.T.Helper()
	var turn struct {
		Run bool `json:"should_run"`
	}
	out := u.Shell(loopx + "--format json quota should-run --agent-id " + agent + onShop + " 2> ~/stderr").Text
	if err := json.Unmarshal([]byte(out), &turn); err != nil || !turn.Run {
		u.T.Fatalf("%s gets no turn: %v\n%.2000s\n%s", agent, err, out, u.Sh("cat ~/stderr"))
	}
}

// followsStatus requires that status fails for a reason, and runs the command that it prints.
func (u user) followsStatus(reason string) string {
	u.T.Helper()
	var status struct {
		Reason string `json:"reason_code"`
		Next   struct{ Shell, Need string }
	}
	out := u.Expect("loopx-migrate status --output json", 6)
	if err := json.Unmarshal([]byte(out), &status); err != nil || status.Reason != reason || status.Next.Need != "" {
		u.T.Fatalf("want %s and a command: %v\n%s", reason, err, out)
	}
	return u.Sh(status.Next.Shell)
}

// TestInteropFirstDay is the short form of TestFirstDay_Slow.
func TestInteropFirstDay(t *testing.T) {
	t.Parallel()
	c := newClones(t)
	c.desk.followsGitRecipe("owner")
	c.laptop.followsGitRecipe("clone")
	c.desk.Expect(migrates+" --no-loopx-check", 0, "migrate only this one")
	c.laptop.Sh(migrates + " --no-loopx-check")
	c.serve()
	c.invite(c.laptop)
	c.laptop.Expect(joins, 0, "git tracks the state file")
	c.laptop.Sh(underExec + "register-agent --agent-id codex-1 --require-new --execute" + onShop)
	c.laptop.Sh("git checkout -qf HEAD~1 && git checkout -qf main")
	c.laptop.followsStatus("decisions_pending")
	c.laptop.getsTurn(underExec, "codex-1")
}

// TestFirstDay_Slow: a team upgrades LoopX, follows the manual, and goes on using git. The laptop
// migrates its clone too, and the bench pulls without reading the manual.
func TestFirstDay_Slow(t *testing.T) {
	t.Parallel()
	private, _ := privateLoopX(t) // it gets the hook
	spendFirstDay(t, private)
}

func TestFirstDayWithALaterLoopX_Slow(t *testing.T) {
	t.Parallel()
	desk := spendFirstDay(t, laterLoopX(t))
	desk.Expect("loopx "+addsTodo+"Last && cat "+oldStateFile, 0, "todo-archive-pointer")
}

// spendFirstDay returns the serving host. private is the program of the release that the team has upgraded to.
func spendFirstDay(t *testing.T, private string) user {
	c := newClones(t, "PATH="+filepath.Dir(private)+":"+filepath.Dir(program(t, built))+":"+os.Getenv("PATH"))
	desk, laptop, bench := c.desk, c.laptop, c.bench
	agents := map[string]user{"ana-1": desk, "codex-1": laptop, "claude-1": bench}
	const loopx, commits = "loopx ", "git commit -qm work -- ':!" + oldStateFile + "' && git pull -q --rebase --autostash && git push -q"

	// Upgrade, migrate, invite, join. An archived Todo makes a later LoopX shorten the state file.
	desk.Sh(`printf '\n## Completed Work Archive\n\n- [x] Rent it\n  <!-- loopx:todo todo_id=todo_rent status=done role=agent no_followup=true -->\n' >> ` + oldStateFile)
	desk.Expect(loopx+addsTodo+"Refused", 1, "Canonical authority is required")
	desk.Expect(migrates, 0, "migrate only this one", "Agents cannot work on "+shop, "git tracks its registry", "git rm --cached")
	laptop.Expect(migrates, 0, "migrate only this one")
	c.serve()
	for _, m := range []user{laptop, bench} {
		c.invite(m)
		m.Expect(joins, 0, "git tracks .loopx/registry.json", "on the serving host only", ":!"+oldStateFile)
		m.Sh("loopx-migrate hook --yes")
	}
	desk.Expect("loopx-migrate status", 6, "git tracks its registry", "other clones")
	desk.followsGitRecipe("owner")
	laptop.followsGitRecipe("clone")
	bench.Sh("git checkout -q .")
	bench.Expect("loopx-migrate status", 6, "another host's paths", "loopx-migrate join")
	bench.Sh("git pull -q")
	bench.followsStatus("decisions_pending")

	// Register, work, commit, pull.
	for _, agent := range []string{"codex-1", "ana-1", "claude-1"} {
		m := agents[agent]
		m.startsAgent(loopx, agent)
		m.Sh(loopx + addsTodo + "'Work of " + agent + "'")
	}
	desk.Sh("git pull -q --autostash && sed -i 's/^## Non-Goals$/&\\n\\n- No neon./' " + oldStateFile + " && git commit -qam 'No neon' && git push -q")
	for _, m := range []user{laptop, bench} {
		m.Expect(loopx+"todo list"+onShop, 0, "Work of ana-1", "Work of codex-1", "Work of claude-1")
		m.Expect("cat "+oldStateFile, 0, "- No neon.")
		m.Sh("date > " + filepath.Base(m.Home) + " && git add " + filepath.Base(m.Home) + " && " + commits)
		m.resolvesConflict()
	}

	// A teammate commits a rule on a branch. It is undone with a notice, and stays in git.
	laptop.Sh("git checkout -qb rule && sed -i 's/^## Non-Goals$/&\\n\\n- No shortcuts./' " + oldStateFile + " && git commit -qam rule")
	laptop.Expect(loopx+"todo list"+onShop, 0, "replaced this host's prose")
	laptop.Expect("grep -rh 'No shortcuts' ~/.codex/loopx/authority-transition/loopx-migrate/*/service/replaced", 0, "No shortcuts")
	laptop.Sh("echo More >> README && git commit -qm more -- ':!" + oldStateFile + "' && git push -q origin rule")
	laptop.Sh("git checkout -q -- " + oldStateFile + " && git checkout -q main")
	desk.Sh("git checkout -q -- " + oldStateFile + " && git pull -q --no-rebase && git fetch -q && git merge -q --no-edit origin/rule")
	bench.Sh(loopx + "todo list" + onShop)
	bench.Expect("cat "+oldStateFile, 0, "- No neon.", "- No shortcuts.")

	// A commit from before the upgrade has the desk's registry, and the way back deletes it.
	bench.Sh("git checkout -qf $(git rev-list --max-parents=0 HEAD)")
	bench.followsStatus("two_runtime_roots")
	bench.Sh("git checkout -qf main")
	if out := bench.followsStatus("decisions_pending"); strings.Contains(out, "this host's settings") {
		t.Errorf("nobody has changed a setting:\n%s", out)
	}
	for agent, m := range agents {
		m.getsTurn(loopx, agent)
		m.Expect("loopx-migrate status", 0, "agents can work")
		m.Sh(loopx + addsTodo + "'More of " + agent + "'")
		m.Expect("cat "+oldStateFile, 0, "Fix the oven", "Work of ana-1", "Work of codex-1", "Work of claude-1", "- No neon.", "- No shortcuts.")
	}

	leave := regexp.MustCompile(`loopx-migrate leave .*--execute`).FindString(bench.Sh("loopx-migrate leave"))
	bench.Expect(leave, 0, "has left")
	bench.Expect(leave, 0, "already executed")
	if grants := desk.Sh("loopx-migrate grants"); strings.Contains(grants, "revoked") {
		t.Errorf("nobody has revoked the host that left:\n%s", grants)
	}
	return desk
}

// resolvesConflict takes one side if the autostash conflicts with the owner's commit of the state file.
func (u user) resolvesConflict() {
	u.Sh("test -z \"$(git ls-files -u)\" || git checkout -q HEAD -- " + oldStateFile)
}

// TestJoinAfterAMigrationWithOwnWork_Slow follows the advice of each refusal.
func TestJoinAfterAMigrationWithOwnWork_Slow(t *testing.T) {
	t.Parallel()
	c := newClones(t)
	c.bench.adoptsClone()
	c.laptop.Sh(earlier("1.2.0") + " " + addsTodo + "'Before the upgrade'")
	for _, m := range []user{c.desk, c.laptop, c.bench} {
		m.Sh(migrates + " --no-loopx-check")
	}
	c.bench.Sh("loopx " + addsTodo + "'After the upgrade'")
	c.serve()
	for says, m := range map[string]user{"store of shop has 1 Todo that the service lacks": c.laptop, "cannot be merged": c.bench} {
		c.invite(m)
		m.Expect(joins, 3, says, "loopx-migrate rollback --goal-id shop --confirm")
		rollback := "loopx-migrate rollback --yes --no-loopx-check --reason joining --accept legacy_read_only_in_loopx_2_1"
		if m.Home == c.bench.Home {
			rollback += " --accept receipts_not_replayable"
		}
		m.Sh(rollback)
		m.Expect(joins, 3, "1 Todo that the service lacks", "Move the file away")
		m.Sh("mv " + oldStateFile + " ~ && " + joins)
		m.Expect(underExec+"todo list"+onShop, 0, "Fix the oven")
	}
}

func TestJoinWithoutInvitation_Slow(t *testing.T) {
	t.Parallel()
	desk, laptop, _, _ := joinedTeam(t)
	stranger := newTeammate(t, filepath.Dir(desk.Home), "stranger")
	stranger.Expect("loopx-migrate join", 2, "invitation_invalid")
	laptop.Expect("echo half an invitation | loopx-migrate join", 2, "invitation_invalid")

	// The host's own stop and its own sections outlast the loss of the registry.
	laptop.Sh(underExec + stops + onShop + " && sed -i 's/^## Next Action$/&\\n\\n- Sweep./' " + stateFile + " && rm .loopx/registry.json")
	failing, _ := privateLoopX(t)
	replaceIn(t, failing, "import sys\n", "import sys\nif 'sync-global' in sys.argv: sys.exit(1)\n")
	laptop.Expect("loopx-migrate join --loopx "+failing, 3, "sync-global failed", "The join is unfinished", "run join again")
	term := openTerminal(laptop.Host)
	term.await("$")
	term.tmux("send", "loopx-migrate join", "Enter")
	term.await("not shown):")
	term.tmux("send", "Enter")
	term.await("[y/N]") // the hook, which is declined
	term.tmux("send", "n", "Enter")
	term.awaitText("with the token of")
	laptop.Expect("loopx-migrate status --output json; cat "+stateFile, 0, `"stopped_on_this_host": true`, "- Sweep.")

	laptop.Sh(underExec + resumes + onShop + " && rm " + stateFile)
	laptop.followsStatus("state_file_missing")
	laptop.getsTurn(underExec, "ben")

	desk.Sh("loopx-migrate revoke laptop --yes")
	laptop.Expect("rm .loopx/registry.json && loopx-migrate join", 3, "token_refused")
	laptop.Expect("test -e .loopx/registry.json", 1)
}

// Outside its project, and with --all, a Goal is found through the machine's registry, which git does not track.
func TestATrackedRegistryIsFoundFromAnywhere_Slow(t *testing.T) {
	t.Parallel()
	desk := newClones(t).desk
	desk.Expect(migrates+" --all", 0, "Agents cannot work on "+shop, "git tracks its registry")
	desk.Expect("loopx quota should-run"+onShop+" || true", 0, "contract health is not ok")
	desk.Expect("cd && loopx-migrate status"+onShop, 6, "git tracks its registry", filepath.Join(desk.Dir, ".loopx", "registry.json"))
	desk.followsGitRecipe("owner")
	desk.Expect("cd && loopx-migrate status"+onShop, 0, "agents can work")
	desk.Expect("loopx-migrate cutover --to file --max-stall 5m --yes", 0, "Agents can work on "+shop)
}

// The owner's agents have worked without ids. What invite prints keeps them working.
func TestInviteTellsTheOwnerWhatTheirAgentsNeed_Slow(t *testing.T) {
	t.Parallel()
	desk := newTeammate(t, publicDir(t), "desk")
	desk.Sh("mkdir -p " + desk.Dir + " && cd " + desk.Dir + " && loopx bootstrap --project . --objective 'Open the shop'" + onShop + " && loopx " + addsTodo + "Paint")
	desk.Sh("loopx todo add --role user --task-class user_action --text 'Call the bank'" + onShop)
	desk.Sh("loopx todo add --role user --task-class user_gate --text 'Approve the colour'" + onShop)
	desk.serve(program(t, built), "127.0.0.1:0")
	const invites = "loopx-migrate invite --address 127.0.0.1:7420 "
	told := desk.Expect(invites+"--agent ben laptop 2>&1", 0, "--agent-id")
	desk.Expect("loopx --format json quota should-run"+onShop, 0, "automation_prompt_upgrade")
	for _, command := range regexp.MustCompile(`(?m)^ +loopx .*`).FindAllString(told, -1) {
		desk.Sh(strings.Replace(command, "NAME", "ana", 1))
	}
	desk.Expect("loopx --format json quota should-run --agent-id ana"+onShop, 0, `"safe_bypass_allowed":true`) // the gate's bounded turn
	if out := desk.Sh(invites + "bench 2>&1; loopx-migrate status"); strings.Contains(out, "--agent-id") || strings.Contains(out, "do not get") {
		t.Errorf("nothing is left to say:\n%s", out)
	}
}
