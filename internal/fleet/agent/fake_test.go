package agent

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/riverqueue/river"
	"github.com/riverqueue/river/rivertype"

	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/fleet"
	"github.com/loopx-project/loopx-migrate/internal/fleet/child"
	"github.com/loopx-project/loopx-migrate/internal/fleet/ledger"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
)

// fakeScript names the file with the commands that this binary expects as loopx-migrate, one a line, each
// with its answer. It fails at any other command.
const fakeScript = "AGENT_TEST_SCRIPT"

// facts are those of a status, and of refusals, by the word that a script has for them.
var facts = map[string]string{
	"live":               `{"state": "none", "live": true}`,
	"frozen":             `{"state": "frozen", "live": false, "authority": {"reason_code": "migration_frozen"}}`,
	"running":            `{"state": "unfinished", "live": false, "running": {"command": "cutover", "process": 7}}`,
	"moved":              `{"state": "promoted", "live": true, "migration": {"phase": "promoted", "promotion": {"operation_id": "fleet-r1-1"}}}`,
	"back":               `{"state": "rolled_back", "live": true, "migration": {"phase": "rolled_back"}}`,
	"hold":               `{"holds": [{"code": "text_over_500", "record": "todo_a", "acceptable": true}, {"code": "no_space", "record": "disk"}]}`,
	"behind":             `{"live": true, "display": {"committed": 231, "shown": 230, "pending": true}}`,
	"file":               `{"live": true, "authority": {"kind": "file"}}`,
	"plan":               `{"plan": {"source": {"kind": "file", "cursor": 231}}}`,
	"unused":             `{"live": true, "cursor": "231"}`,
	"used":               `{"live": true, "cursor": "232"}`,
	"lease":              `{"holds": [{"code": "lease_active", "record": "todo_a"}, {"code": "legacy_read_only_in_loopx_2_1", "record": "crane", "acceptable": true}]}`,
	"lost":               `{"holds": [{"code": "commits_lost", "record": "231", "acceptable": true}]}`,
	"unrehearsed":        `{"holds": [{"code": "rehearsal_missing", "record": "postgresql", "acceptable": true}]}`,
	"outdated":           `{"holds": [{"code": "rehearsal_outdated", "record": "too_old"}]}`,
	"changes":            `{"notes": [{"label": "After the move", "text": "ana gets turns"}, {"label": "git"}]}`,
	"checked":            `{"state": "promoted", "live": true, "loopx": {"status": "checked", "version": "2.1.1"}}`,
	"fits":               `{"state": "promoted", "live": true, "health": {"agents_can_work": "yes"}, "loopx": {"status": "compatible", "version": "2.1.1"}}`,
	"upgraded":           `{"state": "promoted", "live": true, "health": {"agents_can_work": "yes"}, "loopx": {"status": "compatible", "version": "2.2.0"}}`,
	"writers":            `{"holds": [{"code": "writers_not_stopped", "record": "operator"}]}`,
	"loopx_too_old":      `{"state": "promoted", "live": true, "health": {"agents_can_work": "no", "reason_code": "loopx_too_old"}}`,
	"loopx_check_failed": `{"state": "promoted", "live": true, "health": {"agents_can_work": "no", "reason_code": "loopx_check_failed"}}`,
	"loopx_unreachable":  `{"state": "none", "live": true, "health": {"agents_can_work": "unknown", "reason_code": "loopx_unreachable"}}`,
	"io_error":           `{"state": "promoted", "live": true, "health": {"agents_can_work": "unknown", "reason_code": "io_error"}}`,
	"estimated":          `{"expected_stall_ms": 1500}`,
	"stall_too_long":     `{"expected_stall_ms": 2813}`,
	"unchecked":          `{"loopx": {"status": "not_checked"}}`,
	"done":               `{"result": {"cursor": "231", "outage_ms": "58"}}`,

	"needs_service_runtime": `{"holds": [{"code": "needs_service_runtime", "detail": "agents would stop"}]}`,

	"no_space": `{"holds": [{"code": "text_over_500", "detail": "long"}, {"code": "no_space", "detail": "it is full"}]}`,

	"rehearsal_missing": `{"holds": [{"code": "rehearsal_missing"}, {"code": "lease_active", "detail": "leased"}]}`,
}

