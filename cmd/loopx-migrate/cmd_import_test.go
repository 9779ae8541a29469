package main

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/goal/stores"
	"github.com/loopx-project/loopx-migrate/internal/store/driver"
	"github.com/loopx-project/loopx-migrate/internal/test/e2e"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
)

func TestCase36JournalGoodBaseline(t *testing.T) {
	t.Parallel()
	dir := fixture.Case(t, "36-journal-good-baseline")
	g := e2e.GoalFlags(dir, "j-good")
	seen := e2e.RunJSON(t, 3, e2e.WithArgs(g, "inspect")...) // no freeze could begin: LoopX does not take this journal for the authority
	if s := seen.Facts.Stores[0]; seen.ReasonCode != "journal_not_authority" || s.Transactions != 3 || s.Receipts != 3 || s.Cursor != "3" || !s.Verified {
		t.Errorf("inspect: %+v", s)
	}
	target := "sqlite:" + filepath.Join(dir, "t.db")
	e2e.PreviewAndExecute(t, 0, e2e.WithArgs(g, "import", "--from", "file:", "--to", target)...)
	e2e.RunJSON(t, 0, e2e.WithArgs(g, "compare", "--left", "file:", "--right", target)...)
	sameRows(t, dir, filepath.Join(dir, "t.db"))
}

// sameRows compares the copy with the case's document as encoding/json reads it.
func sameRows(t *testing.T, dir, database string) {
	t.Helper()
	var document struct {
		Committed []fixture.Row `json:"committed"`
	}
	text, err := os.ReadFile(filepath.Join(dir, "runtime", "authority", "file-v0", fixture.JournalName("j-good")))
	if err != nil {
		t.Fatal(err)
	}
	if err := json.Unmarshal(text, &document); err != nil {
		t.Fatal(err)
	}
	copied, err := stores.Opener{}.Open(t.Context(), driver.Ref{Kind: authority.KindSQLite, Goal: "j-good", Path: database})
	if err != nil {
		t.Fatal(err)
	}
	defer func() {
		if err := copied.Close(); err != nil {
			t.Error(err)
		}
	}()
	page, err := copied.Scan(t.Context(), 1, 1)
	if err != nil || len(page.Transactions) != 1 || !page.HasMore || page.Next != 2 {
		t.Fatalf("scan after 1, limit 1: %+v, %v", page, err)
	}
	want := document.Committed[1]
	got := page.Transactions[0]
	for name, pair := range map[string][2][]byte{"events": {got.Events, want.Events}, "receipts": {got.Receipts, want.Receipts}, "projection": {got.Projection, want.Projection}} {
		if !sameJSON(t, pair[0], pair[1]) {
			t.Errorf("%s differ:\n%s\n%s", name, pair[0], pair[1])
		}
	}
	for _, row := range document.Committed {
		receipt, err := copied.Receipt(t.Context(), string(row.OperationID))
		if err != nil || receipt.Cursor.String() != row.Cursor || !sameJSON(t, receipt.Receipts, row.Receipts) {
			t.Errorf("receipt of %s: %+v, %v", row.OperationID, receipt, err)
		}
	}
}

func sameJSON(t *testing.T, a, b []byte) bool {
	t.Helper()
	var left, right any
	if err := json.Unmarshal(a, &left); err != nil {
		t.Fatal(err)
	}
	if err := json.Unmarshal(b, &right); err != nil {
		t.Fatal(err)
	}
	return fmt.Sprint(left) == fmt.Sprint(right)
}

func TestStoreIsCopiedAndComparedWithoutAGoalID(t *testing.T) {
	t.Parallel()
	user := newUserWithStores(t)
	user.Expect("loopx-migrate import --from file:journal --to sqlite:copy.db --yes", 0, "Copy goal-small")
	user.Expect("loopx-migrate compare --left sqlite:database --right sqlite:copy.db", 0, "The stores of", " match.")
	user.Expect("loopx-migrate export --from sqlite:copy.db --to archive:copy.jsonl --yes", 0, "Export goal-small")
}
