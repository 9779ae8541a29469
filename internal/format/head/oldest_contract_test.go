package head

import (
	"testing"

	"github.com/loopx-project/loopx-migrate/internal/canonical"
)

func TestOldestContractCoversTheTodos(t *testing.T) {
	for field, want := range map[string]int{"note": 66, "completion_validation_revision": 68, "completion_result": 69, "completion_receipt_id": 70} {
		h := WithOldestContract(New("g", "hard_lease", []byte(`[{"`+field+`":1,"todo_id":"a"}]`), []byte("[]")))
		declared := canonical.Texts(canonical.Member(canonical.Member(h, "todo_read_model"), "contract_fields"))
		if found := Findings(h, "g"); len(declared) != want || len(found) > 0 || !Of(h).Described() {
			t.Errorf("with %s: %d fields, want %d; %v", field, len(declared), want, found)
		}
	}
}
