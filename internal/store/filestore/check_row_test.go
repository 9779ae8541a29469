package filestore

import (
	"bytes"
	"errors"
	"strings"
	"testing"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
)

func TestHugeCommitIsNotHoldable(t *testing.T) {
	fixture.SkipIfShort(t)
	row := authority.Row{Transaction: authority.Transaction{Cursor: 1, OperationID: "import", Events: []byte("[]"), Receipts: []byte("[]"), Projection: []byte("{}")}}
	if found := CheckRow(row); len(found) > 0 {
		t.Errorf("a small commit: %+v", found)
	}
	row.Projection = []byte(`{"text":"` + strings.Repeat("x", 64<<20) + `"}`)
	if found := CheckRow(row); len(found) != 1 || found[0].Code != "commit_too_large" {
		t.Errorf("a commit of 64 MiB: %+v", found)
	}
}

// Earlier releases wrote such commits, and what they stored has to open.
func TestHugeCommitIsRead(t *testing.T) {
	fixture.SkipIfShort(t)
	for size, readable := range map[int64]bool{largestCommit + 1<<20: true, largestValue + 1: false} {
		if !readable && !fixture.Long() {
			continue
		}
		text := []byte(`{"text":"` + strings.Repeat("x", int(size)) + `"} `)
		value, err := newWindow(bytes.NewReader(text), span{0, int64(len(text))}).readValue()
		if readable && (err != nil || len(value) != len(text)-1) || !readable && !errors.Is(err, errValueTooLarge) {
			t.Errorf("a value of %d bytes: read %d, %v", size, len(value), err)
		}
	}
}
