//go:build faultinject

package crashtest

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// truth runs status and fails unless it says what is seen from outside.
func (s *crashGoal) truth() reply {
	s.t.Helper()
	accepting := s.world.check(s.acknowledged)
	r := s.run(nil, "status")
	said := r.Facts.Authority.Kind
	if r.Facts.Authority.Blocked {
		said = ""
	}
	fenced := accepting == "" && (said == "sqlite" || said == "postgresql")
	// Between the frozen selector and the writer fence an old LoopX still writes the files.
	unfenced := accepting == "legacy" && said == ""
	if said != accepting && !fenced && !unfenced {
		s.t.Fatalf("status says %q is the authority, a writer would write to %q", said, accepting)
	}
	return r
}

// undisturbed counts the durable effects of an undisturbed run, and names them.
func undisturbed(t *testing.T, c crashScenario, from *crashGoal) []string {
	s, drop := from.copy()
	defer drop()
	trace := filepath.Join(t.TempDir(), "trace")
	line := s.previewCommand(s.targeted(c.run)...)
	if r := s.execScenario(c, []string{"LM_FAULT_TRACE=" + trace, "LM_FAULT_ROOT=" + s.world.root}, line); r.Exit != 0 {
		t.Fatalf("undisturbed %v: exit %d %s: %s", c.run, r.Exit, r.ReasonCode, r.Sentence)
	}
	if got := s.world.check(s.acknowledged); got != c.ends {
		t.Fatalf("undisturbed %v ends with %q accepting writes, want %q", c.run, got, c.ends)
	}
	text, err := os.ReadFile(trace)
	if err != nil {
		t.Fatal(err)
	}
	return strings.Split(strings.TrimSpace(string(text)), "\n")
}

// Every durable effect of every command is broken in every way: the process is
// killed before it, killed in the middle of a write, or the effect fails. Each time
// what is seen from outside holds, status says it, and the Goal can be led out.
// In a short run the order of all effects is still compared with the published one; broken
// are those that change a store, the selector or the record, and one of shortStride others.
// A sampled scenario breaks only one of sampledStride of them.
func TestEveryEffectBroken(t *testing.T) {
	for _, c := range slices.Concat(crossings, between, preCopies, preselections) {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			from := prepareScenario(t, c)
			names := undisturbed(t, c, from)
			if c.isLate {
				c.firstLock = effectNumber(t, names, "shadow-management-")
				names = undisturbed(t, c, from)
			}
			published := matrix{command: c.name}
			if c.sampled {
				published.all = len(names)
			}
			for i, name := range names {
				faults := c.faultsOf(i+1, name)
				if len(faults) == 0 {
					continue
				}
				published.effects = append(published.effects, name)
				if testing.Short() && (!changesStoredState(name) && i%shortStride != 0 || c.sampled && len(published.effects)%sampledStride != 0) {
					published.left = append(published.left, remains{untried: true})
					continue
				}
				if *update && !c.sampled && i > 0 && !changesStoredState(names[i-1]) { // a full run checks that nothing else changes the state
					published.left = append(published.left, published.left[len(published.left)-1])
					continue
				}
				if *update {
					faults = faults[:1] // the golden file records the kill alone
				} else if testing.Short() {
					faults = aPart(faults, i)
				}
				for _, fault := range faults {
					s, drop := from.copy()
					left := s.breakAndRecover(c, fault, i)
					drop()
					if t.Failed() {
						t.Fatalf("fault %s at effect %q", fault, name)
					}
					if strings.HasPrefix(fault, "kill:") {
						published.left = append(published.left, left)
					}
				}
			}
			published.compare(t)
		})
	}
}

const (
	shortStride = 41
	// sampledStride thins out the sampled scenarios, whose steps the others share, in a short run.
	sampledStride = 3
)

// aPart is the kill, which the published page shows, and at every second effect one of the other faults.
func aPart(faults []string, effect int) []string {
	if len(faults) == 1 || effect%2 == 1 {
		return faults[:1]
	}
	return []string{faults[0], faults[1+effect/2%(len(faults)-1)]}
}

// faultsOf is how an effect is broken. What fails or is torn on other pages in the same
// way is only killed at on these: files beside a server, and locks beside legacy files.
func (c crashScenario) faultsOf(n int, name string) []string {
	lock, commit := c.files && strings.Contains(name, ".lock"), strings.Contains(name, " commit ")
	if c.sampled && !changesStoredState(name) || n < c.firstLock {
		return nil
	}
	faults := []string{fmt.Sprintf("kill:%d", n)}
	if commit || !c.server && !lock && !c.sampled {
		faults = append(faults, fmt.Sprintf("error:%d:%s", n, []string{"EIO", "ENOSPC"}[n%2]))
	}
	if commit {
		faults = append(faults, fmt.Sprintf("lost:%d:EIO", n))
	}
	if strings.Contains(name, " write ") && !lock {
		faults = append(faults, fmt.Sprintf("torn:%d", n))
	}
	return faults
}

