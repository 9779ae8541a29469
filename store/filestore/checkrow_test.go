package filestore

import (
	"strings"
	"testing"

	"github.com/loopx-project/loopx-migrate/authority"
)

func TestCommitThatCouldNotBeReadBackIsNotHoldable(t *testing.T) {
	row := authority.Row{Transaction: authority.Transaction{Cursor: 1, OperationID: "import", Events: []byte("[]"), Receipts: []byte("[]"), Projection: []byte("{}")}}
	if found := CheckRow(row); len(found) > 0 {
		t.Errorf("a small commit: %+v", found)
	}
	row.Projection = []byte(`{"text":"` + strings.Repeat("x", 64<<20) + `"}`)
	if found := CheckRow(row); len(found) != 1 || found[0].Code != "commit_too_large" {
		t.Errorf("a commit of 64 MiB: %+v", found)
	}
}
