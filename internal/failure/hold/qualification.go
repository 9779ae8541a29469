package hold

import "github.com/loopx-project/loopx-migrate/authority"

// Codes of the holds for a missing or unsuitable qualification. A qualification is the result of the qualify
// command, which measures whether a kind of store is fast enough on a machine. Both holds can be accepted.
const (
	QualificationMissing    = "qualification_missing"
	QualificationUnsuitable = "qualification_unsuitable"
)

// LongHistory is the number of commits from which a promotion requires a qualification. On any
// usual machine, a shorter history is fast enough in every store.
const LongHistory = 10_000

// Qualified is the part of a qualify result that decides whether a promotion may run.
type Qualified struct {
	File     string           // as given to --qualification
	Digest   authority.Digest // of the file's content
	Kind     authority.Kind   // the kind of store that was measured
	Here     bool             // measured on this machine, on the new store's file system
	Measured bool             // at least one performance budget was measured
	Exceeded bool             // at least one performance budget was exceeded
}

// qualificationHolds returns a hold if the given qualification does not apply to the promotion, or
// if a long history has none.
func (d Prerequisites) qualificationHolds(p Promotion) []Hold {
	var why string
	switch q := d.Qualified; {
	case q == nil && p.Cursor < LongHistory:
		return nil
	case q == nil:
		return []Hold{{Code: QualificationMissing, Record: string(p.To), Acceptable: true,
			Detail: "this Goal has a long history, and no qualification was given",
			Remedy: "run `qualify --store " + string(p.To) + "`, and add `--qualification qualification/ledger.json`"}}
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
	return []Hold{{Code: QualificationUnsuitable, Record: why, Acceptable: true, Detail: unsuitableQualificationDetails[why]}}
}

// unsuitableQualificationDetails explains each reason why a qualification does not apply.
var unsuitableQualificationDetails = map[string]string{
	"another_store":    "the qualification measured another kind of store; run qualify for this kind",
	"another_machine":  "the qualification was made on another machine or file system; run qualify here",
	"budget_exceeded":  "the qualification exceeded a budget; its ledger.html names the likely cause",
	"nothing_measured": "the qualification measured no budget; run qualify without --history",
}
