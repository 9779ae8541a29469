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
	"github.com/loopx-project/loopx-migrate/internal/screen"
)

// usedGoal is a Goal that real LoopX releases have worked on, by random commands that follow from a seed.
type usedGoal struct {
	teammate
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
	serial                int      // makes texts and keys unique
}

type heldLease struct{ owner, key, version string }

// A seed decides the kind of Goal, so that consecutive seeds cover all kinds.
func (u *usedGoal) takesLeases() bool      { return u.seed%4 != 0 }
func (u *usedGoal) isEdited() bool         { return u.seed%3 == 1 }
func (u *usedGoal) isPromoted() bool       { return u.seed%3 == 2 }
func (u *usedGoal) goesToPostgreSQL() bool { return u.seed%5 == 0 }

// actionsPerGoal is how often an agent or a person acts. An action is one to three commands.
const actionsPerGoal = 40

// newUsedGoal creates the project id in the owner's home, and uses its Goal through several upgrades of LoopX.
func newUsedGoal(owner teammate, id string, seed int) *usedGoal {
	owner.project = filepath.Join(owner.home, id)
	u := &usedGoal{teammate: owner, id: id, seed: seed, random: rand.New(rand.NewPCG(uint64(seed), 0)), leases: map[string]heldLease{}}
	must(u.t, os.Mkdir(u.project, 0o700))
	u.t.Cleanup(func() {
		if u.t.Failed() {
			u.t.Logf("seed %d (make used-goals SEEDS=%[1]d):\n%s", seed, strings.Join(u.history, "\n"))
		}
	})
	releases, inJournal := u.chooseReleases(), false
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
			}
			u.act()
		}
	}
	u.addAgentTodo("--task-class", "advancement_task").done(u.t) // so that some work is left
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

func (u *usedGoal) registry() string { return filepath.Join(u.project, ".loopx", "registry.json") }

// runtime returns the runtime root: that of the old releases, unless a restore has created the newer one.
func (u *usedGoal) runtime() string {
	if _, err := os.Stat(filepath.Join(u.home, ".loopx", "registry.global.json")); err == nil {
		return filepath.Join(u.home, ".loopx")
	}
	return filepath.Join(u.home, ".codex", "loopx")
}

func (u *usedGoal) location() loopx.Goal {
	place, err := authority.NewPlace(u.runtime(), u.id)
	must(u.t, err)
	return loopx.Goal{Registry: u.registry(), Place: place}
}

func (u *usedGoal) stateFile() string {
	found, err := filepath.Glob(filepath.Join(u.project, ".*", "goals", u.id, "ACTIVE_GOAL_STATE.md"))
	if err != nil || len(found) != 1 {
		u.t.Fatalf("want one state file, found %v (%v)", found, err)
	}
	return found[0]
}

func (u *usedGoal) readStateFile() string {
	text, err := os.ReadFile(u.stateFile())
	must(u.t, err)
	return string(text)
}

// install makes a LoopX the one that agents run, and the first on the user's PATH.
func (u *usedGoal) install(release, path string) {
	if path == u.loopx {
		return
	}
	u.release, u.loopx = release, path
	u.env = append(slices.Clone(u.env), "PATH="+filepath.Dir(path)+":"+filepath.Dir(program(u.t, built))+":"+os.Getenv("PATH"))
	u.record("# LoopX %s", release)
}

func (u *usedGoal) session() *loopx.Session {
	sessions.Lock()
	defer sessions.Unlock()
	if sessions.byPath[u.loopx] == nil {
		sessions.byPath[u.loopx] = u.newSession("LOOPX_EFFECT_RUNTIME_IDLE_MS=600000")
	}
	return cmp.Or(u.underExec, sessions.byPath[u.loopx]).For((&loopx.Installation{}).In(u.project))
}

