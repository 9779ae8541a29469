//go:build torture && faultinject && unix

package crashtest

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/loopx-project/loopx-migrate/internal/cli/config"
	"github.com/loopx-project/loopx-migrate/internal/postgres/pgserver"
	"github.com/loopx-project/loopx-migrate/internal/store/pgstore"
	"github.com/loopx-project/loopx-migrate/internal/system/faultio"
	"github.com/loopx-project/loopx-migrate/internal/test/e2e"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
	"github.com/loopx-project/loopx-migrate/internal/test/pgtest"
	"github.com/loopx-project/loopx-migrate/internal/text/cmdline"
)

// TestTorture runs random schedules for TORTURE_TIME, from seed TORTURE_SEED on; without a time, that seed alone.
func TestTorture(t *testing.T) {
	limit, err := time.ParseDuration(os.Getenv("TORTURE_TIME"))
	if text := os.Getenv("TORTURE_TIME"); text != "" && err != nil {
		t.Fatal(err)
	}
	first, err := strconv.ParseUint(os.Getenv("TORTURE_SEED"), 10, 64)
	if err != nil {
		first = uint64(time.Now().UnixNano()) % 1e12
	}
	t.Setenv("PATH", filepath.SplitList(os.Getenv("PATH"))[0]) // this program alone: each look for LoopX would start Node.js
	begun, schedules, findings := time.Now(), 0, 0
	starts := newStarts(t)
	step, err := strconv.ParseUint(cmp.Or(os.Getenv("TORTURE_STEP"), "1"), 10, 64)
	if err != nil {
		t.Fatal(err)
	}
	for seed := first; ; seed += step {
		schedules++
		if !t.Run(fmt.Sprintf("seed=%d", seed), func(t *testing.T) { starts.torture(t, seed) }) {
			findings++
			fmt.Printf("make torture SEED=%d\n", seed)
		}
		if time.Since(begun) >= limit {
			break
		}
	}
	fmt.Printf("%d schedules from seed %d in %s, %d with findings\n", schedules, first, time.Since(begun).Round(time.Second), findings)
}

// starts are the Goals that schedules begin with.
type starts struct {
	t       *testing.T
	journal map[string][]byte
	left    []leftover
	server  *pgtest.Database // with LoopX's schema and no Goal; nil until it is needed
}

// everyServed is how seldom a schedule has a database server: it takes ten times as long.
const everyServed = 100

// database is an empty one of its own on the server; nil where no PostgreSQL is installed.
func (s *starts) database(t *testing.T) *pgtest.Database {
	if pgserver.Programs() == "" {
		return nil
	}
	if s.server == nil {
		s.server = pgtest.New(s.t)
		_, err := pgstore.Install(s.t.Context(), pgstore.Server{DSN: s.server.DSN(pgtest.Admin)}, pgstore.InstallOptions{Identity: pgstore.NewIdentity()})
		if err != nil {
			t.Fatal(err)
		}
	}
	copied, drop := s.server.Copy(t)
	t.Cleanup(drop)
	copied.Exec(t, e2e.AtHome)
	return copied
}

func newStarts(t *testing.T) *starts {
	home := filepath.Join(t.TempDir(), "runtime")
	createJournalGoal(t, home, fixture.History(7, 4, 2, 20))
	s := &starts{t: t, journal: (&operator{t: t, world: observer{t: t, root: home}}).contents()}
	s.left = loadLeftovers(t)
	return s
}

// contents are the files below the root, by their paths there.
func (o *operator) contents() map[string][]byte {
	all := map[string][]byte{}
	for path, text := range o.files() {
		all[strings.TrimPrefix(path, o.world.root)] = []byte(text)
	}
	return all
}

func (s *starts) torture(t *testing.T, seed uint64) {
	m := &machine{t: t, seed: seed, rng: rand.New(rand.NewPCG(seed, 0)), idle: make(chan struct{})}
	if seed%everyReal == 1 {
		s.real(m)
		return
	}
	s.layOut(m)
	m.damages = seed%everyDamaged == 0
	m.chance = []int{5, 20, 60}[m.rng.IntN(3)]
	for _, what := range []string{"kill", "fault", "power", "stop"} {
		if m.rng.IntN(2) == 0 && (what != "power" || !m.damages) {
			m.mishaps = append(m.mishaps, what)
		}
	}
	if len(m.mishaps) == 0 {
		m.mishaps = []string{"kill"}
	}
	if m.world.database != nil {
		m.mishaps = append(m.mishaps, "server")
	}
	if slices.Contains(m.mishaps, "power") {
		m.disk, m.unsaved = newDisk(t, m.world.root), true
	}
	faultio.Interpose(m.decide)
	defer faultio.Interpose(nil)
	for range 3 + m.rng.IntN(6) {
		m.turn()
		if m.settle(); t.Failed() {
			return
		}
	}
	m.quiet = true
	if m.rot != nil {
		m.leadOutOfDamage()
		return
	}
	m.leadOut()
}

