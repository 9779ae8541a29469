package findings

import (
	"slices"
	"strings"

	"github.com/loopx-project/loopx-migrate/internal/evidence"
	"github.com/loopx-project/loopx-migrate/internal/text/reason"
)

// The beginnings of a check's notes about a LoopX that is newer than any tested release.
const (
	// ChangedPolicy is followed by a clause that names the policy.
	ChangedPolicy = "changed policy: "
	// NewestTested is followed by that release. Only a check that has found a difference has this note.
	NewestTested = "the newest tested release is LoopX "
)

// ListChangedPolicies has a clause for each policy that the rehearsed LoopX has changed.
func ListChangedPolicies(r *evidence.Rehearsal) (clauses []string) {
	for _, v := range r.Verdicts {
		clauses = append(clauses, findNotes(v, ChangedPolicy)...)
	}
	return clauses
}

// findNotes returns the rest of each note that has the given beginning.
func findNotes(v evidence.CheckVerdict, beginning string) (found []string) {
	for _, note := range v.Notes {
		if rest, has := strings.CutPrefix(note, beginning); has && !slices.Contains(found, rest) {
			found = append(found, rest)
		}
	}
	return found
}

func (f finding) isChangedPolicy() bool { return f.Code == reason.PolicyChanged }

// blameLoopX blames a tested release for a fault. In a later one, a fault cannot be told from an intended change.
func (f finding) blameLoopX(fault string) blame {
	newest := findNotes(*f.check, NewestTested)
	if len(newest) == 0 {
		return blame{"LoopX: " + fault, changeLoopX}
	}
	return blame{
		"not known: this LoopX differs from " + newest[0] + ", the newest that this loopx-migrate was tested with",
		"do not migrate yet: upgrade loopx-migrate, which may know this change; if the newest one fails too, " +
			"install another release of LoopX, or correct this one",
	}
}
