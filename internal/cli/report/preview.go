package report

import (
	"context"
	"slices"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/engine/cutover"
	"github.com/loopx-project/loopx-migrate/internal/evidence"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/failure/hold"
	"github.com/loopx-project/loopx-migrate/internal/goal/request"
	"github.com/loopx-project/loopx-migrate/internal/goal/storeops"
	"github.com/loopx-project/loopx-migrate/internal/loopx"
	"github.com/loopx-project/loopx-migrate/internal/status/reconcile"
	"github.com/loopx-project/loopx-migrate/internal/store/driver"
	"github.com/loopx-project/loopx-migrate/internal/system"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// ChecklistForPreview lists the evidence that a previewed cutover or promote would have. It returns nil for any other result.
// Planning has validated the files that the request names.
func ChecklistForPreview(
	ctx context.Context,
	flow *cutover.Flow,
	r request.Request,
	preview cutover.Result,
) []evidence.ChecklistItem {
	plan := preview.Plan
	if plan == nil || r.Execute || plan.Command != request.CommandCutover && plan.Command != request.CommandPromote {
		return nil
	}
	if plan.Target.Kind == authority.KindLegacy { // like a rollback, an export takes no evidence
		return nil
	}
	rehearsal := previewRehearsal(r.Demand.File)
	qualification := item{Evidence: kindQualification, State: missing, Detail: "no --qualification was given"}
	if q := r.Demand.Qualified; q != nil {
		text, _ := system.ReadFile(q.File) // describeQualification reports a file that has become unreadable
		qualification = describeQualification(text)
	}
	for _, h := range plan.Holds {
		switch h.Code {
		case hold.RehearsalOutdated:
			rehearsal = markUnsuitable(rehearsal, "unsuitable ("+h.Record+")")
		case hold.QualificationUnsuitable:
			qualification = markUnsuitable(qualification, "unsuitable ("+h.Record+")")
		}
	}
	return []item{
		rehearsal,
		previewComparison(ctx, flow, *plan),
		previewLoopXCheck(flow, preview.LoopX),
		qualification,
		{Evidence: kindSoak, State: missing, Detail: "no promotion uses one; report --soak attaches it"},
	}
}

func previewRehearsal(path string) item {
	if path == "" {
		return item{Evidence: kindRehearsal, State: missing, Detail: "no --rehearsal was given"}
	}
	text, _ := system.ReadFile(path) // no text fails to decode
	result, err := evidence.DecodeRehearsal(text)
	if err != nil {
		return item{Evidence: kindRehearsal, State: missing, Detail: "its file cannot be read"}
	}
	return describeRehearsal(result)
}

func previewComparison(ctx context.Context, flow *cutover.Flow, plan cutover.Plan) item {
	current, _ := flow.Folder.Load() // planning has read it
	if plan.Command == request.CommandPromote {
		return previewRecordedComparison(ctx, flow.Goal(), current.Manifest, plan)
	}
	compared := describeCompared(plan.Source.Kind, current.Manifest.RetainedArchive() != nil)
	return item{Evidence: kindComparison, State: scheduled, Detail: compared}
}

// previewRecordedComparison describes the comparison on which promote would rely.
func previewRecordedComparison(ctx context.Context, g *storeops.Goal, m *manifest.Manifest, plan cutover.Plan) item {
	i := describeComparison(m)
	switch {
	case slices.ContainsFunc(plan.Holds, func(h hold.Hold) bool { return h.Code == "source_written" }):
		return markChangedSince(i, "source")
	case isCopyChanged(ctx, g, m):
		return markChangedSince(i, "copy")
	}
	return i
}

// isCopyChanged verifies the copy against the manifest. Agents are waiting, so it reads a large or remote copy only
// after a command has found damage. The execution verifies every copy.
func isCopyChanged(ctx context.Context, g *storeops.Goal, m *manifest.Manifest) bool {
	const fewCommits, fewBytes = 1000, 4 << 20
	isQuick := m.Target.Tenant == "" && m.Target.Cursor <= fewCommits && m.Target.Bytes <= fewBytes
	if !isQuick && !reconcile.Suspect(ctx, g) {
		return false
	}
	g.Watch = nil
	ref, err := g.Endpoint(m, storeops.Target).CurrentRef(driver.AccessReadOnly)
	if err == nil {
		err = g.VerifyContains(ctx, ref, m.Target)
	}
	return err != nil && failure.AsRefusal(err).Reason == "store_not_as_bound"
}

func previewLoopXCheck(flow *cutover.Flow, predicted *loopx.Report) item {
	i := item{Evidence: kindLoopXCheck, State: missing}
	switch {
	case flow.LoopX == nil || predicted == nil || predicted.Version == "":
		i.Detail = "LoopX is ignored, or was not found"
	case flow.LoopX.SkipCheck:
		i.Detail = "--no-loopx-check was given"
	case flow.Registration.Path == "":
		i.Detail = "LoopX finds a Goal through its registry; give --registry"
	case predicted.Status == loopx.Incompatible:
		i.Detail = "LoopX " + string(predicted.Version) + " cannot use the new store"
	default:
		i.State = scheduled
		i.Detail = "LoopX " + string(predicted.Version) + " reads the new store after the promotion"
	}
	return i
}
