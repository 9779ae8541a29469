//go:build interop && linux

package interop

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/loopx"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture/clitest"
	"github.com/loopx-project/loopx-migrate/internal/text/cmdline"
)

// usedGoal is a Goal that real LoopX releases have worked on, by random commands that follow from a seed.
type usedGoal struct {
	user
	id      string
	seed    int
	random  *rand.Rand
	history []string // what made the Goal, for the report of a failure

	release, loopx string
	underExec      *loopx.Session // set while the Goal is in PostgreSQL

	agents                []string
	agentTodos, userTodos []string // open, as far as the agents know
	leases                map[string]heldLease
	prose                 []string // lines that a person wrote
	heldTodos             []string // typed with metadata that needs an accepted hold
	isMoved               bool     // the agents work in the store that this program made
	drawsTriggers         bool     // for its texts and notes
	awaitsPromotion       bool     // by LoopX
	serial                int      // makes texts and keys unique
}

type heldLease struct{ owner, key, version string }

// A seed decides the kind of Goal, so that consecutive seeds cover all kinds.
func (u *usedGoal) takesLeases() bool      { return u.seed%4 != 0 }
func (u *usedGoal) isEdited() bool         { return u.seed%3 == 1 }
func (u *usedGoal) isPromoted() bool       { return u.seed%3 == 2 }
func (u *usedGoal) goesToPostgreSQL() bool { return u.seed%5 == 0 }
func (u *usedGoal) isDueToReplan() bool    { return u.seed%2 == 1 }
func (u *usedGoal) hasHeldRows() bool      { return !u.isPromoted() && u.seed%4 < 2 }
func (u *usedGoal) repeatsATodo() bool     { return u.seed%4 >= 2 }

// actionsPerGoal is how often an agent or a person acts. An action is one to three commands.
const actionsPerGoal = 40

// newGoalOfSeed returns the Goal of the project id, without creating or using it.
func newGoalOfSeed(owner user, id string, seed int) *usedGoal {
	owner.Dir = filepath.Join(owner.Home, id)
	u := &usedGoal{user: owner, id: id, seed: seed, random: rand.New(rand.NewPCG(uint64(seed), 0)), leases: map[string]heldLease{}}
	u.T.Cleanup(func() {
		if u.T.Failed() {
			u.T.Logf("seed %d (make used-goals SEEDS=%[1]d):\n%s", seed, strings.Join(u.history, "\n"))
		}
	})
	return u
}

// newUsedGoal creates the project id in the owner's home, and uses its Goal through several upgrades of LoopX.
func newUsedGoal(owner user, id string, seed int) *usedGoal {
	u := newGoalOfSeed(owner, id, seed)
	clitest.Must(u.T, os.Mkdir(u.Dir, 0o700))
	u.drawsTriggers = true
	u.awaitsPromotion = u.isPromoted()
	releases, inJournal, hasRepeated := u.chooseReleases(), false, false
	for i, release := range releases {
		u.install(release, earlier(release))
		if i == 0 {
			u.bootstrap()
		}
		if inJournal {
			u.upgradeJournal()
		}
		actions := actionsPerGoal / len(releases)
		for n := range actions {
			if u.isPromoted() && !inJournal && release >= "1.2" && n == actions/4 {
				u.promoteToJournal()
				inJournal = true
				u.awaitsPromotion = false
			}
			u.act()
		}
		// LoopX promotes no Markdown in which an id is repeated, and lists none in which it is archived twice.
		if u.repeatsATodo() && inJournal == u.isPromoted() && !hasRepeated {
			u.repeatTodo()
			hasRepeated = true
		}
	}
	if !u.isPromoted() {
		u.renameHeadings()
	}
	if u.isDueToReplan() {
		u.stall()
	}
	u.addAgentTodo("--task-class", "advancement_task").OK(u.T) // so that some work is left
	return u
}

// chooseReleases returns the releases that the user installs in turn. The third group is the last to create Goals in
// Markdown, and the first that can promote them.
func (u *usedGoal) chooseReleases() (releases []string) {
	groups := [][]string{{"0.5.1", "0.5.2", "0.5.4"}, {"1.0.5", "1.1.0"}, {"1.2.0", "1.2.0", "1.2.4", "1.3.0"}, {"1.4.2"}}
	for i, group := range groups {
		if i == 2 || u.chance(60) {
			releases = append(releases, u.pick(group...))
		}
	}
	return releases
}

func (u *usedGoal) chance(percent int) bool { return u.random.IntN(100) < percent }

// pick returns one of the choices. Without any, it returns an id that LoopX will refuse.
func (u *usedGoal) pick(choices ...string) string {
	if len(choices) == 0 {
		return "todo_000000000000"
	}
	return choices[u.random.IntN(len(choices))]
}

func (u *usedGoal) unique(prefix string) string {
	u.serial++
	return fmt.Sprint(prefix, u.serial)
}

func (u *usedGoal) record(format string, args ...any) {
	u.history = append(u.history, fmt.Sprintf(format, args...))
}

func (u *usedGoal) registry() string { return filepath.Join(u.Dir, ".loopx", "registry.json") }

