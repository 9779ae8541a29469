//go:build faultinject && unix

package crashtest

import (
	"cmp"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/test/e2e"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
)

// wholeMoves are the cutovers that the other crash tests cover only step by step.
var wholeMoves = []crashScenario{
	{name: "cutover-sqlite-file", setup: [][]string{toSQLite}, run: []string{"cutover", "--to", "file:", "--max-stall", "1m"}, ends: "file", undo: "sqlite"},
	{name: "cutover-server", server: true, run: toServer("cutover", "--max-stall", "1m"), ends: "postgresql", undo: "file"},
	{name: "cutover-server-sqlite", server: true, setup: [][]string{toServer("cutover", "--max-stall", "1m")}, run: toSQLite, ends: "sqlite", undo: "postgresql"},
}

// sampledMoves are the scenarios of a short run.
var sampledMoves = []string{"cutover", "rollback", "files-cutover", "files-cutover-journal", "files-rollback", "cutover-server", "freeze", "promote", "abort"}

// From each effect of a move on, a fault lasts through the undo and the printed commands. The Goal must take
// writes all the same, unless the fault is in the way of an effect that no undo can do without.
func TestLastingFaultsInMoves(t *testing.T) {
	for _, c := range slices.Concat(crossings, between, wholeMoves) {
		if c.run[0] == "grant" || c.run[0] == "revoke" || testing.Short() && !slices.Contains(sampledMoves, c.name) {
			continue
		}
		t.Run(c.name, func(t *testing.T) {
			from := prepareSmallScenario(t, c)
			eachLastingFault(t, traceOf(t, c, from), 5, func(t *testing.T, mode faultMode, n int) {
				m := newFaultedMove(t, c, from)
				m.disk.mode, m.disk.from = mode, n
				m.try()
			})
		})
	}
}

func scenarioNamed(name string) crashScenario {
	all := slices.Concat(crossings, between, wholeMoves)
	return all[slices.IndexFunc(all, func(c crashScenario) bool { return c.name == name })]
}

// effectNumber is the number of the first effect that matches.
func effectNumber(t *testing.T, trace []string, pattern string) int {
	t.Helper()
	i := slices.IndexFunc(trace, regexp.MustCompile(pattern).MatchString)
	if i < 0 {
		t.Fatalf("no effect matches %s", pattern)
	}
	return i + 1
}

var inFolder = faultModes[1]

// The faults that once left a Goal frozen, whatever the sample of a short run is.
func TestAFailedCleanUpDoesNotBlockTheUnfreeze(t *testing.T) {
	for name, pattern := range map[string]string{
		"files-cutover":         `^\d+ sync .*/staging/.*\.sqlite$`,
		"files-cutover-journal": `^\d+ sync .*/staging/.*/authority-store-`,
		"cutover":               `^\d+ rename .*\.sqlite -> authority/`,
		"rollback":              `^\d+ rename authority/sqlite-v0/authority-`,
		"abort":                 `^\d+ rename .*manifest.json$`,
		"files-abort":           `^\d+ rename .*/quarantine/`,
	} {
		t.Run(name, func(t *testing.T) {
			c := scenarioNamed(name)
			from := prepareSmallScenario(t, c)
			m := newFaultedMove(t, c, from)
			m.disk.mode, m.disk.from = inFolder, effectNumber(t, traceOf(t, c, from), pattern)
			if m.try(); !m.written {
				t.Error("nobody could write while the fault lasted")
			}
		})
	}
}

// The abort quarantines the candidate, and can then write neither the selector nor the manifest.
func TestAnAbortThatFailedUnrecordedIsAdvisedAgain(t *testing.T) {
	c := scenarioNamed("abort-sqlite-file")
	from := prepareSmallScenario(t, c)
	m := newFaultedMove(t, c, from)
	m.disk.mode, m.disk.from = faultModes[0], effectNumber(t, traceOf(t, c, from), `^\d+ sync .*manifest.json.tmp`)
	m.try()
}

func TestThePreviewOfPromoteRefusesAQuarantinedCopy(t *testing.T) {
	c := scenarioNamed("abort-sqlite-file")
	from := prepareSmallScenario(t, c)
	m := newFaultedMove(t, c, from)
	m.disk.mode, m.disk.from = faultModes[0], effectNumber(t, traceOf(t, c, from), `^\d+ sync .*manifest.json.tmp`)
	m.disk.execute(m.line("abort"))
	m.disk.fault = lastingFault{}
	if preview := m.disk.run(m.line("promote")); preview.ReasonCode != "candidate_missing" || e2e.CommandIn(preview.Next.Argv) != "abort" {
		t.Errorf("promote: %s, then %v", preview.ReasonCode, preview.Next)
	}
}