// fake answers as the script says, and returns the exit status.
func fake(script string, args []string) int {
	text, err := os.ReadFile(script)
	if err != nil || strings.HasPrefix(string(text), "UNEXPECTED") {
		return 99
	}
	line, rest, _ := strings.Cut(string(text), "\n")
	if err := os.WriteFile(script, []byte(rest), 0o600); err != nil {
		return 99
	}
	words := slices.DeleteFunc(slices.Clone(args), func(arg string) bool { return strings.HasPrefix(arg, "--") && strings.Contains(arg, "=") })
	command := words[0]
	if slices.Contains(words, "--execute") {
		command += "!"
	}
	if command == "report" && slices.Contains(words, "--rehearsal") {
		command += "+rehearsal"
	}
	if slices.Contains(words, "--check-loopx") {
		command += "+loopx"
	}
	var expected, word string
	var exit int
	if _, err := fmt.Sscan(line, &expected, &exit, &word); err != nil || !matches(expected, command) {
		_ = os.WriteFile(script, fmt.Appendf(nil, "UNEXPECTED %s instead of %q", strings.Join(words, " "), line), 0o600)
		return 99
	}
	if (command == "resume" || command == "abort") && !strings.Contains(strings.Join(words, " "), " --operation-id fleet-") {
		_ = os.WriteFile(script, fmt.Appendf(nil, "UNEXPECTED %s: if it were killed, it would be a person's", strings.Join(words, " ")), 0o600)
		return 99
	}
	if exit == 9 {
		_ = kill()
	}
	if limited := func(arg string) bool { return strings.HasPrefix(arg, "--timeout=") }; word == "hangs" && !slices.ContainsFunc(args, limited) {
		time.Sleep(time.Hour)
	}
	if words[0] == "report" {
		folder := words[len(words)-1]
		if os.MkdirAll(folder, 0o700) != nil || word == "large" && os.WriteFile(filepath.Join(folder, "manifest.json"), noise(ledger.LargestBundle), 0o600) != nil {
			return 99
		}
	}
	next := slices.Concat([]string{os.Args[0]}, args, []string{"--plan-digest", "sha256:0", "--execute"})
	if word == "other" {
		next = append(next, "--accept", "commits_lost:9")
	}
	answer := map[string]any{"schema_version": "loopx_migrate_result_v1", "exit": exit, "reason_code": word, "next": map[string]any{"argv": next}}
	if known, is := facts[word]; is {
		answer["facts"] = json.RawMessage(known)
	}
	if json.NewEncoder(os.Stdout).Encode(answer) != nil {
		return 99
	}
	return exit
}

// matches lets "status" stand for both kinds of it. "status-loopx" must not start LoopX, and "status+loopx" must.
func matches(expected, command string) bool {
	return command == strings.TrimSuffix(expected, "-loopx") || command == expected+"+loopx"
}

// noise is what no packing makes smaller.
func noise(size int) []byte {
	text := make([]byte, size)
	_, _ = rand.Read(text) // documented never to fail
	return text
}

func kill() error {
	self, err := os.FindProcess(os.Getpid())
	if err != nil {
		return err
	}
	return self.Kill()
}

// fakeLedger is a database with one request.
type fakeLedger struct {
	item  fleet.Item
	plan  fleet.Plan
	told  []fleet.State
	away  int // how many reports it will not take
	said  func(fleet.Progress)
	asked func()
	kept  bool // the evidence
	// bundle is what was kept of it.
	bundle []byte
}

func (p *fakeLedger) Item(context.Context, string) (fleet.Item, fleet.Plan, error) {
	if p.asked != nil {
		p.asked()
	}
	return p.item, p.plan, nil
}