// runtime returns the runtime root: that of the old releases, unless a restore has created the newer one.
func (u *usedGoal) runtime() string {
	if _, err := os.Stat(filepath.Join(u.Home, ".loopx", "registry.global.json")); err == nil {
		return filepath.Join(u.Home, ".loopx")
	}
	return filepath.Join(u.Home, ".codex", "loopx")
}

func (u *usedGoal) location() loopx.Goal {
	place, err := authority.NewPlace(u.runtime(), u.id)
	clitest.Must(u.T, err)
	return loopx.Goal{Registry: u.registry(), Place: place}
}

func (u *usedGoal) stateFile() string {
	found, err := filepath.Glob(filepath.Join(u.Dir, ".*", "goals", u.id, "ACTIVE_GOAL_STATE.md"))
	if err != nil || len(found) != 1 {
		u.T.Fatalf("want one state file, found %v (%v)", found, err)
	}
	return found[0]
}

func (u *usedGoal) readStateFile() string {
	text, err := os.ReadFile(u.stateFile())
	clitest.Must(u.T, err)
	return string(text)
}

// install makes a LoopX the one that agents run, and the first on the user's PATH.
func (u *usedGoal) install(release, path string) {
	if path == u.loopx {
		return
	}
	u.release, u.loopx = release, path
	u.Env = append(slices.Clone(u.Env), "PATH="+filepath.Dir(path)+":"+filepath.Dir(program(u.T, built))+":"+os.Getenv("PATH"))
	u.record("# LoopX %s", release)
}

func (u *usedGoal) session() *loopx.Session {
	return cmp.Or(u.underExec, sharedSession(u.T, u.loopx)).For((&loopx.Installation{Timeout: patience}).In(u.Dir))
}

// ask runs a command of LoopX on the Goal. LoopX may refuse it, or not know it yet.
func (u *usedGoal) ask(words ...string) clitest.Result {
	u.T.Helper()
	a := u.runLoopX(words)
	outcome := a.Str("todo_id")
	if a.Exit != 0 {
		outcome = fmt.Sprintf("refused: %s %.140s", a.Reason(), a.Str("error"))
	}
	u.record("loopx %s  # %s", cmdline.Shell(words), outcome)
	return a
}

func (u *usedGoal) runLoopX(words []string) clitest.Result {
	reply, err := u.session().Run(u.T.Context(), u.location(), withoutSelfScan(u.loopx, words)...)
	a := clitest.Result{Argv: words, Text: string(reply.Text)}
	if json.Unmarshal(reply.Text, &a.Fields) != nil {
		a.Text = loopx.Explain(err)
		a.Fields = map[string]any{"error": a.Text}
	}
	if a.At("ok") != true {
		a.Exit = 1
	}
	return a
}

func (u *usedGoal) bootstrap() {
	words := []string{"bootstrap", "--project", u.Dir, "--objective", "Open the bakery"}
	if u.release < "1" && u.chance(50) {
		words = append(words, "--no-onboarding-scan") // from 0.5.2 it binds Next Action to a Todo
	}
	u.ask(words...).OK(u.T)
	u.setAgents([]string{"ana", "ben"}[:1+u.random.IntN(2)]).OK(u.T)
	if u.chance(25) {
		u.ask("handoff-mode", "set", "--mode", u.pick("hard_lease", "hard_lease", "soft_claim"))
	}
	u.Sh("git init -q && echo registry.json >.gitignore && echo Bread >README.md")
	for range 3 {
		u.addTask()
	}
}

func (u *usedGoal) setAgents(agents []string) clitest.Result {
	words := []string{"configure-goal", "--execute"}
	for _, agent := range agents {
		words = append(words, "--registered-agent", agent)
	}
	a := u.ask(words...)
	if a.Exit == 0 {
		u.agents = agents
	}
	return a
}

// promoteToJournal has LoopX move the Goal to a journal, which it does only if all owners of claims are registered.
func (u *usedGoal) promoteToJournal() {
	u.setAgents(usedAgents).OK(u.T)
	u.releaseAllLeases()
	u.ask("configure-goal", "--coordination-runtime-shadow-file", "--execute").OK(u.T)
	u.ask("coordination-shadow", "bootstrap", "--execute").OK(u.T)
	u.addAgentTodo("--task-class", "advancement_task").OK(u.T)
	u.ask("authority-shadow", "drain").OK(u.T)
	u.ask("coordination-shadow", "promote", "--minimum-operations", "1", "--handoff-mode-migration", u.pick("preserve", "hard_lease"), "--execute").OK(u.T)
}

func (u *usedGoal) upgradeJournal() {
	journal, err := os.ReadFile(u.location().Place.Journal())
	clitest.Must(u.T, err)
	if !bytes.Contains(journal, []byte("loopx_file_authority_store_v0")) {
		return
	}
	u.record("loopx authority-archive upgrade --execute")
	testHost(u.T).With(u.session().Env...).RunJSON(u.loopx, "--registry", u.registry(), "--format=json", "authority-archive", "upgrade", "--execute").OK(u.T)
}

// newOwner returns a user with an empty home.
func newOwner(t testing.TB, name string) user {
	parent := clitest.TempDir(t)
	owner := newTeammate(t, parent, name)
	owner.Env = append(owner.Env, "TMPDIR="+filepath.Join(installed.home, "tmp"))
	return owner
}
