package tour

import (
	"context"
	"fmt"
	"time"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/failure/hold"
	"github.com/loopx-project/loopx-migrate/internal/format/head"
	"github.com/loopx-project/loopx-migrate/internal/goal/request"
	"github.com/loopx-project/loopx-migrate/internal/goal/testwriter"
	"github.com/loopx-project/loopx-migrate/parity"
)

func (s *Story) inspect(ctx context.Context) error {
	began := s.Flow.Clock()
	seen, err := s.Inspect(ctx)
	if err != nil {
		return err
	}
	if len(seen.Stores) != 1 {
		return fmt.Errorf("the demo's goal has %d stores and should have one", len(seen.Stores))
	}
	store := seen.Stores[0]
	state := head.Of(store.Head.Projection)
	todos, leases := len(state.Todos), len(state.Leases)
	l := store.Lineage
	return s.reportChapter("inspect", "inspect", fmt.Sprintf("The authority is the file journal (%s). All of its %d transactions were read and every link "+
		"of the chain holds: %d events, %d receipts, %d todos and %d leases at the end, %.1f MB. Nothing blocks a migration.",
		seen.Verdict.Row, l.Transactions, l.Events, l.Receipts, todos, leases, float64(l.Bytes)/1e6), s.Flow.Clock().Sub(began),
		map[string]any{"transactions": l.Transactions, "events": l.Events, "receipts": l.Receipts, "todos": todos, "leases": leases, "logical_digest": l.Logical})
}

func (s *Story) freeze(ctx context.Context) error {
	preview, done, took, err := s.previewAndExecute(ctx, request.Request{Command: request.CommandFreeze, To: s.Target, Accept: s.acceptHoldIfPostgres("needs_service_runtime", Tenant)})
	if err != nil {
		return err
	}
	return s.reportChapter("freeze", "freeze --to "+string(s.Target.Kind)+":", fmt.Sprintf("A preview said what would be done and gave its digest (%s...); the same command with that digest and "+
		"--execute did it. LoopX's locks were taken, the selector was frozen, and the journal was read again behind it: pinned at cursor %s. "+
		"Then another process tried to write as LoopX would, and was refused (%s). From here on nobody writes.",
		preview.PlanDigest[:19], done.Facts["cursor"], done.Facts["probe"]), took,
		map[string]any{"cursor": done.Facts["cursor"], "probe": done.Facts["probe"], "plan_digest": preview.PlanDigest})
}

func (s *Story) copyHistory(ctx context.Context) error {
	_, done, took, err := s.previewAndExecute(ctx, request.Request{Command: request.CommandImport})
	if err != nil {
		return err
	}
	return s.reportChapter("import", "import", fmt.Sprintf("All %s transactions were copied into a %s candidate that nobody takes for the authority yet. It was then audited from "+
		"the first row to the last, and its logical digest equals the journal's (%s...).",
		done.Facts["copied_through"], s.TargetName, abbreviateDigest(done.Facts["logical_digest"])), took,
		map[string]any{"copied_through": done.Facts["copied_through"], "logical_digest": done.Facts["logical_digest"]})
}

func (s *Story) compare(ctx context.Context) error {
	preview, _, took, err := s.previewAndExecute(ctx, request.Request{Command: request.CommandCompare})
	if err != nil {
		return err
	}
	report := preview.Report
	if report == nil {
		return fmt.Errorf("the comparison has no report")
	}
	receipts, scans := report.Check(parity.CheckReceipts).Compared, report.Check(parity.CheckScans).Compared
	equal := 0
	for _, c := range report.Checks {
		if c.Outcome == parity.Equal {
			equal++
		}
	}
	return s.reportChapter("compare", "compare", fmt.Sprintf("Both stores were asked the same questions: %d receipts checked, %d pages scanned, heads, order, what consumers see. "+
		"%d of %d checks are equal, none differs: %s.", receipts, scans, equal, len(report.Checks), report.Verdict), took,
		map[string]any{"receipts_checked": receipts, "pages_scanned": scans, "verdict": report.Verdict})
}

