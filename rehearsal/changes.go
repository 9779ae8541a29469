package rehearsal

import (
	"maps"
	"slices"
	"strings"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/evidence"
	"github.com/loopx-project/loopx-migrate/internal/evidence/findings"
	"github.com/loopx-project/loopx-migrate/internal/format/markdown"
	"github.com/loopx-project/loopx-migrate/internal/loopx/check"
	"github.com/loopx-project/loopx-migrate/parity"
)

// differenceCodes are the stored codes of the differences in LoopX's answers.
var differenceCodes = map[check.Change]string{
	check.NoChange:      "loopx_differs",
	check.DerivedMember: findings.DerivedMemberDiffers,
	check.OtherAdvice:   findings.AdviceDiffers,
	check.BetterHealth:  findings.HealthImproves,
	check.UnboundAction: findings.NextActionUnbound,
	check.InferredClass: findings.TaskClassInferred,
}

// findKnownChanges returns the Todo to which the Markdown arm binds Next Action, and the Todos whose task class its
// migration changes. That arm is the first, if there is one.
func (p readerCopies) findKnownChanges() (bound string, reclassified []string, err error) {
	if p.copies[0].kind != authority.KindLegacy {
		return "", nil, nil
	}
	files, err := p.copies[0].at.loadFiles()
	if err != nil {
		return "", nil, err
	}
	goal := markdown.Inspect(files, farFuture)
	for _, r := range goal.Reclassifications() {
		reclassified = append(reclassified, r.Row.TodoID)
	}
	return goal.BoundTodo(), reclassified, nil
}

// namedChanges collects what LoopX answers differently from Markdown files and from a store, without failing the
// rehearsal.
type namedChanges struct {
	arms []string
	list []parity.Difference
	// adviceMayDiffer holds for the whole Goal, since only the answers about turns tell of a long list.
	adviceMayDiffer bool
}

// takeFrom moves the changes of a comparison between two arms into n. With isStrict, only the excused ones move.
func (n *namedChanges) takeFrom(c *check.Comparison, command string, arms []string, isStrict bool) {
	n.adviceMayDiffer = n.adviceMayDiffer || c.AdviceMayDiffer
	changes := slices.Clone(c.ExcusedChanges)
	var faults []check.Difference
	for _, d := range c.Differences {
		if d.Change == check.NoChange || isStrict {
			faults = append(faults, d)
		} else {
			changes = append(changes, d)
		}
	}
	c.Differences = faults
	for _, d := range changes {
		n.add(arms, parity.Difference{
			Code:     differenceCodes[d.Change],
			TodoID:   d.TodoID,
			Field:    command + ": " + d.Field,
			Values:   map[string]string{findings.InMarkdown: d.Want, findings.InStore: d.Got},
			Readable: map[string]string{findings.InMarkdown: d.WantText, findings.InStore: d.GotText},
		})
	}
}

// add lists a change once, although each store has it, and each list shows a Todo's member.
func (n *namedChanges) add(arms []string, change parity.Difference) {
	for _, arm := range arms {
		if !slices.Contains(n.arms, arm) {
			n.arms = append(n.arms, arm)
		}
	}
	isSame := func(d parity.Difference) bool {
		isSameMember := d.TodoID == change.TodoID && identifyChange(d) == identifyChange(change)
		return isSameMember && maps.Equal(d.Values, change.Values)
	}
	if !slices.ContainsFunc(n.list, isSame) {
		n.list = append(n.list, change)
	}
}

func identifyChange(d parity.Difference) string {
	if !strings.HasPrefix(d.Field, "todo list") {
		return d.Field
	}
	_, path, _ := strings.Cut(d.Field, ": ")
	_, member, _ := strings.Cut(path, ".")
	return member
}

// reportChanges adds the verdict that lists the changes, if there are any. They count as accepted, so that every
// release judges the result alike.
func (r *run) reportChanges(n namedChanges) {
	count := uint64(len(n.list))
	if count == 0 {
		return
	}
	var notes []string
	if !n.adviceMayDiffer {
		notes = []string{findings.NoCauseOfAdvice}
	}
	r.report.Verdicts = append(r.report.Verdicts, evidence.CheckVerdict{
		By:          byLoopX,
		Check:       findings.CheckChanges,
		Arms:        n.arms,
		Outcome:     parity.Differs,
		Compared:    count,
		Total:       count,
		Accepted:    count,
		Differences: n.list,
		Notes:       notes,
	})
}
