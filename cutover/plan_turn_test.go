package cutover_test

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/loopx-project/loopx-migrate/cutover"
	"github.com/loopx-project/loopx-migrate/hold"
	"github.com/loopx-project/loopx-migrate/internal/fixture"
	"github.com/loopx-project/loopx-migrate/internal/loopx"
)

const (
	givesTurn   = `echo '{"ok":true,"groups":{"eligible":[{"goal_id":"'$goal'"}]}}'`
	givesNoTurn = `echo '{"ok":false,"groups":{},"contract":{"errors":["canonical todo todo_fce99541009e excludes a stranger"]}}'; exit 1`
	readsGoalID = `for word; do goal=${word#--goal-id=}; done; `
)

func TestPreviewForecastsTheTurn(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	const gated = `echo '{"ok":true,"groups":{"operator_gate":[{"goal_id":"'$goal'"}]}}'`
	for name, c := range map[string]struct {
		migrated, markdown string
		isHeld, isNoted    bool
	}{
		"healthy":             {givesTurn, givesNoTurn, false, false},
		"behind a gate":       {gated, givesTurn, false, false},
		"too slow":            {"sleep 600", givesTurn, false, false},
		"lost by the move":    {givesNoTurn, givesTurn, true, false},
		"lost behind a gate":  {givesNoTurn, gated, true, false},
		"already lost":        {givesNoTurn, givesNoTurn, false, true},
		"Markdown unreadable": {givesNoTurn, refusesAll, false, true},
	} {
		r := newMarkdownRig(t)
		commands := r.installRecordingLoopX("2.1.1", readsGoalID+`if [ -d "$4/authority" ]; then `+c.migrated+`; else `+c.markdown+`; fi`)
		if name == "too slow" {
			r.flow.LoopX.Timeout = time.Second
		}
		request := cutoverAccepting()
		request.WritersStopped, request.OperationID = true, "preview"
		before := fixture.TreeHash(t, r.dir)
		preview, err := r.flow.Run(t.Context(), request)
		if preview.Plan == nil {
			t.Fatal(err)
		}
		isHeld := slices.ContainsFunc(preview.Plan.Holds, func(h hold.Hold) bool {
			return h.Code == "loopx_no_turn" && h.Acceptable && h.Record == "todo_fce99541009e" && strings.Contains(h.Detail, "excludes a stranger")
		})
		if isNoted := strings.Contains(fmt.Sprint(preview.Plan.Notes), "Mend line "); isHeld != c.isHeld || isNoted != c.isNoted {
			t.Errorf("%s: want hold %t and note %t, got %v and %v", name, c.isHeld, c.isNoted, preview.Plan.Holds, preview.Plan.Notes)
		}
		fixture.Unchanged(t, r.dir, before)
		asked := commands()
		r.flow.LoopX.SkipCheck = true
		_, _ = r.flow.Run(t.Context(), request)
		if commands() != asked || strings.Contains(asked, r.dir) || strings.Contains(asked, "todo add") {
			t.Errorf("%s: want only reads of copies, and none with --no-loopx-check:\n%s", name, commands())
		}
	}
}

func TestAFleetForecastsTheTurnOnlyInPreviews(t *testing.T) {
	t.Parallel()
	for _, inFleet := range []bool{false, true} {
		r := newMarkdownRig(t)
		commands := r.installRecordingLoopX("2.1.1", readsGoalID+givesTurn)
		r.flow.LoopX.DryRuns = loopx.DryRunAfterMove
		if inFleet {
			r.flow.LoopX = r.flow.LoopX.ForFleet()
		}
		request := cutoverAccepting()
		request.WritersStopped, request.OperationID = true, "preview"
		inspection, err := r.flow.Inspect(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		if err := r.flow.Foresee(t.Context(), &inspection); err != nil {
			t.Fatal(err)
		}
		inspected := strings.Count(commands(), "quota plan")
		if (inspected == 0) != inFleet {
			t.Errorf("in a fleet: %t; want an inspection to ask about a turn only outside a fleet, got:\n%s", inFleet, commands())
		}
		if _, err := r.flow.Run(t.Context(), request); strings.Count(commands(), "quota plan") != inspected+1 {
			t.Errorf("in a fleet: %t; want the preview to ask once (%v), got:\n%s", inFleet, err, commands())
		}
	}
}

func TestListsRememberARefusedTurnUntilItIsRepaired(t *testing.T) {
	t.Parallel()
	r := newRegisteredRig(t)
	r.installRecordingLoopX("2.1.1", readsGoalID+`case "$*" in *--dry-run*) exec `+acceptsAll+`;; esac; [ -e "$0.mended" ] && exec `+givesTurn+"\n"+givesNoTurn)
	statusThenList := func() (cutover.Health, cutover.Health) {
		r.flow.LoopX.DryRuns = loopx.DryRunEachGoal
		asked := r.readHealth()
		r.flow.LoopX.DryRuns = loopx.DryRunAfterMove
		return asked, r.readHealth()
	}
	asked, listed := statusThenList()
	if asked.Err() == nil || listed.Answer != "no" || listed.Err() != nil || !strings.HasPrefix(listed.Cause, "as of 20") || r.runStatus().Next[0].Do.Command != "status" {
		t.Errorf("want a failed status, and a list with the dated finding and exit status 0; got %v, then %q, %v", asked.Err(), listed.Summary, listed.Err())
	}
	if err := os.WriteFile(r.flow.LoopX.Program+".mended", nil, 0o600); err != nil {
		t.Fatal(err)
	}
	if asked, listed = statusThenList(); asked.Answer != "yes" || listed.Answer != "yes" {
		t.Errorf("after the repair: %q, then %q", asked.Summary, listed.Summary)
	}
}