// newSession runs commands as forks of one Python, which takes a third of the time.
func (u *usedGoal) newSession(env ...string) *loopx.Session {
	installation := (&loopx.Installation{Program: u.loopx, Timeout: patience}).In(installed.home)
	found, err := installation.Find(u.t.Context())
	must(u.t, err)
	s, err := installation.Session(found, nil)
	must(u.t, err)
	s.Env = slices.Concat(s.Env, []string{runMark + "=" + installed.mark}, env)
	s.ShareImports()
	return s
}

// ask runs a command of LoopX on the Goal. LoopX may refuse it, or not know it yet.
func (u *usedGoal) ask(words ...string) answer {
	u.t.Helper()
	a := u.runLoopX(words)
	outcome := a.is("todo_id")
	if a.exit != 0 {
		outcome = fmt.Sprintf("refused: %s %.140s", a.reason(), a.is("error"))
	}
	u.record("loopx %s  # %s", screen.Shell(words), outcome)
	return a
}

func (u *usedGoal) runLoopX(words []string) answer {
	reply, err := u.session().Run(u.t.Context(), u.location(), words...)
	a := answer{argv: words, text: string(reply.Text)}
	if json.Unmarshal(reply.Text, &a.fields) != nil {
		a.text = loopx.Explain(err)
		a.fields = map[string]any{"error": a.text}
	}
	if a.at("ok") != true {
		a.exit = 1
	}
	return a
}

// inProject runs a program that prints JSON.
func (u *usedGoal) inProject(argv ...string) answer {
	u.t.Helper()
	return command(u.t, u.env, append([]string{"env", "-C", u.project}, argv...)...)
}

func (u *usedGoal) bootstrap() {
	u.ask("bootstrap", "--project", u.project, "--objective", "Open the bakery").done(u.t)
	u.setAgents([]string{"ana", "ben"}[:1+u.random.IntN(2)]).done(u.t)
	if u.chance(25) {
		u.ask("handoff-mode", "set", "--mode", u.pick("hard_lease", "hard_lease", "soft_claim"))
	}
	u.run("git init -q && echo registry.json >.gitignore")
	for range 3 {
		u.addTask()
	}
}

func (u *usedGoal) setAgents(agents []string) answer {
	words := []string{"configure-goal", "--execute"}
	for _, agent := range agents {
		words = append(words, "--registered-agent", agent)
	}
	a := u.ask(words...)
	if a.exit == 0 {
		u.agents = agents
	}
	return a
}

// promoteToJournal has LoopX move the Goal to a journal, which it does only if all owners of claims are registered.
func (u *usedGoal) promoteToJournal() {
	u.setAgents(usedAgents).done(u.t)
	for _, todo := range u.leasedTodos() {
		u.changeLease("release", todo)
	}
	u.ask("configure-goal", "--coordination-runtime-shadow-file", "--execute").done(u.t)
	u.ask("coordination-shadow", "bootstrap", "--execute").done(u.t)
	u.addAgentTodo("--task-class", "advancement_task").done(u.t)
	u.ask("authority-shadow", "drain").done(u.t)
	u.ask("coordination-shadow", "promote", "--minimum-operations", "1", "--handoff-mode-migration", u.pick("preserve", "hard_lease"), "--execute").done(u.t)
}

func (u *usedGoal) upgradeJournal() {
	journal, err := os.ReadFile(u.location().Place.Journal())
	must(u.t, err)
	if !bytes.Contains(journal, []byte("loopx_file_authority_store_v0")) {
		return
	}
	u.record("loopx authority-archive upgrade --execute")
	command(u.t, u.session().Env, u.loopx, "--registry", u.registry(), "--format=json", "authority-archive", "upgrade", "--execute").done(u.t)
}

// newOwner returns a user with an empty home.
func newOwner(t *testing.T, name string) teammate {
	parent, err := filepath.EvalSymlinks(t.TempDir())
	must(t, err)
	owner := newTeammate(t, parent, name)
	owner.env = append(owner.env, "TMPDIR="+filepath.Join(installed.home, "tmp"))
	return owner
}
