package hold_test

import (
	"errors"
	"fmt"
	"testing"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/failure/hold"
	"github.com/loopx-project/loopx-migrate/internal/format/head"
	"github.com/loopx-project/loopx-migrate/internal/format/markdown"
)

func TestCommitsThatSQLiteCannotHold(t *testing.T) {
	for _, c := range []struct {
		operation string
		bytes     int
		want      string
	}{
		{"plain", 16<<20 - 1024, "[]"},
		{"large", 16 << 20, "[commit_too_large]"},
		{"\ud7ff", 2, "[]"}, // begins with the same byte as a surrogate
		{"\xed\xa0\x80", 2, "[operation_id_not_unicode]"},
	} {
		var codes []string
		for _, h := range hold.UnholdableInSQLite(authority.Row{Transaction: authority.Transaction{OperationID: c.operation, Projection: make([]byte, c.bytes)}}) {
			codes = append(codes, h.Code)
		}
		if got := fmt.Sprint(codes); got != c.want {
			t.Errorf("%q: got %s, want %s", c.operation, got, c.want)
		}
	}
}

// Without a hold, a rollback would go on with files that were not rendered.
func TestEveryFailureToRenderMarkdownIsAHoldThatCannotBeAccepted(t *testing.T) {
	for want, err := range map[string]error{
		"lease_active":          &markdown.HoldError{Holds: []markdown.Finding{{Code: "lease_active"}}},
		"field_not_expressible": &markdown.RenderError{Reason: "field_not_expressible"},
		"field_unknown":         &head.RecordError{Reason: "field_unknown"},
		"state_file_unreadable": errors.New("anything else"),
	} {
		if holds := hold.Inexpressible(err, "goal"); len(holds) != 1 || holds[0].Code != want || holds[0].Acceptable {
			t.Errorf("%s: got %+v", want, holds)
		}
	}
}
