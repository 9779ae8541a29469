package sqlitestore

import (
	"testing"

	"github.com/loopx-project/loopx-migrate/internal/fixture"
)

func TestViewReusesOnlyAnAuditOfTheSameBytes(t *testing.T) {
	path := committed(t, 5)
	store := open(t, Options{Path: path, GoalID: fixture.HistoryGoal, Proofs: &Proofs{}})
	if _, err := store.Audit(t.Context(), nil, nil); err != nil {
		t.Fatal(err)
	}
	store.options.Proofs.lineage.Events = 4711 // tells the remembered audit from a new one
	view, err := store.View(t.Context())
	if err != nil || view.Lineage().Events != 4711 || view.Close() != nil {
		t.Fatalf("the audit was not reused: %v", err)
	}
	execute(t, path, "UPDATE commits SET operation_id = upper(operation_id) WHERE cursor = 2")
	if _, err := store.View(t.Context()); err == nil {
		t.Error("an edited row was not found")
	}
}
