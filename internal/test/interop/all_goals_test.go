//go:build interop && linux

package interop

import (
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/internal/test/fixture/clitest"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture/released"
)

// projectsOfMixedHome has the folder of each kind of Goal that a home can have.
var projectsOfMixedHome = map[string]string{
	"shop":        "shop",
	"near":        "src/near",        // made by loopx project register, which leaves the machine's registry alone
	"deep":        "a/b/c/d/deep",    // the same, below the search
	"untouched":   "a/b/c/untouched", // the same, and never moved, so that no record leads to it
	"own":         "own",             // with a runtime root of its own
	"uninstalled": "uninstalled",
	"deleted":     "deleted",
	"joined":      "joined",
}

// mixedHome is a customer with those Goals. All but untouched and joined are in PostgreSQL.
type mixedHome struct {
	*customer
	copies *clitest.Process
}

func (h mixedHome) inProject(goal string) clitest.Host {
	return h.In(filepath.Join(h.Home, projectsOfMixedHome[goal]))
}

func registerProject(goal string) string {
	return "loopx project register --project-id " + goal + " --project-kind work --knowledge-root . --goal-id " + goal +
		" --objective Ship --acceptance Shipped --next-effect Begin --stop-condition Shipped" +
		" && loopx todo add --role agent --text Begin --goal-id " + goal
}

// newMixedHome has run the nightly backup and started the local copy before two of its projects were given up.
func newMixedHome(t *testing.T) mixedHome {
	h := mixedHome{customer: newCustomerInFormat(t, "v1")}
	move := " && " + scriptedCutover + " --no-loopx-check"
	const bootstrap = "bootstrap --project . --objective Ship --goal-id "
	for goal, script := range map[string]string{
		"near":        registerProject("near") + move,
		"deep":        registerProject("deep") + move,
		"untouched":   registerProject("untouched"),
		"own":         "loopx --runtime-root ~/other-root " + bootstrap + "own" + move,
		"uninstalled": "loopx " + bootstrap + "uninstalled" + move,
		"deleted":     "loopx " + bootstrap + "deleted" + move,
	} {
		const enter = "mkdir -p ~/%s && cd ~/%[1]s && git init -q && "
		h.operatorAt(h.db.Port()).Sh(fmt.Sprintf(enter, projectsOfMixedHome[goal]) + script)
	}
	h.joinGoalOfTeammate(t)
	h.copies = h.startLocalCopy()
	t.Cleanup(h.copies.Kill)
	h.In(h.Home).Sh("loopx-migrate export --all --yes --to backup:" + h.folderOfCopies())
	h.addTodo("uninstalled", "last")
	h.addTodo("deleted", "last")
	h.inProject("uninstalled").Sh("loopx uninstall-project --archive-state --execute")
	h.Sh("rm -rf ~/deleted")
	return h
}

// startLocalCopy starts the unit in the home folder, as systemd does.
func (h mixedHome) startLocalCopy() *clitest.Process {
	atHome := *h.customer
	atHome.Host = h.In(h.Home)
	return atHome.startLocalCopy()
}

func (h mixedHome) joinGoalOfTeammate(t *testing.T) {
	desk := newTeammate(t, publicDir(t), "desk")
	require.NoError(t, os.Mkdir(desk.Dir, 0o700))
	desk.Sh("loopx bootstrap --objective Ship --goal-id joined")
	address, stop := desk.serve(program(t, built), "127.0.0.1:0")
	t.Cleanup(stop)
	desk.invite("loopx-migrate", "laptop", address, user{h.Host})
	h.Sh("mkdir ~/joined && cd ~/joined && " + joins)
}

// addTodo has an agent add a Todo, whose text is also its operation id, and waits until the copy has it.
func (h mixedHome) addTodo(goal, text string) {
	const add = "loopx todo add --goal-id %s --role agent --text %s --operation-id %[2]s"
	h.inProject(goal).Sh(fmt.Sprintf(add, goal, text))
	clitest.Await(h.T, "the copy of "+goal+" has "+text, func() bool { return h.hasCopiedTo(goal, text) })
}

// listCommandsWithAll asks the program's shell completion, so that a new command is found too.
func listCommandsWithAll(host clitest.Host, words string) (commands []string) {
	complete := func(last string) (candidates []string) {
		for line := range strings.Lines(host.Sh("loopx-migrate __complete " + words + " '" + last + "'")) {
			word, _, _ := strings.Cut(strings.TrimSpace(line), "\t")
			candidates = append(candidates, word)
		}
		return candidates
	}
	if slices.Contains(complete("--al"), "--all") {
		commands = append(commands, words)
	}
	if !strings.Contains(words, " ") && words != "help" {
		for _, word := range complete("") {
			if !strings.HasPrefix(word, "-") && word != ":files" {
				commands = append(commands, listCommandsWithAll(host, strings.TrimSpace(words+" "+word))...)
			}
		}
	}
	return commands
}

