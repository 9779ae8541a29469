package output_test

import (
	"slices"
	"testing"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/cli/output"
	"github.com/loopx-project/loopx-migrate/internal/goal/request"
)

// A store that is no authority is exported by its URL, since export takes no identity.
func TestExportIsPrintedAsItIsTyped(t *testing.T) {
	const server = "postgres://db/loopx"
	lines := output.Lines{Served: func() (url, tenant string) { return server, "" }}
	for identity, url := range map[authority.Identity]string{"sqlite:1": "sqlite:", "file:1": "file:", "postgresql:1": server} {
		line := lines.Spell(request.Request{Command: "export", Store: identity})
		if want := []string{"export", "--from", url, "--to", "."}; !slices.Equal(line, want) {
			t.Errorf("%s: %v, want %v", identity, line, want)
		}
	}
	// The line of a preview gets store and place as they were typed, and keeps what executes it.
	line := lines.Spell(request.Request{Command: "export", OperationID: "op-1", PlanDigest: "sha256:0", Execute: true})
	if slices.Contains(line, "--to") || !slices.Contains(line, "--execute") {
		t.Errorf("%q", line)
	}
}
