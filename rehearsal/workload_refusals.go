package rehearsal

import (
	"maps"
	"slices"

	"github.com/loopx-project/loopx-migrate/internal/canonical"
	"github.com/loopx-project/loopx-migrate/internal/evidence"
	"github.com/loopx-project/loopx-migrate/internal/format/coordination"
)

// listRefusedOperations returns the lines of a workload file that an arm refused. Other workloads have no lines.
func (r *run) listRefusedOperations(work workloadResult) (all []evidence.RefusedOperation) {
	for i, line := range r.workload.lines[:min(len(r.workload.lines), len(work.answers))] {
		o := r.workload.Operations[i]
		refused := evidence.RefusedOperation{Line: line, Verb: string(o.Verb), Reason: refusalReason(work.answers[i])}
		if refused.Reason == "" {
			continue
		}
		if cause := work.refusals[i]; cause != nil {
			refused.Detail = describeRefusal(cause)
		}
		if r.hasProjectionHead { // the Todos of a coordination head have other fields
			refused.UnknownFields = o.findUnknownFields()
		}
		all = append(all, refused)
	}
	return all
}

func describeRefusal(r *coordination.Refusal) string {
	if r.Reason == coordination.ReasonInvalid && r.Field != "" {
		return r.Field + ": " + r.Detail
	}
	return r.Detail
}

func (o Operation) findUnknownFields() []string {
	with := o.arguments()
	fields := slices.Sorted(maps.Keys(canonical.MapOf(with["set"])))
	fields = append(fields, canonical.Texts(with["clear"])...)
	settable := coordination.SettableFields()
	return slices.DeleteFunc(fields, func(field string) bool { return slices.Contains(settable, field) })
}
