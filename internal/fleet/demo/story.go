package demo

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os/exec"
	"path/filepath"
	"strings"
	"time"

	"github.com/loopx-project/loopx-migrate/internal/fleet"
	"github.com/loopx-project/loopx-migrate/internal/fleet/ledger"
)

// Story is the demo's scenario. It moves Goals on three hosts in waves, kills an agent midway, and rolls back one wave.
type Story struct {
	Goals  int
	Out    io.Writer // receives the narration
	site   *Site
	ledger *ledger.Ledger // to follow the plan
	began  time.Time
}

// Tell runs the scenario with program, the path of loopx-fleet. It removes everything that it created.
func (s *Story) Tell(ctx context.Context, program string) (err error) {
	s.began = time.Now()
	if s.site, err = New(ctx, program, "north", "south", "west"); err != nil {
		return errors.Join(err, s.site.Close())
	}
	defer func() { err = errors.Join(err, s.site.Close()) }()
	if s.ledger, err = ledger.Open(ctx, s.site.Server.IsolatedURL("postgres", Operator)); err != nil {
		return err
	}
	defer s.ledger.Close()
	for i := range s.Goals {
		if err := s.site.Hosts[i%len(s.site.Hosts)].Lay(); err != nil {
			return err
		}
	}
	for _, chapter := range []func(context.Context) error{s.startFleet, s.planAndStart, s.followWaves, s.rollBackFirstWave, s.writeAndVerifyReport} {
		if err := chapter(ctx); err != nil {
			return err
		}
	}
	return nil
}

// narrate prints a sentence with the seconds since the start. It ignores write errors.
func (s *Story) narrate(format string, args ...any) {
	_, _ = fmt.Fprintf(s.Out, "%4.0f s  %s\n", time.Since(s.began).Seconds(), fmt.Sprintf(format, args...))
}

// showAndRun prints a command as an operator would type it, runs it, and returns its answer.
func (s *Story) showAndRun(ctx context.Context, words ...string) (reply, error) {
	_, _ = fmt.Fprintf(s.Out, "        $ loopx-fleet %s\n", strings.Join(words, " "))
	r, err := s.runForJSON(ctx, words...)
	if err == nil && r.Exit != 0 {
		err = fmt.Errorf("loopx-fleet %s: %s (%s)", words[0], r.Sentence, r.Reason)
	}
	return r, err
}

// reply is what --output json prints.
type reply struct {
	Reason   string                     `json:"reason_code"`
	Sentence string                     `json:"sentence"`
	Exit     int                        `json:"exit"`
	Facts    map[string]json.RawMessage `json:"facts"`
}

func (s *Story) runForJSON(ctx context.Context, words ...string) (r reply, err error) {
	out, err := s.site.Run(ctx, append([]string{"--output=json"}, words...)...)
	if _, ended := errors.AsType[*exec.ExitError](err); err != nil && !ended {
		return r, err
	}
	if err := json.Unmarshal([]byte(out), &r); err != nil {
		return r, fmt.Errorf("loopx-fleet %s printed no answer: %w", strings.Join(words, " "), err)
	}
	return r, nil
}

func (s *Story) startFleet(context.Context) error {
	s.narrate("%d disposable Goals are on three hosts, each with an agent. A private PostgreSQL server has the plan. Nothing of yours is touched.", s.Goals)
	for _, h := range s.site.Hosts {
		if err := h.Start(); err != nil {
			return err
		}
	}
	page, err := s.site.Serve()
	s.narrate("Watch it while it lasts: %s (name %s, password %s)", page, Operator, s.site.Server.Password)
	return err
}

// planAndStart waits until the agents have reported every Goal, then drafts the plan and starts it.
func (s *Story) planAndStart(ctx context.Context) error {
	if err := s.pollUntil(ctx, time.Minute, func(f fleet.Snapshot) (string, bool) {
		seen := 0
		for _, count := range f.Goals {
			seen += count.Goals
		}
		return fmt.Sprintf("the agents have reported %d Goals", seen), seen == s.Goals
	}); err != nil {
		return err
	}
	// No agent uses these Goals, so the soak is short. The stall limit is long, for a busy machine.
	if _, err := s.showAndRun(ctx, "plan", planName, "--to", "sqlite", "--soak", "1s", "--max-stall", "1m"); err != nil {
		return err
	}
	if err := s.waitForPreviews(ctx); err != nil {
		return err
	}
	return s.previewAndExecute(ctx, "start", planName, "--waves", waves)
}

// previewAndExecute previews a command, and then executes it with the preview's digest.
func (s *Story) previewAndExecute(ctx context.Context, words ...string) error {
	preview, err := s.showAndRun(ctx, words...)
	if err != nil {
		return err
	}
	var seen struct{ Digest string }
	if err := json.Unmarshal(preview.Facts[words[0]], &seen); err != nil {
		return err
	}
	_, err = s.showAndRun(ctx, append(words, "--digest", seen.Digest, "--execute")...)
	return err
}