// layOut makes the Goal that a schedule begins with: one in a journal, one in the legacy files, or what an earlier
// program left when it was killed.
func (s *starts) layOut(m *machine) {
	var acked []string
	switch m.rng.IntN(6) {
	case 0, 1:
		l := s.left[m.rng.IntN(len(s.left))]
		m.say("begins with the leftover %s", l.name)
		m.world, acked = l.layOut(m.t), l.acknowledged
	case 2:
		o := &crashGoal{t: m.t, world: observer{t: m.t, root: filepath.Join(m.t.TempDir(), "runtime")}}
		createMarkdownFiles(o)
		m.world, acked = o.world, o.acknowledged
	default:
		m.world = observer{t: m.t, root: filepath.Join(m.t.TempDir(), "runtime")}
		for path, text := range s.journal {
			e2e.WriteFile(m.t, m.world.root+path, text)
		}
		acked = operations(m.t, m.world.journal())
	}
	if m.seed%everyServed == 0 {
		m.world.database = s.database(m.t)
	}
	m.ledger = newLedger(acked)
	m.sorted = m.world.files
}

// turn lets one or two people, or a writer, do something.
func (m *machine) turn() {
	if m.rng.IntN(4) == 0 {
		m.clock = time.Duration(m.rng.IntN(7200)-3600) * time.Second
		m.say("the clock is off by %s", m.clock)
	}
	if m.damages && len(m.storeFiles()) > 1 && m.rng.IntN(4) == 0 {
		m.damage(m.rng)
	}
	switch m.rng.IntN(16) {
	case 0, 1, 2, 3:
		m.run(m.writing())
		return
	case 4:
		m.backUp()
	case 5:
		m.restore()
	case 6, 7:
		m.copyActs()
	}
	m.run("operator", func() { m.operate(m.current, m.rng) })
}

// leadOut follows the printed lines until a writer can write.
func (m *machine) leadOut() {
	o := operator{t: m.t, world: m.world, surroundings: m.surroundings(), end: m.goesOn}
	if end := o.followAdvice("status"); end != "" {
		m.t.Errorf("the printed lines do not lead out: %s", end)
	}
}

// goesOn demands of a Goal that was led out that a writer can write, and that nothing is missing then.
func (m *machine) goesOn(kind string) {
	m.run("the last writer", m.write)
	if accepting, history := m.look(); accepting != kind || len(m.acked) == 0 || !slices.Contains(history, fmt.Sprintf("todo_zzz_written_%04d", m.written)) {
		m.t.Errorf("%s should have taken a last write; %q accepts writes and holds %v", kind, accepting, history)
	}
}

// backUp keeps the runtime root as it is, between commands. TestRestoreSchedules in package cutover takes
// backups in the middle of them, and restores roots with a server.
func (m *machine) backUp() {
	if m.unfinished() {
		return
	}
	m.say("a backup is made")
	m.backup, m.then = (&operator{t: m.t, world: m.world}).contents(), m.ledger.clone()
}

// unfinished reports whether the record says that a step is.
func (m *machine) unfinished() bool {
	records, err := filepath.Glob(filepath.Join(m.world.root, theRecord))
	if err != nil || len(records) == 0 {
		return false
	}
	var document struct {
		Body struct {
			Intent json.RawMessage `json:"intent"`
		} `json:"body"`
	}
	text, err := os.ReadFile(records[0])
	if err := errors.Join(err, json.Unmarshal(text, &document)); err != nil {
		m.t.Errorf("the record cannot be read: %v", err)
	}
	return document.Body.Intent != nil
}

// restore puts the backup back: all of it, which loses by the rules what came since, or the record alone, which may lose
// nothing.
func (m *machine) restore() {
	if m.backup == nil || m.damages || m.unfinished() || m.world.database != nil {
		return
	}
	whole := m.rng.IntN(2) == 0
	m.say("the backup is put back; all of it: %v", whole)
	if whole {
		if err := os.RemoveAll(m.world.root); err != nil {
			m.t.Fatal(err)
		}
		m.ledger = m.then.clone()
	}
	for path, text := range m.backup {
		if whole || strings.HasSuffix(path, "/manifest.json") {
			e2e.WriteFile(m.t, m.world.root+path, text)
		}
	}
	m.world.markLocksStale()
	if m.disk != nil {
		m.disk = newDisk(m.t, m.world.root)
	}
}

// copyActs copies the runtime root and gives a command there. What is in a server must not notice.
func (m *machine) copyActs() {
	if m.world.database == nil {
		return
	}
	root := m.world.root
	copied := filepath.Join(m.t.TempDir(), "copy")
	if err := os.CopyFS(copied, os.DirFS(root)); err != nil {
		m.t.Fatal(err)
	}
	m.say("a copy of the root acts")
	m.world.root = copied
	m.run("operator of the copy", func() {
		command := []string{"abort", "rollback", "resume", "promote"}[m.rng.IntN(4)]
		if next := m.runCommand(m.current, m.line(command)).Next; next != nil && e2e.CommandIn(next.Argv) == command {
			m.runCommand(m.current, next.Argv)
		}
	})
	m.world.root, m.printed = root, nil
}