// breakAndRecover breaks one effect and leads the Goal out in one of three ways: the
// same command again, resume, or giving up. It returns what the break left behind.
func (s *crashGoal) breakAndRecover(c crashScenario, fault string, n int) remains {
	s.t.Helper()
	line := s.previewCommand(s.targeted(c.run)...)
	broken := s.execScenario(c, []string{"LM_FAULT=" + fault}, line)
	if strings.HasPrefix(fault, "kill") && !broken.killed {
		s.t.Errorf("%s: the process was not killed (exit %d)", fault, broken.Exit)
	}
	status := s.truth()
	left := remains{accepts: s.world.acceptingStore(), state: status.Facts.State, phase: status.Facts.Migration.Phase}
	unfinished := status.Facts.State == "unfinished"
	want := c.ends
	switch way := n % 3; {
	case way == 1 && unfinished:
		s.resume(c)
	case way == 2 && c.undo != "" && !c.finished(broken, status):
		want = s.giveUp(c)
	default:
		s.again(c, line)
	}
	if s.t.Failed() {
		return left
	}
	if s.truth(); s.world.acceptingStore() != want {
		s.t.Errorf("%s: after recovery %q accepts writes, want %q", fault, s.world.acceptingStore(), want)
	}
	return left
}

// finished reports whether the command had done its work when it was broken.
func (c crashScenario) finished(broken, status reply) bool {
	done := map[string]string{"promote": "promoted", "cutover": "promoted", "rollback": "rolled_back"}
	return broken.Exit == 0 && !broken.killed || status.Facts.Migration.Phase == done[c.run[0]]
}

// resume finishes the step. A cutover that could not have a lock before anything was
// fenced has taken its intent back, and one that failed behind the fence the fence too:
// then there is nothing to resume, and it runs anew.
func (s *crashGoal) resume(c crashScenario) {
	s.t.Helper()
	r := s.exec(nil, s.previewCommand("resume"))
	if r.ReasonCode == "plan_changed" { // a first try went on with the copy and could not have a lock
		r = s.exec(nil, s.previewCommand("resume"))
	}
	undone := strings.HasSuffix(r.ReasonCode, "_undone")
	if aside := c.files || c.run[0] == "rollback"; undone && aside != strings.Contains(r.Sentence, "the copy is set aside") {
		s.t.Errorf("resume says of a candidate that is not so: %s", r.Sentence)
	}
	if r.ReasonCode == "nothing_to_resume" || undone {
		s.do(s.targeted(c.run)...)
		return
	}
	if r.Exit != 0 {
		s.t.Errorf("resume: exit %d %s: %s", r.Exit, r.ReasonCode, r.Sentence)
	}
}

// again runs the same line: it finishes, or says that it had finished. A cutover that
// failed before anything was fenced has left its candidate, so that the plan is
// another one now; it is previewed and run anew.
func (s *crashGoal) again(c crashScenario, line []string) {
	s.t.Helper()
	for range 2 { // the second time is a replay
		r := s.exec(nil, line)
		if r.ReasonCode == "plan_changed" || strings.HasSuffix(r.ReasonCode, "_undone") {
			line = s.previewCommand(s.targeted(c.run)...)
			r = s.exec(nil, line)
		}
		if r.Exit != 0 {
			s.t.Errorf("the same command again: exit %d %s: %s", r.Exit, r.ReasonCode, r.Sentence)
			return
		}
	}
}

// giveUp aborts and returns who has to accept writes then. A command that died before
// it had begun anything leaves nothing to give up; one whose result was published
// already says so, and is finished instead.
func (s *crashGoal) giveUp(c crashScenario) string {
	s.t.Helper()
	r := s.run(nil, "abort")
	switch r.ReasonCode {
	case "wrong_phase":
		return c.undo
	case "already_published", "already_restored":
		if r = s.exec(nil, s.previewCommand("resume")); r.Exit != 0 {
			s.t.Errorf("resume of what is not given up: exit %d %s: %s", r.Exit, r.ReasonCode, r.Sentence)
		}
		return c.ends
	}
	if r.Exit != 0 {
		s.t.Errorf("preview of abort: exit %d %s: %s", r.Exit, r.ReasonCode, r.Sentence)
		return ""
	}
	if r = s.exec(nil, r.Next.Argv); r.Exit != 0 {
		s.t.Errorf("abort: exit %d %s: %s", r.Exit, r.ReasonCode, r.Sentence)
	}
	return c.undo
}
