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