func (p *fakeLedger) Say(_ context.Context, _ string, said fleet.Progress) error {
	if p.away > 0 {
		p.away--
		return failure.Unreachable("fleet_unreachable", "away", nil)
	}
	if p.said != nil {
		defer p.said(said)
	}
	p.item.Progress = said
	p.told = append(p.told, said.State)
	return nil
}

func (p *fakeLedger) ReportHealth(_ context.Context, _ string, h fleet.Health) error {
	p.item.Health = h
	return nil
}

func (*fakeLedger) Unseen(context.Context, string) ([]string, error) { return nil, nil }

func (*fakeLedger) Now() time.Time { return noon }

func (*fakeLedger) ensureClaim(context.Context) error { return nil }

func (p *fakeLedger) Keep(_ context.Context, _, _, _ string, bundle []byte) error {
	p.kept, p.bundle = true, bundle
	return nil
}

func (p *fakeLedger) Kept(context.Context, string) (bool, error)            { return p.kept, nil }
func (*fakeLedger) Report(context.Context, fleet.Agent, []fleet.Goal) error { return nil }

// noon is by the clock of the database. That of the host is an hour ahead.
var noon = time.Date(2026, 6, 1, 12, 0, 0, 0, time.UTC)

// newFakeAgent is an agent with a released request, whose program goes by a script.
func newFakeAgent(t *testing.T, script string) (*agent, *fakeLedger, string) {
	t.Helper()
	self, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	dir := t.TempDir()
	file := filepath.Join(dir, "script")
	if err := os.WriteFile(file, []byte(strings.ReplaceAll(script, ", ", "\n")), 0o600); err != nil {
		t.Fatal(err)
	}
	now := noon.Add(time.Hour)
	p := &fakeLedger{plan: fleet.Plan{Name: "spring", Target: "sqlite", Phase: fleet.Moving}}
	p.item.Request = fleet.Request{ID: "r1", Plan: "spring", Verb: fleet.Cutover, Key: fleet.Key{Host: "north", Registry: "harbour", Goal: "crane"}, Wave: 1, Released: &now}
	p.item.Progress.State = fleet.Ready
	return &agent{
		Settings: Settings{Registries: map[string]string{"harbour": "registry.json"}, Slots: 1, Folder: dir, Log: slog.New(slog.NewTextHandler(t.Output(), nil))},
		program:  child.Program{Path: self, Env: []string{fakeScript + "=" + file}}, requests: requestFolder(dir), ledger: p, host: "north", inventory: newInventory(map[string]int64{}),
		now: func() time.Time { return now }, runCtx: t.Context(), commandCtx: t.Context(), pause: func(context.Context, time.Duration) {},
	}, p, file
}