// The order of the Goals in each row of treatmentsByAll.
var columnsOfTreatments = []string{"shop", "near", "deep", "untouched", "own", "uninstalled", "deleted", "joined"}

// treatmentsByAll says what each command does with each Goal, from the home folder. A Goal is in the result, is skipped
// there for a reason, or is named as not included. A dash is a Goal for which the command has no work and no row,
// or which only a search of the home folder would find.
var treatmentsByAll = []struct{ command, flags, treatments string }{
	{"status", "", "in named named named - named in in"},
	{"inspect", "", "in named named named - named in in"},
	{"prune", "", "in named named named - named in in"},
	{"cutover", "--to sqlite", "in named named named - named in skipped"},
	{"rollback", "", "in named named named - named in skipped"},
	{"adopt", "", "- named named named - named - -"},
	{"status", "--strict", "in in in named - named in in"},
	{"manifest show", "", "in in in in - in in in"},
	{"export", "--to backup:$HOME/loopx", "in in in in - in in skipped"},
	{"import", "--from postgres --to sqlite:$HOME/loopx --follow", "in in in - - named in named"},
	{"restore", "$HOME/loopx", "in in in skipped - skipped skipped -"},
}

// readTreatments returns the result of a command with --all, and its treatment of each Goal.
func readTreatments(t *testing.T, shell clitest.Host, command string) (clitest.Result, map[string]string) {
	result := shell.RunJSON("sh", "-c", "loopx-migrate --output json --no-loopx-check "+command)
	var answer struct {
		Facts struct {
			Goals []struct {
				ID     string `json:"goal_id"`
				Status string `json:"status"`
				Reason string `json:"reason_code"`
			} `json:"goals"`
			Others []struct {
				ID string `json:"goal_id"`
			} `json:"other_goals"`
		} `json:"facts"`
	}
	result.Decode(t, &answer)
	treatments := map[string]string{}
	for _, goal := range columnsOfTreatments {
		treatments[goal] = "-"
	}
	note := func(goal, treatment string) {
		assert.Equal(t, "-", treatments[goal], "%s lists %q twice, or should not know it", command, goal)
		treatments[goal] = treatment
	}
	for _, goal := range answer.Facts.Goals {
		isLeftOut := slices.Contains([]string{"led_elsewhere", "goal_not_registered", "folder_missing"}, goal.Reason)
		if goal.Status == "skipped" && isLeftOut {
			note(goal.ID, "skipped")
		} else {
			note(goal.ID, "in")
		}
	}
	for _, goal := range answer.Facts.Others {
		note(goal.ID, "named")
	}
	return result, treatments
}

func (h mixedHome) checkTreatments(t *testing.T) {
	tested := map[string]bool{}
	for _, row := range treatmentsByAll {
		tested[row.command] = true
		for _, project := range []string{"", "shop", "near", "own"} {
			want := map[string]string{}
			for i, treatment := range strings.Fields(row.treatments) {
				want[columnsOfTreatments[i]] = treatment
			}
			if want[project] == "named" && row.command != "restore" { // the folder has no file of it
				want[project] = want["shop"]
			}
			if project == "own" && row.command == "restore" {
				want[project] = "named"
			} else if project == "own" {
				want[project] = want["shop"]
			}
			shell := h.operatorAt(h.db.Port()).In(filepath.Join(h.Home, projectsOfMixedHome[project]))
			result, got := readTreatments(t, shell, row.command+" --all "+row.flags)
			assert.Equal(t, want, got, "in ~/%s\n%s", projectsOfMixedHome[project], result)
		}
	}
	assert.ElementsMatch(t, listCommandsWithAll(h.Host, ""), slices.Collect(maps.Keys(tested)),
		"each command with --all needs a row in treatmentsByAll")
}

func (h mixedHome) checkHealthOfJoinedGoal(t *testing.T) {
	var answer struct {
		Facts struct {
			Goals []struct {
				Facts struct{ Health struct{ Summary string } }
			}
		}
	}
	h.inProject("joined").
		RunJSON("loopx-migrate", "--output=json", "--registry=.loopx/registry.json", "rollback", "--all").
		OK(t).Decode(t, &answer)
	require.Len(t, answer.Facts.Goals, 1)
	assert.Contains(t, answer.Facts.Goals[0].Facts.Health.Summary, "joined")
}

