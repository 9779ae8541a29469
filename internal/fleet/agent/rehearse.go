package agent

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"github.com/loopx-project/loopx-migrate/internal/failure/hold"
	"github.com/loopx-project/loopx-migrate/internal/fleet"
	"github.com/loopx-project/loopx-migrate/internal/fleet/child"
	"github.com/loopx-project/loopx-migrate/internal/system/atomicfile"
	"github.com/loopx-project/loopx-migrate/internal/text/human"
	"github.com/loopx-project/loopx-migrate/internal/text/reason"
)

// rehearsalPath returns the path of the file with the result of a Goal's latest rehearsal.
func (a *agent) rehearsalPath(g goal) string {
	return filepath.Join(a.Folder, fmt.Sprintf("rehearsal-%x.json", sha256.Sum256([]byte(g.name()))))
}

// rehearse runs a migration and its rollback on disposable copies, and keeps the result if it passes.
func (a *agent) rehearse(ctx context.Context, g goal, target string) child.Answer {
	if err := atomicfile.Remove(a.rehearsalPath(g)); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return errorAnswer("state_folder", err)
	}
	words := []string{"rehearse", "--arms", target, "--out", a.rehearsalPath(g)}
	if target == "postgresql" && a.RehearsalServer != "" {
		words = append(words, "--server", a.RehearsalServer, "--production", a.Postgres)
	}
	answer := g.Run(ctx, words...)
	a.Log.Info("a command ended", "goal", g.name(), "command", "rehearse", "exit", answer.Exit, "reason", answer.Code)
	if answer.Exit != 0 {
		answer.Sentence = "the rehearsal failed: " + answer.Sentence
		if slices.Contains(words, "--server") {
			answer.Sentence += "; check that the agent's --rehearsal-server was prepared with loopx-migrate pg install"
		}
	}
	return answer
}

// findChanges returns what a preview repeats from its rehearsal about LoopX's answers after the move.
func findChanges(preview child.Answer) (changes []fleet.Finding) {
	for _, note := range preview.Facts.Notes {
		if note.Label == human.AfterMoveLabel {
			changes = append(changes, fleet.Finding{Code: reason.AdviceDiffers, Record: note.Text})
		}
	}
	return changes
}

// previewWithRehearsal previews a migration with its rehearsal. It rehearses first if there is no result yet, or
// if loopx-migrate refuses the last one.
func (a *agent) previewWithRehearsal(ctx context.Context, g goal, target string, preview func(...string) (child.Answer, []string)) (child.Answer, []string) {
	if _, err := os.Stat(a.rehearsalPath(g)); err == nil {
		if answer, line := preview("--rehearsal", a.rehearsalPath(g)); !hasOpenHold(answer, hold.RehearsalOutdated) && answer.Code != "rehearsal_invalid" {
			return answer, line
		}
	}
	// A rehearsal is expensive, and would hide the other holds.
	if answer, line := preview(); line == nil && (len(answer.Standing()) != 1 || !hasOpenHold(answer, hold.RehearsalMissing)) {
		answer.Facts.Holds = slices.DeleteFunc(answer.Standing(), func(h hold.Hold) bool { return h.Code == hold.RehearsalMissing })
		if answer.Code == hold.RehearsalMissing && len(answer.Facts.Holds) > 0 {
			answer.Code = answer.Facts.Holds[0].Code
		}
		return answer, nil
	}
	if answer := a.rehearse(ctx, g, target); answer.Exit != 0 {
		return answer, nil
	}
	return preview("--rehearsal", a.rehearsalPath(g))
}
