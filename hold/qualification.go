package hold

import "github.com/loopx-project/loopx-migrate/authority"

// Holds about qualifications. Both may be accepted by name.
const (
	QualificationMissing    = "qualification_missing"
	QualificationUnsuitable = "qualification_unsuitable"
)

// LongHistory is from how many transactions on a promotion asks for a qualification. On any usual machine a shorter
// history is fast enough in any store.
const LongHistory = 10_000

// Qualified is a result of qualify, as far as a promotion depends on it.
type Qualified struct {
	File     string           // as it was named
	Digest   authority.Digest // of its text
	Kind     authority.Kind   // of the stores that were measured
	Here     bool             // on this machine, and on the file system that the new store will be on
	Measured bool             // at least one budget was
	Exceeded bool             // at least one budget is
}

// qualificationHolds is what stands against a promotion for want of a qualification of the new store's kind.
func (d Demand) qualificationHolds(p Promotion) []Hold {
	var why string
	switch q := d.Qualified; {
	case q == nil && p.Cursor < LongHistory:
		return nil
	case q == nil:
		return []Hold{{Code: QualificationMissing, Record: string(p.To), Acceptable: true,
			Detail: "this Goal has a long history, and no result of qualify was named; run qualify, then give its ledger.json with --qualification"}}
	case q.Kind != p.To:
		why = "another_store"
	case !q.Here:
		why = "another_machine"
	case q.Exceeded:
		why = "budget_exceeded"
	case !q.Measured:
		why = "nothing_measured"
	default:
		return nil
	}
	return []Hold{{Code: QualificationUnsuitable, Record: why, Acceptable: true, Detail: unsuitableDetails[why]}}
}

// unsuitableDetails say why a qualification does not count.
var unsuitableDetails = map[string]string{
	"another_store":    "the qualification is of another kind of store; run qualify for this kind",
	"another_machine":  "the qualification was made on another machine or file system; run qualify here",
	"budget_exceeded":  "the qualification has an exceeded budget: this machine is too slow",
	"nothing_measured": "the qualification has no budget that was measured; run qualify without --history",
}
