package ladder

import (
	"fmt"

	"github.com/loopx-project/loopx-migrate/internal/failure"
)

// Sum counts the claims with each outcome.
type Sum map[string]int

// Add counts results by outcome.
func Add(all []Result) Sum {
	sum := Sum{}
	for _, r := range all {
		sum[r.State]++
	}
	return sum
}

// Sentence returns the counts as one sentence.
func (s Sum) Sentence() string {
	return fmt.Sprintf("%d claims: %d pass, %d fail, %d unverified, %d pending.",
		s[Pass]+s[Fail]+s[Unverified]+s[Pending], s[Pass], s[Fail], s[Unverified], s[Pending])
}

// Verdict returns an error if a claim failed, or if one is unverified or pending and that is not allowed.
func (s Sum) Verdict(allowUnverified, allowPending bool) error {
	switch {
	case s[Fail] > 0:
		return failure.Refuse(failure.KindOther, "claim_failed", "%s", s.Sentence())
	case s[Unverified] > 0 && !allowUnverified:
		return failure.Refuse(failure.KindRefused, "claims_unverified",
			"%s --allow-unverified leaves out what cannot be tried here.", s.Sentence())
	case s[Pending] > 0 && !allowPending:
		return failure.Refuse(failure.KindRefused, "claims_pending",
			"%s --allow-pending leaves out what is not built.", s.Sentence())
	}
	return nil
}
