package filestore

import (
	"os"
	"testing"

	"github.com/loopx-project/loopx-migrate/authority"
)

// All journals of a folder share its identity file, so a malformed one would block every Goal there.
func TestCandidateWithAMalformedIdentityWritesNoIdentityFile(t *testing.T) {
	o := newCandidateOptions(t)
	o.Identity = "sqlite:0123456789abcdef0123456789abcdef"
	_, err := OpenCandidate(t.Context(), o)
	if _, reason := authority.ReasonOf(err); reason != authority.ReasonProtocolViolation {
		t.Errorf("got %v", err)
	}
	if _, err := os.Lstat(o.IdentityPath); err == nil {
		t.Error("the identity file was written")
	}
}
