package rehearsal

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"strings"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/evidence"
	"github.com/loopx-project/loopx-migrate/internal/failure/hold"
	"github.com/loopx-project/loopx-migrate/internal/format/markdown"
	"github.com/loopx-project/loopx-migrate/internal/format/notchecked"
	"github.com/loopx-project/loopx-migrate/internal/goal/discovery"
	"github.com/loopx-project/loopx-migrate/internal/goal/request"
	"github.com/loopx-project/loopx-migrate/internal/goal/storeops"
	"github.com/loopx-project/loopx-migrate/internal/loopx"
	"github.com/loopx-project/loopx-migrate/internal/loopx/check"
	"github.com/loopx-project/loopx-migrate/internal/text/reason"
)

// noteHoldsOfSource notes the holds that the real cutover raises, and that those of the copies cannot. A copy has no
// registry and no project around it, and already has its new handoff mode. markdown is nil for a Goal in a store.
func (r *run) noteHoldsOfSource(markdown *markdown.Goal) error {
	holds, err := discovery.OtherActivity(r.Place, r.Registration)
	if err != nil {
		return err
	}
	if markdown != nil {
		id := r.Place.GoalID()
		// The copies raise these themselves, unless an earlier migration's acceptance covers them.
		isLeftToCopies := func(h hold.Hold) bool { return h.Acceptable && h.Code != "claim_owner_not_registered" }
		r.fileHolds = hold.Files(markdown, id, r.Registration)
		ofFiles := slices.DeleteFunc(slices.Clone(r.fileHolds), isLeftToCopies)
		holds = slices.Concat(holds, hold.Outside(r.Registration, id), ofFiles)
	}
	for _, h := range holds {
		r.noteIgnoredHold(h, request.CommandCutover)
	}
	return nil
}

// noteLostTurns notes the hold for a move that takes the agents' turns away. It asks LoopX as the real preview does,
// but only if LoopX's answers about the Markdown files and a store have differed.
func (r *run) noteLostTurns(ctx context.Context) error {
	differsFromMarkdown := func(v evidence.CheckVerdict) bool {
		return v.By == byLoopX && v.Total > v.Accepted && slices.Contains(v.Arms, string(authority.KindLegacy))
	}
	if r.kind != authority.KindLegacy || !slices.ContainsFunc(r.report.Verdicts, differsFromMarkdown) {
		return nil
	}
	projection, err := r.base.headFromFiles()
	if err != nil {
		return err
	}
	c := check.Checker{
		Program:      r.program,
		Installation: r.LoopX.installation(r.Registration.Project).Knowing(r.installed),
		Goal:         &storeops.Goal{Place: r.base.place, Registration: r.base.registration, Stores: r.Stores},
	}
	c.Installation.SkipCheck = false
	c.Goal.Registration.Path = r.LoopX.Registry // the forecast only reads it
	layout := loopx.Layout{Kind: r.arms[len(r.arms)-1].kind, Selected: true}
	forecast, _ := c.ForecastTurn(ctx, layout, projection) // without a forecast, the preview has no hold either
	if !forecast.LostByMove {
		return ctx.Err()
	}
	for _, fault := range forecast.Faults {
		h := hold.Hold{Code: reason.NoTurn, Record: cmp.Or(fault.TodoID, r.Place.GoalID()), Acceptable: true}
		r.noteIgnoredHold(h, request.CommandCutover)
	}
	return nil
}

// noteHoldOfCopy names the source's lines in place of the copy's, which its new handoff mode has shifted.
func (r *run) noteHoldOfCopy(h hold.Hold, command string) {
	holds := slices.DeleteFunc(slices.Clone(r.fileHolds), func(source hold.Hold) bool {
		return source.Code != h.Code || !reason.IsLineRecord(source.Record)
	})
	if len(holds) == 0 || !reason.IsLineRecord(h.Record) {
		holds = []hold.Hold{h}
	}
	for _, h := range holds {
		r.noteIgnoredHold(h, command)
	}
}

// noteIgnoredHold keeps a hold for the report, with the first command that raised it.
func (r *run) noteIgnoredHold(h hold.Hold, command string) {
	name := r.shareableMessage(h.Code+":"+h.Record, h.Code)
	if r.Server != nil && strings.HasPrefix(h.Record, r.Server.Tenant) { // the real tenant has another name
		name = h.Code
	}
	entry := evidence.NotChecked{
		What: notchecked.Hold(name),
		Why:  "it was ignored on the copies; if it still applies, a real " + command + " asks you to accept it",
	}
	if !h.Acceptable {
		entry.Kind = evidence.UncheckedObstacle
		entry.Why = "the real " + command + " is refused until you resolve it; its preview says how"
	}
	r.ignoredHolds[name] = cmp.Or(r.ignoredHolds[name], entry)
}

// reportIgnoredHolds adds the holds that were kept to the report, except for those that have ended an arm.
func (r *run) reportIgnoredHolds() {
	for _, h := range r.report.Holds {
		delete(r.ignoredHolds, h.Code+":"+h.Record)
	}
	for _, name := range slices.Sorted(maps.Keys(r.ignoredHolds)) {
		r.report.NotChecked = append(r.report.NotChecked, r.ignoredHolds[name])
	}
}
