package rehearsal

import (
	"slices"

	"github.com/loopx-project/loopx-migrate/internal/evidence"
	"github.com/loopx-project/loopx-migrate/internal/format/notchecked"
)

// necessity says whether a strict rehearsal fails if something was not checked.
type necessity int

const (
	required necessity = iota
	excused            // no sound build of that release could be checked, with this Goal
)

// noteUnchecked records in the report that something was not checked, and why.
func (r *run) noteUnchecked(what, why string) {
	r.report.NotChecked = append(r.report.NotChecked, evidence.NotChecked{What: what, Why: why})
}

// noteUncheckedOnce is noteUnchecked without duplicates, for notes that several arms or phases can add.
func (r *run) noteUncheckedOnce(what, why string) {
	r.addUnchecked(evidence.NotChecked{What: what, Why: why})
}

// noteUncheckedCommand records that one of LoopX's commands was not judged on an arm.
func (r *run) noteUncheckedCommand(command, arm, why string, need necessity) {
	r.addUnchecked(evidence.NotChecked{
		What:     notchecked.Command(command, arm),
		Why:      why,
		Kind:     evidence.UncheckedCommand,
		Arm:      arm,
		Command:  command,
		Required: need == required,
	})
}

// noteUncheckedWork records that LoopX ran none of its commands on an arm.
func (r *run) noteUncheckedWork(arm, why string, need necessity) {
	r.addUnchecked(describeUncheckedWork(arm, why, need))
}

func describeUncheckedWork(arm, why string, need necessity) evidence.NotChecked {
	return evidence.NotChecked{
		What:     notchecked.Work(arm),
		Why:      why,
		Kind:     evidence.UncheckedWork,
		Arm:      arm,
		Required: need == required,
	}
}

func (r *run) addUnchecked(entry evidence.NotChecked) {
	if !slices.Contains(r.report.NotChecked, entry) {
		r.report.NotChecked = append(r.report.NotChecked, entry)
	}
}