// checkLaggingFailover loses a Todo of each Goal of the default runtime root that agents use in PostgreSQL.
func (h mixedHome) checkLaggingFailover(t *testing.T) {
	inUse := []string{"shop", "near", "deep"}
	lose := failOverAtSameAddress(t, h.customer)
	for _, goal := range inUse {
		h.addTodo(goal, "acknowledged")
	}
	operator := lose().In(h.Home)

	restored := pasteLastCommand(t, operator, operator.Shell("loopx-migrate status --all"))

	restored.Want(t, 3, "3 done", "skip: it was uninstalled", "skip: its project was not found")
	for _, goal := range inUse {
		h.inProject(goal).Expect("loopx todo list --goal-id "+goal, 0, "acknowledged")
		h.addTodo(goal, "later")
	}
	h.Expect(`grep '"id": "uninstalled"' ~/.loopx/registry.global.json ~/uninstalled/.loopx/registry.json`, 1)
	assert.NoDirExists(t, filepath.Join(h.Home, "uninstalled", ".loopx", "goals", "uninstalled"))
}

// checkAdoptionBesideJoinedGoal follows the printed commands after the database has got a new identity.
func (h mixedHome) checkAdoptionBesideJoinedGoal(t *testing.T) {
	h.ownerAt(h.db.Port()).Sh("loopx-migrate pg rotate-identity --yes")
	operator := h.operatorAt(h.db.Port()).In(h.Home)
	held := operator.Shell("loopx-migrate adopt --all").Want(t, 3, "identity_rotated")
	adopted := pasteLastCommand(t, operator, held).OK(t).WantMatch(t, `shop +write the new identity`)
	assert.Equal(t, 1, strings.Count(adopted.Text, "Not included"), "%s", adopted)
	h.Sh(agentWrite())
}

func TestAllMeansTheSameGoalsInEveryCommand_Slow(t *testing.T) {
	t.Parallel()
	h := newMixedHome(t)

	h.checkTreatments(t)
	h.checkHealthOfJoinedGoal(t)
	h.In(h.Home).Expect("loopx-migrate goals", 6, "own: it has another runtime root", "near: the machine's registry")
	h.In(h.Home).Shell("loopx-migrate hook --remove").OK(t).WantMatch(t, `(?s)stops the agents of.*\bown\b`)
	h.checkLaggingFailover(t)
	h.checkAdoptionBesideJoinedGoal(t)
}

func TestRestoreOfAllGoalsRevivesNoneThatWasUninstalled_Slow(t *testing.T) {
	t.Parallel()
	owner := newOwner(t, "desk").Host
	owner = owner.In(owner.Home).With("LOOPX_MIGRATE_NO_LOOPX_CHECK=true")
	oldLoopX := "PATH=" + filepath.Dir(earlier("1.2.0")) + ":$PATH; "
	const bootstrap = "loopx --runtime-root ~/.loopx bootstrap --project . --objective Ship --goal-id "
	const uninstall = "loopx uninstall-project --archive-state --execute"
	// The dashboard's "Stop" and "Delete Goal" call these functions.
	deleteInDashboard := filepath.Join(filepath.Dir(installed.loopx), "python") + ` -c '
from pathlib import Path
from loopx.control_plane.goals.activation_service import set_goal_activation_state
from loopx.control_plane.goals.deletion_service import delete_stopped_goal
goal = dict(registry_path=Path.home() / ".loopx/registry.global.json", goal_id="dashboard", execute=True)
assert set_goal_activation_state(state="stopped", actor_kind="owner", **goal)["ok"]
assert delete_stopped_goal(**goal)["ok"]' && rm -r .loopx`
	goals := []struct{ id, create, remove string }{
		{"dashboard", bootstrap + "dashboard", deleteInDashboard},
		{"store", bootstrap + "store", uninstall + " && rm -r .loopx"},
		{"markdown", oldLoopX + bootstrap + "markdown", uninstall + " && rm -r .loopx"},
		{"registered", registerProject("registered"), uninstall + " --remove-empty-registry"},
		{"cleaned", registerProject("cleaned"), "rm -r .loopx"}, // its registry is only lost
	}
	for _, goal := range goals {
		owner.Sh("mkdir " + goal.id + " && cd " + goal.id + " && " + goal.create)
	}
	owner.Sh("mkdir backups && loopx-migrate export --all --to backup:backups --yes")
	for _, goal := range goals {
		owner.Sh("cd " + goal.id + " && " + goal.remove)
	}
	const restore = "loopx-migrate restore ~/backups --all --yes --handoff-mode soft_claim"

	screen := owner.Shell(restore).Want(t, 3, "1 done, 4 skipped", "did not restore 4 Goals")

	owner.Expect("cd cleaned && loopx todo list --goal-id cleaned", 0, "Begin")
	for _, goal := range goals[:4] {
		assert.NoFileExists(t, filepath.Join(owner.Home, goal.id, ".loopx", "registry.json"))
	}
	own := regexp.MustCompile("`(loopx-migrate restore [^`]*--goal-id store[^`]*) --confirm`").
		FindStringSubmatch(screen.Text)
	require.NotNil(t, own, "%s", screen)
	owner.Sh("cd store && " + own[1] + " --yes && loopx todo add --goal-id store --role agent --text Back")

	t.Log("a new machine has uninstalled nothing")
	owner.Sh("mkdir new && cd new && export HOME=$PWD && ln -s ../backups && " +
		"mkdir dashboard store markdown registered cleaned && " + restore + " | grep '5 done'")
}