// What each end of a command means for its request, and what the agent does about it.
func TestEachExitStatus(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	const begun = "cutover 0 preview, "
	for name, c := range map[string]struct {
		script string
		looks  int // after which nothing is left to do, or the Goal moved
		told   []fleet.State
	}{
		"0":                          {begun + "cutover! 0 done", 1, []fleet.State{fleet.Running, fleet.Moved}},
		"3, in the preview":          {"cutover 3 hold", 1, []fleet.State{fleet.Held}},
		"3":                          {begun + "cutover! 3 hold, status 0 live", 1, []fleet.State{fleet.Running, fleet.Held}},
		"4":                          {begun + "cutover! 4 differs, status 0 live", 1, []fleet.State{fleet.Running, fleet.Differs}},
		"5 once":                     {begun + "cutover! 5 changed, status 0 live, " + begun + "cutover! 0 done", 2, []fleet.State{fleet.Running, fleet.Running, fleet.Running, fleet.Moved}},
		"5, it had run before":       {begun + "cutover! 5 operation_identity_mismatch, status 0 live", 1, []fleet.State{fleet.Running, fleet.Held}},
		"moved by hand":              {"cutover 3 already_authority", 1, []fleet.State{fleet.Moved}},
		"5 always":                   {strings.Repeat(begun+"cutover! 5 changed, status 0 live, ", 3), 3, []fleet.State{fleet.Running, fleet.Running, fleet.Running, fleet.Running, fleet.Running, fleet.Incident}},
		"6, and resume helps":        {begun + "cutover! 6 unproved, status 6 frozen, resume 0 preview, resume! 0 done, status 0 moved, status 0 moved, cutover! 0 done", 1, []fleet.State{fleet.Running, fleet.Moved}},
		"6, and only abort helps":    {begun + "cutover! 6 unproved, status 6 frozen, resume 3 nothing, status 6 frozen, abort 0 preview, abort! 0 done, status 0 live, status 0 live", 1, []fleet.State{fleet.Running, fleet.Returned}},
		"7":                          {begun + "cutover! 7 away, status 0 live, status 0 live, cutover! 0 done", 2, []fleet.State{fleet.Running, fleet.Later, fleet.Running, fleet.Moved}},
		"130":                        {begun + "cutover! 130 interrupted, status 0 live, status 0 live, cutover! 0 done", 2, []fleet.State{fleet.Running, fleet.Running, fleet.Running, fleet.Moved}},
		"1":                          {begun + "cutover! 1 broken, status 0 live", 1, []fleet.State{fleet.Running, fleet.Returned}},
		"killed":                     {begun + "cutover! 9 killed, status 6 frozen, resume 0 preview, resume! 0 done, status 0 moved, status 0 moved, cutover! 0 done", 1, []fleet.State{fleet.Running, fleet.Moved}},
		"killed, and resume too":     {begun + "cutover! 9 killed, status 6 frozen, resume 0 preview, resume! 9 killed, status 6 frozen, resume 0 preview, resume! 0 done, status 0 moved, status 0 moved, cutover! 0 done", 1, []fleet.State{fleet.Running, fleet.Moved}},
		"another line":               {"cutover 0 other", 1, []fleet.State{fleet.Incident}},
		"a child of a dead agent":    {begun + "cutover! 7 busy, status 6 running, status 6 running, status 0 moved, cutover! 0 done", 3, []fleet.State{fleet.Running, fleet.Running, fleet.Moved}},
		"moved, and nobody knows it": {"cutover 3 wrong_phase, status 0 moved, status 0 moved", 1, []fleet.State{fleet.Moved}},
	} {
		t.Run(name, func(t *testing.T) {
			if slices.Equal(c.told[max(len(c.told)-2, 0):], []fleet.State{fleet.Running, fleet.Moved}) { // its evidence is next, which has a test of its own
				c.script, c.told = c.script+", status 0 live, report 7 away", append(c.told, fleet.Moved)
			}
			a, p, script := newFakeAgent(t, c.script)
			looks := 0
			for again := time.Duration(0); again != delayForever && p.item.Progress.State != fleet.Moved && looks < 10; looks++ {
				again = a.processRequest(t.Context(), "r1", 1)
			}
			left, err := os.ReadFile(script)
			if err != nil || len(left) > 0 || looks != c.looks || !slices.Equal(p.told, c.told) {
				t.Errorf("after %d looks it told %v, and the script has left %q, %v", looks, p.told, left, err)
			}
		})
	}
}

