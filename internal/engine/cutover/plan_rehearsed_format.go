package cutover

import (
	"context"
	"fmt"

	"github.com/loopx-project/loopx-migrate/internal/goal/storeops"
	"github.com/loopx-project/loopx-migrate/internal/text/human"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// previewNotesOnRehearsedFormat warns if the given rehearsal had another PostgreSQL format than the target has.
func (pl planner) previewNotesOnRehearsedFormat(ctx context.Context, p Plan) []Note {
	rehearsed := pl.r.Demand.Rehearsed
	if rehearsed == nil || rehearsed.ServerFormat == "" || p.Target.Tenant == "" || pl.r.Execute {
		return nil
	}
	target := manifest.Binding{Kind: p.Target.Kind, Tenant: p.Target.Tenant}
	format, err := storeops.ReadServerFormat(ctx, pl.f.Goal(), target)
	if err != nil || format == rehearsed.ServerFormat { // the plan has reported a server that fails
		return nil
	}
	const text = "the rehearsal used format %s, but this database has %s; rehearse with its URL in --postgres"
	names := []any{storeops.FormatName(rehearsed.ServerFormat), storeops.FormatName(format)}
	return []Note{{human.WarningLabel, fmt.Sprintf(text, names...)}}
}
