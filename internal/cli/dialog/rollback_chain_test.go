//go:build unix

package dialog

import (
	"context"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/failure/hold"
	"github.com/loopx-project/loopx-migrate/internal/goal/locate"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// chainCase changes the outcome of one command in the chain of rollback --since --yes.
type chainCase struct {
	name        string
	isPublished bool
	command     string
	change      func(*Outcome)
	executed    string
}

func changeManifest(o *Outcome) { o.Result.Plan.Manifest = authority.DigestOf([]byte("later")) }

func failCheck(o *Outcome) {
	o.Refuse(failure.Refuse(failure.KindUnproved, "loopx_check_failed", "it failed"))
}

var chainCases = []chainCase{
	{name: "nothing follows an abort", executed: "abort"},
	{name: "a published move", isPublished: true, executed: "resume, rollback"},
	{name: "another command came before abort", command: "abort", change: changeManifest},
	{name: "another command came before resume", isPublished: true, command: "resume", change: changeManifest},
	{
		name:    "the abort would lose commits",
		command: "abort",
		change:  func(o *Outcome) { o.Refuse(failure.Refuse(failure.KindRefused, hold.CommitsLost, "it took commits")) },
	},
	{
		name:    "an import may be following",
		command: "rollback",
		change:  func(o *Outcome) { o.Unfinished.MayBeFollowing = true },
	},
	{
		name:     "nothing follows a resumed abort",
		command:  "rollback",
		change:   func(o *Outcome) { o.Unfinished.IsBeingAborted = true },
		executed: "resume",
	},
	{
		name:        "LoopX cannot use the new store",
		isPublished: true,
		command:     "resume --execute",
		change:      failCheck,
		executed:    "resume, rollback",
	},
	{
		name:        "resume has undone the move",
		isPublished: true,
		command:     "resume --execute",
		change:      func(o *Outcome) { o.Result.Phase = manifest.PhaseAborted },
		executed:    "resume",
	},
	{
		name:        "another migration came after resume",
		isPublished: true,
		command:     "resume --execute",
		change:      func(o *Outcome) { o.Result.MigrationID = "earlier" },
		executed:    "resume",
	},
}

func TestRollbackInAScriptUndoesOnlyTheMoveThatItHasMet(t *testing.T) {
	for _, c := range chainCases {
		t.Run(c.name, func(t *testing.T) {
			program := &fakeProgram{isUnfinished: true, isPublished: c.isPublished}
			d := program.newDialog(t, "rollback --since=1h --yes", &operator{})
			d.prompt = nil
			d.Run = func(ctx context.Context, s *Command) *Outcome {
				o := program.run(ctx, s)
				if strings.Join(s.step().Without("since").Argv(), " ") == c.command {
					c.change(o)
				}
				return o
			}
			runTyped(t, d)
			assert.Equal(t, c.executed, program.listChanges())
		})
	}
}

func TestDeclinedRollbackSaysThatTheMoveWasFinished(t *testing.T) {
	program := &fakeProgram{isUnfinished: true, isPublished: true}
	d := program.newDialog(t, "rollback", &operator{question: "Roll back now?", reply: "n\n"})
	a, _, err := d.Confirm(t.Context(), locate.Choice{})
	assert.ErrorContains(t, err, "did not confirm")
	assert.Equal(t, "resume", program.listChanges())
	assert.Equal(t, "The interrupted migration was finished. Nothing else was changed.", a.Effect)
}