const (
	planName = "spring"
	waves    = "1,25%,rest"
)

// followWaves follows the waves, and kills an agent when the last one is under way.
func (s *Story) followWaves(ctx context.Context) error {
	victim := s.site.Hosts[1]
	begun := func(f fleet.Snapshot) (string, bool) {
		last := f.Plans[0].Waves[len(f.Plans[0].Waves)-1]
		return describeProgress(f), last.States[fleet.Running]+last.States[fleet.Moved]+last.States[fleet.Settled] > 0
	}
	if err := s.pollUntil(ctx, 3*time.Minute, begun); err != nil {
		return err
	}
	victim.Kill()
	s.narrate("The agent of %s was killed in the middle of its work. What it had begun is on its disk.", victim.Name)
	select {
	case <-ctx.Done():
		return ctx.Err()
	case <-time.After(time.Second):
	}
	if err := victim.Start(); err != nil {
		return err
	}
	s.narrate("It was started again, and first ends what its predecessor began.")
	return s.pollUntil(ctx, 3*time.Minute, func(f fleet.Snapshot) (string, bool) { return describeProgress(f), f.Plans[0].Phase == fleet.Done })
}

// rollBackFirstWave rolls back wave 1 and waits until that is complete.
func (s *Story) rollBackFirstWave(ctx context.Context) error {
	s.narrate("Somebody wants the first Goal back where it was.")
	if err := s.previewAndExecute(ctx, "rollback", planName, "1"); err != nil {
		return err
	}
	return s.pollUntil(ctx, time.Minute, func(f fleet.Snapshot) (string, bool) {
		for _, w := range f.Plans[0].Waves {
			if w.Verb == fleet.Rollback && w.States[fleet.Settled] == w.Goals() {
				return "it is back in its file journal, with all that was committed since", true
			}
		}
		return "it moves back", false
	})
}

// writeAndVerifyReport writes the plan's report and verifies it.
func (s *Story) writeAndVerifyReport(ctx context.Context) error {
	dir := filepath.Join(s.site.Dir, "report")
	if _, err := s.showAndRun(ctx, "report", planName, "--to", dir); err != nil {
		return err
	}
	checked, err := s.showAndRun(ctx, "verify", dir)
	if err != nil {
		return err
	}
	s.narrate("%s", checked.Sentence)
	s.narrate("Done. All of it is removed.")
	return nil
}

// waitForPreviews waits until every preview has passed.
func (s *Story) waitForPreviews(ctx context.Context) error {
	return s.pollUntil(ctx, 3*time.Minute, func(f fleet.Snapshot) (string, bool) {
		for _, w := range f.Plans[0].Waves {
			if w.States[fleet.Ready] < w.Goals() {
				return describeProgress(f), false
			}
		}
		return describeProgress(f), true
	})
}

// pollUntil polls the fleet until look reports that it is done, and narrates the changes.
func (s *Story) pollUntil(ctx context.Context, timeout time.Duration, look func(fleet.Snapshot) (words string, done bool)) error {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	var last string
	var said time.Time
	for ticks := time.Tick(time.Second / 2); ; {
		f, err := s.ledger.Snapshot(ctx, "")
		if err != nil && ctx.Err() != nil {
			return fmt.Errorf("the Goals did not come so far within %s: %s", timeout, last)
		} else if err != nil {
			return err
		}
		words, done := look(f)
		if words != last && (done || time.Since(said) > 2*time.Second) {
			s.narrate("%s", words)
			last, said = words, time.Now()
		}
		if done {
			return nil
		}
		<-ticks
	}
}

// describeProgress returns a line such as "wave 2 of 3: 7 of 20 Goals moved, 6 of them checked".
func describeProgress(f fleet.Snapshot) string {
	var goals, moved, checked, wave, waves int
	for _, w := range f.Plans[0].Waves {
		if w.Verb == fleet.Rollback {
			continue
		}
		goals += w.Goals()
		checked += w.States[fleet.Settled]
		moved += w.States[fleet.Moved] + w.States[fleet.Settled]
		waves = max(waves, w.Number)
		if w.States[fleet.Ready] < w.Goals() {
			wave = max(wave, w.Number)
		}
	}
	if waves == 0 {
		return fmt.Sprintf("%d of %d previews pass", f.Plans[0].Waves[0].States[fleet.Ready], goals)
	}
	return fmt.Sprintf("wave %d of %d: %d of %d Goals moved, %d of them checked", max(wave, 1), waves, moved, goals, checked)
}
