package evidence

import (
	"regexp"

	"github.com/loopx-project/loopx-migrate/internal/format/notchecked"
	"github.com/loopx-project/loopx-migrate/internal/store/witness"
	"github.com/loopx-project/loopx-migrate/parity"
)

// ByWitness marks the verdicts of package witness, the independent second reader.
const ByWitness = "witness"

// Witnessed converts a comparison by package witness to verdicts.
func Witnessed(c witness.Comparison) []CheckVerdict {
	var verdicts []CheckVerdict
	for _, check := range c.Checks {
		verdicts = append(verdicts, WitnessedCheck(check, c.Left, c.Right))
	}
	return verdicts
}

// WitnessedFiles converts a comparison of Markdown files with the head of a store to verdicts. It also returns
// what could not be compared.
func WitnessedFiles(c witness.Comparison) (verdicts []CheckVerdict, not []NotChecked) {
	verdicts = Witnessed(c)
	placed := false
	for i := range verdicts {
		verdicts[i].Notes = append(verdicts[i].Notes, "through "+witness.FilesProjection)
		placed = placed || verdicts[i].Check == witness.CheckPlaces
	}
	if !placed {
		not = []NotChecked{{
			What: "order of the Todos of arms " + c.Left + " and " + c.Right,
			Why:  "too few Todos have an index in the store to compare their order with the Markdown file",
		}}
	}
	return verdicts, not
}

// todoInPath matches the id of a Todo or a lease in a finding's field.
var todoInPath = regexp.MustCompile(`\[(todo_[a-z0-9_-]+)\]`)

// WitnessedCheck converts one check to a verdict. A check that compared nothing counts as failed.
func WitnessedCheck(check witness.Check, arms ...string) CheckVerdict {
	v := CheckVerdict{By: ByWitness, Check: check.Name, Arms: arms, Outcome: parity.Equal, Compared: check.Compared, Total: check.Total}
	if check.Compared == 0 {
		v.Outcome = parity.Failed
		v.Notes = []string{"nothing was compared"}
	}
	if check.Total > 0 {
		v.Outcome = parity.Differs
	}
	for _, f := range check.Findings {
		d := parity.Difference{Code: check.Name + "_differs", Cursor: f.Cursor, OperationID: f.OperationID, Field: f.Field}
		if f.Left != "" && len(arms) == 2 {
			d.Values = map[string]string{arms[0]: f.Left, arms[1]: f.Right}
			d.Readable = map[string]string{arms[0]: f.LeftJSON, arms[1]: f.RightJSON}
		} else if f.Left != "" {
			d.Values = map[string]string{ByWitness: f.Left, "loopx-migrate": f.Right}
			d.Readable = map[string]string{ByWitness: f.LeftJSON, "loopx-migrate": f.RightJSON}
		}
		if match := todoInPath.FindStringSubmatch(f.Field); match != nil {
			d.TodoID = match[1]
		}
		v.Differences = append(v.Differences, d)
	}
	return v
}

// PlantedBy converts the self-test of one arm to the differences that were planted and those that could not be.
// The first entry is the control, an unmodified copy: unless it matched, the other findings mean nothing.
func PlantedBy(p witness.Proof) ([]Planted, []NotChecked) {
	planted := []Planted{{Name: "nothing", Arm: p.Arm, Cursor: p.Through, Found: p.Clean, FoundBy: "a copy without a difference is alike"}}
	for _, d := range p.Planted {
		planted = append(planted, Planted{Name: d.Name, Arm: p.Arm, Cursor: d.Cursor, Found: d.Found, FoundBy: d.FoundBy, FoundAt: d.FoundAt, Field: d.Field})
	}
	var not []NotChecked
	for _, u := range p.Unplanted {
		not = append(not, NotChecked{What: notchecked.PlantedDifference(u.Name, p.Arm), Why: u.Why})
	}
	return planted, not
}
