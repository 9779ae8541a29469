package rehearsal_test

import (
	"strings"
	"testing"

	"github.com/loopx-project/loopx-migrate/rehearsal"
)

func TestWorkloadLineOverItsLimitIsNamed(t *testing.T) {
	header := `{"schema_version":"` + rehearsal.WorkloadSchema + `","name":"long","begins_at":"2026-01-01T00:00:00Z"}` + "\n"
	_, err := rehearsal.ReadWorkload(strings.NewReader(header + strings.Repeat("x", 17<<20)))
	if want := "workload, line 2: it exceeds the limit of 16 MiB a line"; err == nil || err.Error() != want {
		t.Errorf("%v, want %s", err, want)
	}
}

func TestBlankLinesOfAWorkloadAreSkippedButCounted(t *testing.T) {
	const text = "\n" + `{"schema_version":"loopx_migrate_workload_v2","name":"n","begins_at":"2026-11-03T09:00:00Z"}` + "\n \r\n" +
		`{"operation_id":"w-1","op":"revision_conflict"}` + "\n\n"
	if w, err := rehearsal.ReadWorkload(strings.NewReader(text)); err != nil || len(w.Operations) != 1 {
		t.Errorf("%+v, %v", w, err)
	}
	if _, err := rehearsal.ReadWorkload(strings.NewReader(text + "{}")); err == nil || !strings.Contains(err.Error(), "line 6") {
		t.Errorf("an invalid sixth line: %v", err)
	}
}