func TestGoalBesideAnUninstalledOneIsRestoredAfterAllRegistriesAreLost(t *testing.T) {
	t.Parallel()
	owner := newOwner(t, "desk").Host
	owner = owner.In(owner.Home).With("LOOPX_MIGRATE_NO_LOOPX_CHECK=true")
	const bootstrap = "loopx --runtime-root ~/.loopx bootstrap --project . --objective Ship --goal-id "
	owner.Sh("mkdir shop backups && cd shop && " + bootstrap + "kept && " + bootstrap + "gone && " +
		"loopx uninstall-project --goal-id gone --execute")
	owner.Sh("loopx-migrate export --all --to backup:backups --yes && rm -r .loopx shop/.loopx/registry.json")

	owner.Shell("loopx-migrate restore backups --all --yes").Want(t, 3, "Restored kept", "first gone").
		WantAbsent(t, "uninstalled")

	owner.Sh("cd shop && loopx todo add --goal-id kept --role agent --text Back")
}

func TestCase208RuntimeRootBringsItsRegistry(t *testing.T) {
	t.Parallel()
	owner := newOwner(t, "desk")
	root := filepath.Join(clitest.TempDir(t), "loopx")
	atHome, inRoot := owner.In(owner.Home), " --runtime-root "+root
	atHome.Sh("mkdir bakery && cd bakery && " + earlier("1.2.0") + inRoot +
		" bootstrap --project . --goal-id bakery --objective 'Keep the bakery running'")
	const move = "loopx-migrate cutover --all --to sqlite --writers-stopped --handoff-mode auto --yes --max-stall 5m"

	atHome.Expect(move, 0, "bakery: it has another runtime root", "give --runtime-root")
	next := atHome.RunJSON("loopx-migrate", "--output=json", "status", "--all", "--runtime-root", root).OK(t).Next(t)
	atHome.RunJSON(append(next, "--no-loopx-check")...).OK(t)
	rehearse := "loopx-migrate rehearse --no-loopx-check --operations 1 --goal-id bakery" + inRoot
	atHome.Sh(rehearse)
	atHome.Sh("mv " + root + "/registry.global.json saved")
	atHome.Shell(rehearse).Want(t, 2, "state_file_required", "--registry").WantAbsent(t, "damaged")
	atHome.Sh("mv saved " + root + "/registry.global.json")

	atHome.Expect(move+inRoot, 0, "Migrated bakery")
	atHome.Sh("cd bakery && loopx todo add --goal-id bakery --role agent --text 'Clean the oven'")
	atHome.Sh("loopx-migrate status --strict --goal-id bakery" + inRoot)

	atHome.Expect("rm -r bakery && loopx-migrate status --all"+inRoot, 6, "its project folder is gone")
}

// BenchmarkStatusOfAllGoals reports how many times as long status --all takes as in release 0.16.0, for ten Goals in a
// home folder with 5,000 folders, which neither of them searches. The target is 1.1.
func BenchmarkStatusOfAllGoals(b *testing.B) {
	programs := []string{program(b, built), released.Program(b, "712dc128", "loopx-migrate")}
	owner := newOwner(b, "desk")
	atHome := owner.In(owner.Home)
	for i := range 10 {
		atHome.Sh(fmt.Sprintf("mkdir goal%d && cd goal%[1]d && loopx bootstrap --goal-id goal%[1]d --objective Ship", i))
	}
	for i := range 5000 {
		folder := filepath.Join(owner.Home, fmt.Sprint("a", i/500), fmt.Sprint("b", i/25), fmt.Sprint("c", i))
		require.NoError(b, os.MkdirAll(folder, 0o700))
	}
	var costs [2]spent
	for b.Loop() {
		for build, path := range programs {
			costs[build].on(b, func() { atHome.Run(path, "status", "--all").Want(b, 0, "10 of 10 Goals") })
		}
	}
	b.ReportMetric(costs[0].clock.Seconds()/costs[1].clock.Seconds(), "x-0.16.0")
	b.ReportMetric(costs[0].processors.Seconds()/costs[1].processors.Seconds(), "x-0.16.0-cpu")
}
