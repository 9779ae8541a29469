package loopx

import "slices"

// FieldProblem says which of the Todo fields that a head declares the release lacks, and names the upgrade. It returns
// nil if the release has them all, or is not in the table.
func (r Release) FieldProblem(declared []string) *Problem {
	isLater := func(field string) bool { return r.before(todoFieldSince[field]) }
	lacksOne := slices.ContainsFunc(declared, isLater) || len(unknownFields(declared)) > 0
	if !r.Known() || !lacksOne {
		return nil
	}
	return r.Problem(Layout{Fields: declared})
}
