package filestore

import (
	"os"
	"strings"
	"testing"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/canonical"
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

// The value is within the limit; the journal around it is not.
func TestRowNestedTooDeeplyForAJournalIsNotHoldable(t *testing.T) {
	deep := []byte(strings.Repeat("[", canonical.MaxDepth) + strings.Repeat("]", canonical.MaxDepth))
	row := authority.Row{Transaction: authority.Transaction{Cursor: 1, OperationID: "deep", Events: deep, Receipts: []byte("[]"), Projection: []byte("{}")}}
	if found := CheckRow(row); len(found) != 1 || found[0].Code != FindingDepth || found[0].Field != "events" {
		t.Errorf("got %+v", found)
	}
}

func TestBracketsInTextsDoNotCountAsNesting(t *testing.T) {
	opening, closing := strings.Repeat("[", canonical.MaxDepth/2), strings.Repeat("]", canonical.MaxDepth/2)
	for events, isTooDeep := range map[string]bool{
		`["` + opening + opening + `"]`:                                  false,
		`[` + strings.Repeat("[],", canonical.MaxDepth) + `[]]`:          false,
		opening + `"` + closing + `",` + opening + closing + closing:     true,
		opening + `"\"` + closing + `\\",` + opening + closing + closing: true,
	} {
		row := authority.Row{Transaction: authority.Transaction{Events: []byte(events)}}
		if found := CheckRow(row); (len(found) > 0) != isTooDeep {
			t.Errorf("%.20s… of %d bytes: got %+v, want too deep: %v", events, len(events), found, isTooDeep)
		}
	}
}