func TestResumeAdvisesTheLimitOfTheCutoverThatItUndid(t *testing.T) {
	c := scenarioNamed("files-cutover")
	from := prepareSmallScenario(t, c)
	m := newFaultedMove(t, c, from)
	m.disk.mode, m.disk.from = inFolder, effectNumber(t, traceOf(t, c, from), `^\d+ rename .*\.sqlite -> authority/`)
	m.disk.mode.of = func(effect) lastingFault {
		return lastingFault{folder: filepath.Join(m.world.root, "authority-transition", "loopx-migrate"), errno: syscall.EPERM}
	}
	m.disk.execute(m.line(c.run...))
	m.disk.fault = lastingFault{}
	if answer := m.disk.execute(m.line("resume")); answer.ReasonCode != "cutover_undone" || !strings.Contains(strings.Join(answer.Next.Argv, " "), "--max-stall 1m") {
		t.Errorf("resume: %s, then %v", answer.ReasonCode, answer.Next)
	}
}

func TestAStepIsNotResumedAfterAnUnrecordedAbort(t *testing.T) {
	c := scenarioNamed("promote-sqlite-file")
	from := prepareSmallScenario(t, c)
	m := newFaultedMove(t, c, from)
	m.disk.mode, m.disk.from = inFolder, effectNumber(t, traceOf(t, c, from), `^\d+ rename .*manifest.json$`)+1
	m.disk.execute(m.line("promote"))
	m.disk.execute(m.line("abort"))
	m.commit("sqlite")
	m.disk.fault = lastingFault{}
	if answer := m.disk.execute(m.line("resume")); answer.ReasonCode != "fence_lost" || m.world.check(m.acknowledged) != "sqlite" {
		t.Errorf("resume answered %s, and %q takes writes", answer.ReasonCode, m.world.acceptingStore())
	}
	m.finish()
}

// An undo that could not put the state file back is finished later. What was written there meanwhile stays.
func TestALateCleanUpKeepsAnEditOfTheStateFile(t *testing.T) {
	c := scenarioNamed("files-rollback")
	from := prepareSmallScenario(t, c)
	m := newFaultedMove(t, c, from)
	m.disk.mode, m.disk.from = inFolder, effectNumber(t, traceOf(t, c, from), `^\d+ syncdir project$`)
	m.disk.execute(m.line(c.run...))
	text, err := os.ReadFile(m.world.state())
	if err != nil || m.world.writable() != "sqlite" {
		t.Fatalf("%q takes writes: %v", m.world.writable(), err)
	}
	text = append(text, "\nA note that exists only here.\n"...)
	e2e.WriteFile(t, m.world.state(), text)
	m.world.prose = proseOf(string(text))
	sound := &brokenDisk{t: t, world: m.world}
	sound.execute(m.line("resume"))
	if !slices.ContainsFunc(sound.trace, func(line string) bool { return strings.HasSuffix(line, "STATE.md.ts-effect.lock") }) {
		t.Error("the files were put back without LoopX's locks")
	}
	m.finish()
}

// Beside a database that cannot leave, LoopX finds the journal only by a selector. No attempt may take that away.
func TestTheSelectorStaysWhileADatabaseIsInTheWay(t *testing.T) {
	c := scenarioNamed("cutover")
	from := prepareSmallScenario(t, c)
	m := newFaultedMove(t, c, from)
	m.disk.mode, m.disk.from = inFolder, effectNumber(t, traceOf(t, c, from), `^\d+ rename .*\.sqlite -> authority/`)+1
	m.try()
	removed := slices.ContainsFunc(m.disk.trace, func(line string) bool { return strings.Contains(line, " remove authority/provider-") })
	if removed || !m.written {
		t.Errorf("the selector was removed: %v; an agent could write: %v", removed, m.written)
	}
}

