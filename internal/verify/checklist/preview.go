package checklist

import (
	"github.com/loopx-project/loopx-migrate/cutover"
	"github.com/loopx-project/loopx-migrate/evidence"
	"github.com/loopx-project/loopx-migrate/hold"
	"github.com/loopx-project/loopx-migrate/internal/loopx"
	"github.com/loopx-project/loopx-migrate/internal/system"
)

// ForPreview lists the evidence that a previewed cutover or promote would have. It returns nil for any other result.
// Planning has validated the files that the request names.
func ForPreview(flow *cutover.Flow, r cutover.Request, preview cutover.Result) []evidence.ChecklistItem {
	plan := preview.Plan
	if plan == nil || r.Execute || plan.Command != cutover.CommandCutover && plan.Command != cutover.CommandPromote {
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
		previewComparison(flow, *plan),
		previewLoopXCheck(flow.LoopX, preview.LoopX),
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

func previewComparison(flow *cutover.Flow, plan cutover.Plan) item {
	current, _ := flow.Folder.Load() // planning has read it
	if plan.Command == cutover.CommandPromote {
		return describeComparison(current.Manifest)
	}
	compared := describeCompared(plan.Source.Kind, current.Manifest.BroughtBack() != nil)
	return item{Evidence: kindComparison, State: scheduled, Detail: compared}
}

func previewLoopXCheck(installed *loopx.Installation, predicted *loopx.Report) item {
	i := item{Evidence: kindLoopXCheck, State: missing}
	switch {
	case installed == nil || predicted == nil || predicted.Version == "":
		i.Detail = "LoopX is ignored, or was not found"
	case installed.SkipCheck:
		i.Detail = "--no-loopx-check was given"
	case predicted.Status == loopx.Incompatible:
		i.Detail = "LoopX " + string(predicted.Version) + " cannot use the new store"
	default:
		i.State = scheduled
		i.Detail = "LoopX " + string(predicted.Version) + " reads the new store after the promotion"
	}
	return i
}