// When a request may begin, and what is done about one that may not.
func TestWhenARequestBegins(t *testing.T) {
	t.Parallel()
	const moves = "cutover 0 preview, cutover! 0 done, status 0 live, report 7 away"
	for name, c := range map[string]struct {
		script string
		change func(*fakeLedger)
		again  time.Duration
		told   []fleet.State
	}{
		"not released":         {"cutover 0 preview", func(p *fakeLedger) { p.item.Released = nil }, delayForever, []fleet.State{fleet.Ready}},
		"not released, held":   {"cutover 3 hold", func(p *fakeLedger) { p.item.Released = nil }, delayForever, []fleet.State{fleet.Held}},
		"not released, away":   {"cutover 7 away", func(p *fakeLedger) { p.item.Released = nil }, delayBackoff, []fleet.State{fleet.Later}},
		"not released, frozen": {"cutover 3 wrong_phase, status 6 frozen", func(p *fakeLedger) { p.item.Released = nil }, delayMedium, []fleet.State{fleet.Later}},
		"paused":               {"", func(p *fakeLedger) { p.plan.Phase = fleet.Paused }, delayMedium, nil},
		"stopped":              {"", func(p *fakeLedger) { p.plan.Phase = fleet.Stopped }, delayForever, nil},
		"held, stopped":        {"", func(p *fakeLedger) { p.plan.Phase, p.item.Progress.State = fleet.Stopped, fleet.Held }, delayLong, nil},
		"a way back, stopped":  {"rollback 0 preview, rollback! 0 done", func(p *fakeLedger) { p.plan.Phase, p.item.Verb = fleet.Stopped, fleet.Rollback }, delayShort, []fleet.State{fleet.Running, fleet.Moved}},
		"a rollback plan, paused": {"", func(p *fakeLedger) {
			p.plan.Phase, p.plan.Reverts, p.item.Verb = fleet.Paused, "winter", fleet.Rollback
		}, delayMedium, nil},
		"five minutes too soon": {"", func(p *fakeLedger) { p.plan.Limits.From, p.plan.Limits.Until = 12*60+5, 13*60 }, 5 * time.Minute, nil},
		"within its hours":      {moves, func(p *fakeLedger) { p.plan.Limits.From, p.plan.Limits.Until = 11*60, 13*60 }, delayShort, []fleet.State{fleet.Running, fleet.Moved, fleet.Moved}},
		"closed":                {"", func(p *fakeLedger) { p.item.Closed = &noon }, delayForever, nil},
		"given back before":     {"", func(p *fakeLedger) { p.item.Progress.State = fleet.Returned }, delayForever, nil},
		"no such registry":      {"", func(p *fakeLedger) { p.item.Registry = "quay" }, delayForever, []fleet.State{fleet.Held}},
		"no server for Goals":   {"", func(p *fakeLedger) { p.plan.Target = "postgresql" }, delayForever, []fleet.State{fleet.Held}},
	} {
		t.Run(name, func(t *testing.T) {
			a, p, script := newFakeAgent(t, c.script)
			c.change(p)
			again := a.processRequest(t.Context(), "r1", 1)
			if left, err := os.ReadFile(script); err != nil || len(left) > 0 || again != c.again || !slices.Equal(p.told, c.told) {
				t.Errorf("it looks again after %s and told %v; the script has left %q, %v", again, p.told, left, err)
			}
		})
	}
}

// What a busy machine did is left to River to retry, before a person has to look.
func TestABusyMachine(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	const once = "cutover 0 preview, cutover! 3 stall_exceeded, status 0 live, "
	a, p, script := newFakeAgent(t, strings.Repeat(once, 5)+"cutover 3 database_open")
	for attempt := 1; attempt <= 6; attempt++ {
		err := (&worker{agent: a}).Work(t.Context(), job(attempt))
		snooze, snoozed := errors.AsType[*river.JobSnoozeError](err)
		if attempt < 6 && !strings.HasPrefix(fmt.Sprint(err), "stall_exceeded") || attempt == 6 && (!snoozed || snooze.Duration != 5*time.Minute) {
			t.Fatalf("attempt %d: %s, %v", attempt, p.item.Progress.State, err)
		}
	}
	if left, err := os.ReadFile(script); err != nil || len(left) > 0 || p.item.Progress.State != fleet.Held {
		t.Errorf("%s; the script has left %q, %v", p.item.Progress.State, left, err)
	}
}

// A command that ended before it changed anything does not run any more when its plan was stopped.
func TestStoppedBeforeAnythingHappened(t *testing.T) {
	t.Parallel()
	a, p, script := newFakeAgent(t, "cutover 0 preview, cutover! 130 interrupted, status 0 live, status 0 live")
	a.processRequest(t.Context(), "r1", 1)
	p.plan.Phase = fleet.Stopped
	again := a.processRequest(t.Context(), "r1", 1)
	if left, err := os.ReadFile(script); err != nil || len(left) > 0 || again != delayForever || p.item.Progress.State != fleet.Ready {
		t.Errorf("%s, again after %s; the script has left %q, %v", p.item.Progress.State, again, left, err)
	}
}