// Whatever folder or kind of effect a move uses behind the fence: if that fails from the start, nothing is frozen.
func TestEverythingIsTriedBeforeTheFreeze(t *testing.T) {
	t.Setenv("LOOPX_MIGRATE_TRIAL", "1")
	const onSelector = `^\d+ (rename .* -> |remove )authority/provider-[0-9a-f]+\.json$`
	selector, migration := regexp.MustCompile(onSelector), regexp.MustCompile(`/mig-.*`)
	for _, name := range []string{"cutover", "rollback", "files-cutover", "files-cutover-journal", "files-rollback", "files-freeze", "cutover-sqlite-file"} {
		t.Run(name, func(t *testing.T) {
			c := scenarioNamed(name)
			from := prepareSmallScenario(t, c)
			trace := traceOf(t, c, from)
			frozen := trace[effectNumber(t, trace, onSelector):]
			if end := slices.IndexFunc(frozen, selector.MatchString); end >= 0 {
				frozen = frozen[:end+1]
			}
			faults := map[lastingFault]bool{}
			for _, line := range frozen {
				if e := parseEffect(line); e.kind != "commit" && !strings.Contains(line, "/outcomes") {
					faults[lastingFault{kind: e.kind}] = true
					for _, path := range e.paths {
						faults[lastingFault{folder: migration.ReplaceAllString(filepath.Dir(path), "")}] = true
					}
				}
			}
			for fault := range faults {
				m := newFaultedMove(t, c, from)
				if m.disk.fault = (lastingFault{kind: fault.kind, errno: syscall.EIO}); fault.folder != "" {
					m.disk.fault.folder = filepath.Join(m.world.root, fault.folder)
				}
				answer := m.disk.execute(m.line(c.run...))
				if answer.Exit != 0 && m.world.writable() != c.ends && slices.ContainsFunc(m.disk.performed, selector.MatchString) {
					t.Errorf("the Goal was frozen before %+v was noticed", fault)
				}
			}
		})
	}
}

// traceOf lists the effects of a scenario without a fault.
func traceOf(t *testing.T, c crashScenario, from *crashGoal) []string {
	t.Helper()
	m := newFaultedMove(t, c, from)
	if answer := m.disk.execute(m.line(c.run...)); answer.Exit != 0 || len(m.disk.trace) == 0 {
		t.Fatalf("without a fault: %s: %s", answer.ReasonCode, answer.Sentence)
	}
	return m.disk.trace
}

func prepareSmallScenario(t *testing.T, c crashScenario) *crashGoal {
	t.Helper()
	if c.files {
		return prepareScenario(t, c)
	}
	s := newCrashGoal(t, filepath.Join(t.TempDir(), "runtime"), nil)
	createJournalGoal(t, s.world.root, fixture.History(7, 4, 2, 20))
	s.acknowledged = operations(t, s.world.journal())
	return c.prepare(s)
}

// faultedMove is one scenario on its own copy of a Goal.
type faultedMove struct {
	*crashGoal
	crashScenario
	disk    *brokenDisk
	written bool
}

func newFaultedMove(t *testing.T, c crashScenario, from *crashGoal) *faultedMove {
	t.Helper()
	original := *from
	original.t = t
	s, drop := original.copy()
	t.Cleanup(drop)
	return &faultedMove{crashGoal: s, crashScenario: c, disk: &brokenDisk{t: t, world: s.world}}
}

func (m *faultedMove) line(words ...string) []string {
	line := operator{world: m.world}.line("--lock-timeout=1s")
	if m.world.database != nil {
		line = append(line, "--tenant=harbour", "--postgres="+e2e.ServerURL(m.world.database))
	}
	return append(line, m.targeted(words)...)
}

func (m *faultedMove) try() {
	command, wasLive := m.crashScenario.run[0], m.world.writable() != ""
	answer := m.disk.execute(m.line(m.crashScenario.run...))
	if m.disk.fault == (lastingFault{}) {
		m.t.Fatal("the fault never began")
	}
	if answer.Exit == 0 && m.world.writable() != m.ends {
		m.t.Errorf("%s succeeded, and %q takes writes", command, m.world.writable())
	}
	// A step of a frozen Goal may leave it frozen, and so may a freeze that has frozen it.
	mayStayFrozen := command != "abort" && !wasLive || command == "freeze" && m.crashGoal.run(nil, "status").Facts.Migration.Phase == "frozen"
	if !mayStayFrozen {
		m.requireWrites(command, wasLive)
	}
	m.disk.printed(m.line("status"), func(printed string) {
		if printed == "abort" || command == "cutover" || command == "rollback" {
			m.requireWrites(printed, false)
		}
	})
	m.finish()
}

// finish follows the printed commands after the fault has ended, and then repeats the move.
func (m *faultedMove) finish() {
	m.disk.from, m.disk.fault = 0, lastingFault{}
	o := operator{t: m.t, world: m.world, acknowledged: m.acknowledged, end: func(kind string) {
		m.world.check(m.acknowledged)
		m.commit(kind)
	}}
	if m.world.database != nil {
		o.server = e2e.ServerURL(m.world.database)
	}
	if deadEnd := o.followAdvice("status"); deadEnd != "" {
		m.t.Fatalf("after the fault has ended: %s", deadEnd)
	}
	m.repeatMove()
}