func (s *Story) promote(ctx context.Context) error {
	unrehearsed := s.acceptHoldIfPostgres(hold.RehearsalMissing, string(s.Target.Kind)) // the demo needs no rehearsal
	_, done, took, err := s.previewAndExecute(ctx, request.Request{Command: request.CommandPromote, Accept: unrehearsed})
	if err != nil {
		return err
	}
	return s.reportChapter("promote", "promote", fmt.Sprintf("The candidate went to the default location and the journal out of it, both were read back, and the selector was published: "+
		"%s is the authority. Both whole histories were read once more afterwards.\n"+
		"downtime: %s ms, from the frozen to the published selector (here one step right after the other)",
		done.Facts["store_identity"], done.Facts["outage_ms"]), took,
		map[string]any{"store_identity": done.Facts["store_identity"], "outage_ms": done.Facts["outage_ms"]})
}

// commitOnTarget makes a few commits in the new authority, as LoopX would.
func (s *Story) commitOnTarget(ctx context.Context) error {
	const commits = 3
	began := s.Flow.Clock()
	ref := s.Store()
	var last authority.Applied
	for i := range commits {
		var err error
		if last, err = testwriter.Mark(ctx, s.Flow.Stores, ref, fmt.Sprintf("demo-work-%d", i+1), "loopx_migrate_demo_event_v1"); err != nil {
			return err
		}
	}
	return s.reportChapter("work goes on", "", fmt.Sprintf("%d new transactions were committed on the %s store; it now ends at cursor %s.",
		commits, s.TargetName, last.Cursor), s.Flow.Clock().Sub(began), map[string]any{"commits": commits, "cursor": last.Cursor.String()})
}

func (s *Story) verifyManifest(ctx context.Context) error {
	began := s.Flow.Clock()
	proof, err := s.Flow.Goal().VerifyManifest(ctx)
	if err != nil {
		return err
	}
	var prefix authority.Cursor
	var later uint64
	for _, side := range proof.Sides {
		if side.Problem != "" {
			return fmt.Errorf("the %s does not hold what was recorded: %s", side.Side, side.Problem)
		}
		prefix, later = side.RetainedPrefix, later+side.Later
	}
	return s.reportChapter("verify", "manifest verify", fmt.Sprintf("The manifest was verified against both stores: rows 1 to %s are what the journal held, "+
		"%d came later and their own chain holds. The manifest has %d chained steps.", prefix, later, proof.Steps), s.Flow.Clock().Sub(began),
		map[string]any{"retained_prefix": prefix.String(), "later_rows": later, "steps_proved": proof.Steps})
}

func (s *Story) showStatus(ctx context.Context) error {
	began := s.Flow.Clock()
	status, err := s.Status(ctx)
	if err != nil {
		return err
	}
	return s.reportChapter("status", "status", fmt.Sprintf("Phase %s. Authority: %s (%s). The retired journal is kept, and nobody has written to it.",
		status.State, status.Verdict.Kind, status.Verdict.Row), s.Flow.Clock().Sub(began),
		map[string]any{"state": status.State, "authority": status.Verdict.Kind, "tripwires": len(status.Tripped)})
}

// rollback rolls the migration back, including the commits made since the promotion.
func (s *Story) rollback(ctx context.Context) error {
	_, done, took, err := s.previewAndExecute(ctx, request.Request{Command: request.CommandRollback})
	if err != nil {
		return err
	}
	return s.reportChapter("rollback", "rollback", "A rollback restores no snapshot: the database was fenced inside itself, the transactions that only it had were appended to the "+
		"journal's own lineage ("+done.Facts["exported_transactions"]+" of them), both sides were compared in full, and only then the journal was the authority again. The database is kept, in quarantine.", took,
		map[string]any{"facts": done.Facts})
}

func (s *Story) inspectAfterRollback(ctx context.Context) error {
	began := s.Flow.Clock()
	seen, err := s.Inspect(ctx)
	if err != nil {
		return err
	}
	if len(seen.Stores) != 1 {
		return fmt.Errorf("after the rollback the goal has %d stores and should have one", len(seen.Stores))
	}
	l := seen.Stores[0].Lineage
	return s.reportChapter("inspect", "inspect", fmt.Sprintf("The authority is the file journal again (%s), with %d transactions and %d receipts: not one was lost, not one invented.\nThe whole story took %.1f s.",
		seen.Verdict.Row, l.Transactions, l.Receipts, s.Flow.Clock().Sub(s.began).Round(100*time.Millisecond).Seconds()), s.Flow.Clock().Sub(began),
		map[string]any{"transactions": l.Transactions, "receipts": l.Receipts, "logical_digest": l.Logical, "authority": seen.Verdict.Kind})
}

func abbreviateDigest(digest string) string { return digest[:min(12, len(digest))] }
