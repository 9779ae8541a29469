package cutover

import (
	"context"
	"fmt"

	"github.com/loopx-project/loopx-migrate/internal/cli/screen"
	"github.com/loopx-project/loopx-migrate/internal/stores/serverformat"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// previewNotesOnRehearsedFormat warns if the given rehearsal had another PostgreSQL format than the target has.
func (pl planner) previewNotesOnRehearsedFormat(ctx context.Context, p Plan) []Note {
	rehearsed := pl.r.Demand.Rehearsed
	if rehearsed == nil || rehearsed.ServerFormat == "" || p.Target.Tenant == "" || pl.r.Execute {
		return nil
	}
	target := manifest.Binding{Kind: p.Target.Kind, Tenant: p.Target.Tenant}
	format, err := serverformat.Read(ctx, pl.f.Goal(), target)
	if err != nil || format == rehearsed.ServerFormat { // the plan has reported a server that fails
		return nil
	}
	const text = "the rehearsal used format %s, but this database has %s; rehearse with its URL in --postgres"
	names := []any{serverformat.Name(rehearsed.ServerFormat), serverformat.Name(format)}
	return []Note{{screen.WarningLabel, fmt.Sprintf(text, names...)}}
}
