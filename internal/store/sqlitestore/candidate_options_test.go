package sqlitestore

import (
	"os"
	"testing"

	"github.com/loopx-project/loopx-migrate/authority"
)

func TestCandidateWithAMalformedGoalOrIdentityIsNotCreated(t *testing.T) {
	const identity = "sqlite:0123456789abcdef0123456789abcdef"
	for field, o := range map[string]CandidateOptions{
		"goal_id":        candidateOptions(t, " padded ", identity),
		"store_identity": candidateOptions(t, "goal", "file:0123456789abcdef0123456789abcdef"),
	} {
		_, err := CreateCandidate(t.Context(), o)
		_ = requireRefusal(t, field, err, authority.ClassFailed, authority.ReasonProtocolViolation, field)
		if _, err := os.Lstat(o.Path); err == nil {
			t.Errorf("%s: the database was created", field)
		}
	}
}