// A Goal that can be neither finished nor given back is tried again until it can.
func TestAnIncidentIsNotLeftAlone(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	const stuck = "resume 6 unproved, status 6 frozen, abort 6 unproved, status 6 frozen, "
	a, p, script := newFakeAgent(t, "cutover 0 preview, cutover! 6 unproved, status 6 frozen, "+stuck+stuck+stuck+
		"status 6 frozen, "+stuck+"resume 6 unproved, status 6 frozen, abort 0 preview, abort! 0 done, status 0 live, status 0 live")
	for _, want := range []struct {
		again time.Duration
		state fleet.State
	}{{delayMedium, fleet.Incident}, {delayForever, fleet.Returned}} {
		if again := a.processRequest(t.Context(), "r1", 1); again != want.again || p.item.Progress.State != want.state {
			t.Fatalf("%s, again after %s", p.item.Progress.State, again)
		}
	}
	if left, err := os.ReadFile(script); err != nil || len(left) > 0 {
		t.Errorf("the script has left %q, %v", left, err)
	}
}

// What was accepted is said to the program, and not where its hold is gone.
func TestWhatWasAccepted(t *testing.T) {
	t.Parallel()
	a, p, script := newFakeAgent(t, "cutover 2 acceptance_without_hold, cutover 3 hold, cutover 0 preview, cutover! 0 done, status 0 live, report 7 away")
	p.item.Accepted = []fleet.Finding{
		{Code: "text_over_500", Record: "todo_a", Owner: "ada", Reason: "known"}, {Code: "text_over_500", Record: "gone", Owner: "bob", Reason: "known"},
	}
	a.processRequest(t.Context(), "r1", 1)
	if left, err := os.ReadFile(script); err != nil || len(left) > 0 {
		t.Fatalf("the script has left %q, %v", left, err)
	}
	s, err := a.requests.load(p.item)
	if err != nil {
		t.Fatal(err)
	}
	line := strings.Join(s.Line, " ")
	if !strings.Contains(line, "--accept text_over_500:todo_a --owner ada --reason known") || strings.Contains(line, "gone") {
		t.Error(line)
	}
	if got := strings.Join(acceptFlags(p.item.Accepted), " "); got != "--accept text_over_500:todo_a --accept text_over_500:gone --owner ada, bob --reason known" {
		t.Error(got)
	}
}

// A moved Goal is settled when every check has passed, and what passed is not looked at again.
func TestSettling(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	all := requiredChecks(fleet.Cutover)
	a, p, script := newFakeAgent(t, "")
	ended := a.now().Add(-time.Minute)
	p.plan.Limits.Soak = time.Hour
	p.item.Progress = fleet.Progress{Request: "r1", State: fleet.Moved, Cursor: "231", Ended: &ended, Missing: all}
	a.inventory.inspections[fleet.Key{Registry: "harbour", Goal: "crane"}] = inspection{journal: os.Args[0]} // it came from there, and nobody writes there now
	for _, c := range []struct {
		script string
		code   string
		left   []fleet.Check
	}{
		{"status 0 live, report 7 away", "away", all},
		{"status 0 file", "moved_elsewhere", all},
		{"status 0 live, report 0 done, manifest 3 damaged", "damaged", all},
		{"status 0 behind, manifest 0 done, project 0 preview, project! 3 refused", "refused", all[1:]},
		{"status 0 behind, project 0 preview, project! 0 done, rollback 3 lost", "lost", all[2:]},
		{"status 0 live, rollback 3 hold", "hold", all[2:]},
		{"status 0 unused, rollback 3 lease", "not_used_yet", all[3:]},
		{"status 0 unused", "not_used_yet", all[3:]},
		{"status 0 used", "done", nil},
	} {
		if err := os.WriteFile(script, []byte(strings.ReplaceAll(c.script, ", ", "\n")), 0o600); err != nil {
			t.Fatal(err)
		}
		again := a.processRequest(t.Context(), "r1", 1)
		left, err := os.ReadFile(script)
		now := p.item.Progress
		failed := !slices.Contains([]string{"away", "not_used_yet", "done"}, c.code)
		if err != nil || len(left) > 0 || now.Code != c.code || !slices.Equal(now.Missing, c.left) || (again == delayForever) != (c.left == nil || failed) || p.item.Health.Failed != failed {
			t.Fatalf("after %q: %s, missing %v, again after %s; the script has left %q, %v", c.script, now.Code, now.Missing, again, left, err)
		}
		p.item.Health = fleet.Health{} // an operator has repaired it
	}
	if holds := p.item.Progress.RollbackHolds; !slices.Equal(holds, []string{"legacy_read_only_in_loopx_2_1"}) {
		t.Error("holds of its rollback:", holds)
	}
	if told := []fleet.State{fleet.Moved, fleet.Moved, fleet.Moved, fleet.Moved, fleet.Moved, fleet.Moved, fleet.Moved, fleet.Settled}; !slices.Equal(p.told, told) {
		t.Errorf("it told %v", p.told)
	}
}