// typed are commands that people type. Between them they paste what was printed.
var typed = [][]string{
	{"freeze", "--to", "sqlite:"}, {"import", "--to", "sqlite:"}, {"import"}, {"compare"}, {"promote"},
	{"cutover", "--to", "sqlite:", "--max-stall", "1m"}, {"cutover", "--to", "sqlite:", "--max-stall", "1m"},
	{"cutover", "--to", "file:", "--max-stall", "1m"}, {"freeze", "--to", "file:"},
	{"rollback"}, {"rollback"}, {"abort"}, {"resume"}, {"adopt"}, {"status"}, {"prune"}, {"inspect"},
}

// typedForFiles take the place of some of them for a Goal from the legacy files.
var typedForFiles = [][]string{filesFreeze, filesCutover, filesCutover, filesToJournal, filesRollback, filesRollback}

// typedForServer take the place of some where there is a server.
var typedForServer = [][]string{toServer("freeze"), toServer("cutover", "--max-stall", "1m"), toServer("cutover", "--max-stall", "1m"), unrehearsedPromote, {"rollback"}}

func (m *machine) typed(rng *rand.Rand) []string {
	if m.world.database != nil && rng.IntN(2) == 0 {
		if m.world.files && rng.IntN(2) == 0 {
			return (&crashGoal{world: m.world}).targeted(filesToServer)
		}
		return (&crashGoal{world: m.world}).targeted(typedForServer[rng.IntN(len(typedForServer))])
	}
	if m.world.files && rng.IntN(2) == 0 {
		return typedForFiles[rng.IntN(len(typedForFiles))]
	}
	return typed[rng.IntN(len(typed))]
}

// operate is a person who gives a command and runs the line that its preview prints, mostly.
func (m *machine) operate(p *process, rng *rand.Rand) {
	line := m.line(m.typed(rng)...)
	if len(m.printed) > 0 && rng.IntN(3) == 0 {
		line = m.printed[len(m.printed)-1-rng.IntN(min(8, len(m.printed)))]
	}
	for range 4 {
		answer := m.runCommand(p, line)
		if p.dead != nil || answer.Next == nil || rng.IntN(10) == 0 {
			return
		}
		line = answer.Next.Argv
	}
}

func (m *machine) line(command ...string) []string {
	line := []string{"loopx-migrate", "--output=json", "--goal-id=" + fixture.HistoryGoal, "--runtime-root=" + m.world.root, "--lock-timeout=" + lockWait.String()}
	if m.world.files {
		line = append(line, "--state-file="+m.world.state())
	}
	return append(line, command...)
}

// isGlobal reports whether a word is the same in all lines.
func isGlobal(word string) bool {
	return slices.ContainsFunc([]string{"--output=", "--goal-id=", "--runtime-root=", "--lock-timeout=", "--state-file="}, func(flag string) bool { return strings.HasPrefix(word, flag) })
}

// runCommand runs a line, and remembers what it prints to be run next.
func (m *machine) runCommand(p *process, line []string) (answer e2e.JSONResult) {
	line = e2e.AllFilledIn(line)
	around := m.surroundings()
	around.Unchecked = true
	shown := strings.ReplaceAll(cmdline.Shell(slices.DeleteFunc(slices.Clone(line), isGlobal)), m.world.root, "$ROOT")
	m.say("%s: %s", p.name, shown)
	m.gives(line)
	r := runProgramWith(m.t, around, line)
	if p.dead != nil || slices.Contains(line, "--help") {
		return answer
	}
	if err := json.Unmarshal([]byte(r.Stdout), &answer); err != nil {
		m.t.Errorf("%s printed %q and %q: %v", shown, r.Stdout, r.Stderr, err)
	}
	m.say("%s: %d %s %s", p.name, r.Exit, answer.ReasonCode, answer.Sentence)
	for _, way := range answer.Ways {
		m.printed = append(m.printed, way.Argv)
	}
	return answer
}

// surroundings give a command the clock of this schedule, short waits, and a probe within this process.
func (m *machine) surroundings() Surroundings {
	s := Surroundings{Stores: tortureStores, Now: func() time.Time { return time.Now().Add(m.clock) }, Simulated: true}
	if d := m.world.database; d != nil {
		given := map[string]string{config.Variable("postgres"): e2e.ServerURL(d), config.Variable("tenant"): "harbour"}
		s.Getenv = func(name string) string { return cmp.Or(given[name], os.Getenv(name)) }
	}
	if os.Getenv("TORTURE_LOG") != "" {
		s.Log = os.Stderr
	}
	return s
}

// interlude is what others do while a process is stopped.
func (m *machine) interlude(stopped *process) {
	rng := stopped.rng
	if rng.IntN(2) == 0 {
		p := m.newProcess("writer")
		m.start(p, m.write)
		return
	}
	p := m.newProcess(fmt.Sprintf("operator %d", m.started))
	m.start(p, func() { m.operate(p, p.rng) })
}