// wholeMove returns the one command that does what the user of a scenario came for, and the store that it ends in.
func (c crashScenario) wholeMove() (command []string, ends string) {
	if c.run[0] == "cutover" || c.run[0] == "rollback" {
		return c.run, c.ends
	}
	for _, step := range slices.Backward(append(slices.Clone(c.setup), c.run)) {
		if to := slices.Index(step, "--to"); to >= 0 {
			if ends = strings.TrimSuffix(step[to+1], ":"); ends == "postgres" {
				command, ends = toServer("cutover", "--max-stall", "1m"), "postgresql"
			} else {
				command = []string{"cutover", "--to", step[to+1], "--max-stall", "1m"}
			}
			if slices.Contains(step, "--writers-stopped") {
				command = append(command, "--writers-stopped")
			}
			break
		}
	}
	return command, ends
}

// repeatMove requires that the move succeeds as it was first typed: nothing that a failed attempt left may be in its way.
func (m *faultedMove) repeatMove() {
	m.t.Helper()
	command, ends := m.wholeMove()
	if m.world.writable() == ends {
		return
	}
	answer := m.disk.run(m.line(command...))
	if answer.Exit == 0 {
		answer = m.disk.run(answer.Next.Argv)
	}
	if answer.Exit != 0 || m.world.check(m.acknowledged) != ends {
		m.t.Errorf("the repeated %s ended with %s: %s %v", command[0], answer.ReasonCode, answer.Sentence, answer.Facts.Holds)
	}
}

// requireWrites fails unless an agent can write, or the fault excuses the wait. A command that had
// LoopX's locks when it froze the Goal has no excuse in them.
func (m *faultedMove) requireWrites(command string, hadLocks bool) {
	m.t.Helper()
	m.world.check(m.acknowledged)
	if kind := m.world.writable(); kind != "" {
		m.commit(kind)
		return
	}
	needed := m.neededForWrites()
	if command == "abort" && m.crashScenario.run[0] == "promote" && m.undo == "sqlite" { // its fence is lifted by a write in its own folder
		needed = append(needed, effectOn("commit", m.world.sqlite()))
	}
	if !hadLocks {
		needed = append(needed, neededForLocks(m.world.root, filepath.Dir(m.world.state()), m.world.leases())...)
	}
	if !m.disk.excuses(needed) {
		m.t.Errorf("nobody can write after %s, although the fault %+v prevents none of %v", command, m.disk.fault, needed)
	}
}

// commit makes the one write of an agent that the rest of the recovery has to keep.
func (m *faultedMove) commit(kind string) {
	const id = "todo_zz_other"
	if m.written {
		return
	}
	m.written, m.acknowledged = true, append(slices.Clone(m.acknowledged), id)
	if kind == "legacy" {
		m.world.addTodo(id)
		return
	}
	store := m.world.openStore(kind)
	defer store.Close()
	head, err := store.Load(m.t.Context())
	if err == nil && m.world.files {
		head.Projection, err = withTodo(head.Projection, id)
	}
	if err == nil {
		_, err = store.Commit(m.t.Context(), authority.CommitRequest{Expected: head.Revision, OperationID: id, Events: []byte("[]"),
			Projection: head.Projection, Receipts: []byte("[]")})
	}
	if err != nil {
		m.t.Fatalf("%s refused a write: %v", kind, err)
	}
}

// neededForWrites lists the effects on the selector, the writer fence and the stores that are left until
// the Goal is as it was, or is finished if the new store has been published.
func (m *faultedMove) neededForWrites() []effect {
	w, old := m.world, cmp.Or(m.undo, m.ends)
	needed, frozen := neededForSelector(w.selector())
	if w.files && (old == "legacy" || !frozen) {
		needed = append(needed, effectOn("remove", filepath.Join(w.root, "authority-transition", "file-v0", "legacy-writer-fence")))
	}
	if old == "sqlite" || old == "postgresql" || w.database != nil && !frozen {
		needed = append(needed, effectOn("commit"))
	}
	if home := w.path(old); home != "" && !isThere(home) {
		_ = filepath.WalkDir(w.root, func(path string, _ fs.DirEntry, _ error) error {
			if filepath.Base(path) == filepath.Base(home) && !strings.Contains(path, "/staging/") {
				needed = append(needed, effectOn("rename", path, home))
			}
			return nil
		})
	}
	switch { // without a selector LoopX would take the journal for the authority, and refuse one beside a database
	case old == "legacy" && isThere(w.journal()):
		needed = append(needed, effectOn("rename", w.journal()))
	case old == "file" && isThere(w.sqlite()): // moving the database and writing a selector both take these
		needed = append(needed, effectOn("sync", w.selector()), effectOn("rename", w.selector()))
	}
	return needed
}

func isThere(path string) bool {
	_, err := os.Lstat(path)
	return err == nil
}