// Evidence that is too large for the database stays on its host, and keeps no Goal from being settled.
func TestLargeEvidence_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	a, p, _ := newFakeAgent(t, "status 0 live, report 0 large")
	ended := a.now()
	p.item.Progress = fleet.Progress{Request: "r1", State: fleet.Moved, Ended: &ended}
	a.processRequest(t.Context(), "r1", 1)
	if p.item.Progress.State != fleet.Settled || !p.kept || p.bundle != nil || !there(filepath.Join(a.Folder, "r1.evidence.zip")) {
		t.Errorf("%+v; kept: %v, with %d bytes", p.item.Progress, p.kept, len(p.bundle))
	}
}

func job(attempt int) *river.Job[ledger.Job] {
	return &river.Job[ledger.Job]{JobRow: &rivertype.JobRow{Attempt: attempt}, Args: ledger.Job{Request: "r1"}}
}

// A second job for a request that is being worked on waits, and does not begin it again.
func TestALongMove(t *testing.T) {
	t.Parallel()
	a, p, _ := newFakeAgent(t, "")
	p.plan.Phase = fleet.Stopped
	var second error
	p.asked = func() {
		p.asked = func() { t.Error("it was begun twice") }
		second = (&worker{agent: a}).Work(t.Context(), job(1))
	}
	if err := (&worker{agent: a}).Work(t.Context(), job(1)); err != nil || !errors.Is(second, &river.JobSnoozeError{}) {
		t.Error(err, second)
	}
}

// A move that kept agents waiting for longer than allowed is told. The commands do not see the fleet's password.
func TestALongStall(t *testing.T) {
	a, p, _ := newFakeAgent(t, "cutover 0 preview, cutover! 0 done, status 0 live, report 7 away")
	p.plan.Limits.Stall = 50 * time.Millisecond
	a.processRequest(t.Context(), "r1", 1)
	want := fleet.Finding{Code: "stall_over_limit", Record: "58ms", Detail: "agents could not write for 58ms, and the limit was 50ms"}
	if found := p.item.Progress.Findings; !slices.Equal(found, []fleet.Finding{want}) {
		t.Errorf("%+v", found)
	}
	if next, saved := a.inventory.expectedStall("sqlite harbour/crane"), a.requests.longestStalls(); next != nil || len(saved) > 0 { // no later plan could start
		t.Error("the next move is expected to take as long, after a restart:", saved)
	}
	t.Setenv("PGPASSWORD", "secret")
	t.Setenv("LOOPX_FLEET_DATABASE", "postgres://agent_north:hidden@db/fleet")
	t.Setenv("LOOPX_MIGRATE_RUNTIME_ROOT", "/hidden")
	for server, seen := range map[string]bool{"": false, "postgres://db/goals": true} {
		given := strings.Join(childEnvironment(Settings{Postgres: server}), "\n")
		if strings.Contains(given, "PGPASSWORD=secret") != seen || strings.Contains(given, "hidden") {
			t.Errorf("with %q the commands see a password or a place that is not theirs", server)
		}
	}
}
