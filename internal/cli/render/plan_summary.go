package render

import (
	"cmp"
	"runtime"
	"slices"
	"strings"
	"time"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/engine/cutover"
	"github.com/loopx-project/loopx-migrate/internal/failure/hold"
	"github.com/loopx-project/loopx-migrate/internal/goal/records"
	"github.com/loopx-project/loopx-migrate/internal/goal/request"
	"github.com/loopx-project/loopx-migrate/internal/text/human"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// Direction returns the stores that a plan moves a Goal from and to.
func Direction(p cutover.Plan) (from, to authority.Kind) {
	if p.Command == request.CommandRollback {
		return p.Target.Kind, p.Source.Kind
	}
	return p.Source.Kind, p.Target.Kind
}

// Title is the first line of a preview.
func Title(p cutover.Plan) string {
	title := Action(p.Command) + " " + p.GoalID
	isBetweenStores := Moves(p.Command) || Stepwise(p) || p.Command == request.CommandCompare
	if from, to := Direction(p); from != "" && to != "" && isBetweenStores {
		title += ": " + StoreName(from) + " -> " + StoreName(to)
	}
	return title
}

// Effects returns what a preview without its numbered steps says of them. The other rows of a move say it all.
func Effects(p cutover.Plan) (notes []cutover.Note) {
	unpromoted := []manifest.Phase{manifest.PhasePlanned, manifest.PhaseFrozen, manifest.PhaseImported,
		manifest.PhaseVerified}
	cancelsMove := p.Command == request.CommandAbort && p.Source.Kind != "" && slices.Contains(unpromoted, p.Phase)
	switch {
	case Stepwise(p), p.Command == request.CommandCompare:
		return nil
	case cancelsMove:
		text := p.Source.Kind.Called() + ", unfrozen; the unfinished copy goes to quarantine"
		return []cutover.Note{{Label: "Keeps", Text: text}}
	}
	for _, effect := range p.Effects {
		if !human.IsRoutineStep(effect) {
			notes = append(notes, cutover.Note{Label: "Changes", Text: effect})
		}
	}
	return notes
}

// Data summarizes how much data a plan moves. It returns "" if the plan does not say.
func Data(p cutover.Plan) string {
	s := p.Summary
	if s.Commits == 0 {
		if p.Source.Cursor == 0 || !Stepwise(p) || p.Source.Kind == authority.KindLegacy { // files have no commits
			return ""
		}
		return human.Count(p.Source.Cursor, "commit")
	}
	parts := []string{human.Count(s.Todos, "Todo")}
	if s.Leases > 0 {
		parts = append(parts, human.Count(s.Leases, "lease"))
	}
	if s.Commits > 1 {
		parts = append(parts, human.Count(s.Commits, "commit"))
	}
	if p.Command == "export" && s.Bytes == 0 { // the history has not been read yet
		return strings.Join(parts, ", ")
	}
	return strings.Join(append(parts, human.Size(cmp.Or(s.Bytes, s.HeadBytes))), ", ")
}

// Downtime says for how long a plan keeps agents from working.
func Downtime(p cutover.Plan) string {
	switch {
	case !Stepwise(p), p.Command == request.CommandPromote:
		return ""
	case p.Command == request.CommandFreeze:
		return "agents can neither read nor write until promote or abort"
	case p.Command == request.CommandImport && p.Manifest.IsZero():
		return "none; the source stays the authority"
	case p.Command == request.CommandImport:
		return "the Goal stays frozen"
	}
	const precision = 10 * time.Millisecond
	busy, quiet := p.Summary.Downtime.Round(precision), p.Summary.QuietDowntime.Round(precision)
	text := "about " + human.Duration(busy)
	if busy-quiet > 10*precision {
		text += ", or " + human.Duration(quiet) + " if no agent commits during the " + p.Command
	}
	if limit := p.Summary.MaxStall; limit > 0 {
		text += "; undone automatically after " + human.Duration(limit)
	}
	return text + "; " + Meanwhile(p)
}

// Meanwhile says what the downtime of a cutover or rollback means for the agents that are at work.
func Meanwhile(p cutover.Plan) string {
	switch from, to := Direction(p); {
	case from == authority.KindLegacy:
		return "stop agents first"
	case to == authority.KindLegacy:
		return "agents are refused meanwhile"
	case from == authority.KindPostgreSQL, to == authority.KindPostgreSQL:
		return "agents wait under the hook or exec, and are otherwise refused"
	case runtime.GOOS != "linux":
		return "agents' writes wait, and their reads are refused"
	}
	return "agents wait meanwhile"
}

// HandoffLabel is the label of the row that Handoff fills.
const HandoffLabel = "Handoff"

// Handoff says how a plan changes the handoff mode.
func Handoff(p cutover.Plan) string {
	if p.Mode == nil {
		return ""
	}
	return "the mode becomes " + p.Mode.To + ": " + Mode(p.Mode.To)
}

// Changes says what agents will notice afterwards.
func Changes(p cutover.Plan) string {
	if _, to := Direction(p); to == authority.KindLegacy && Moves(p.Command) && Stepwise(p) {
		return "the history goes to an archive; the files keep their handoff mode"
	}
	return ""
}

// LeadingWarning returns what a preview has to say first, or "".
func LeadingWarning(p cutover.Plan) string {
	if p.Target.Kind != authority.KindLegacy {
		return ""
	}
	return "LoopX 2 cannot write to Markdown files; agents will need LoopX 1.4.2 or earlier"
}

// Rollback says how a plan can be reverted, and which earlier rollback it ends.
func Rollback(p cutover.Plan) string {
	ended := p.Summary.EndsRollbackTo
	switch {
	case p.Command == request.CommandFreeze && ended != "":
		return "abort unfreezes the Goal; after promote, " + records.DescribeRollbackEnd(ended)
	case p.Command == request.CommandFreeze && p.Source.Kind == authority.KindLegacy:
		return "abort unfreezes the Goal; after promote and a rollback, agents need LoopX 1.4.2 or earlier"
	case p.Command == request.CommandFreeze:
		return "abort unfreezes the Goal"
	case p.Command != request.CommandCutover && p.Command != request.CommandPromote:
		return ""
	case p.Target.Kind == authority.KindLegacy && ended != "" && ended != authority.KindLegacy:
		return "none, and " + records.DescribeRollbackEnd(ended) + "; a later cutover restores the history"
	case p.Target.Kind == authority.KindLegacy:
		return "none; a later cutover restores the history"
	case ended != "":
		return "to " + p.Source.Kind.Called() + " only: " + records.DescribeRollbackEnd(ended)
	case p.Source.Kind == authority.KindLegacy:
		return "keeps later work, but agents then need LoopX 1.4.2 or earlier"
	}
	return "available, and keeps later commits"
}

// Stepwise reports whether a plan is a move between its two stores, or one step of such a move.
func Stepwise(p cutover.Plan) bool {
	if p.MigrationID == "" || slices.ContainsFunc(p.Holds, func(h hold.Hold) bool { return h.Code == hold.TargetRewound }) {
		return false
	}
	return Moves(p.Command) || p.Command == request.CommandFreeze || p.Command == request.CommandImport
}
