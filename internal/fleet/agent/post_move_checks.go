package agent

import (
	"archive/zip"
	"bytes"
	"context"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"time"

	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/failure/hold"
	"github.com/loopx-project/loopx-migrate/internal/fleet"
	"github.com/loopx-project/loopx-migrate/internal/fleet/child"
	"github.com/loopx-project/loopx-migrate/internal/fleet/ledger"
	"github.com/loopx-project/loopx-migrate/internal/system/atomicfile"
	"github.com/loopx-project/loopx-migrate/internal/system/faultio"
	"github.com/loopx-project/loopx-migrate/internal/system/pathname"
)

// requiredChecks returns the checks that must pass after a move. A rollback returns to the store that was in use
// before, so only its manifest and its use are checked.
func requiredChecks(verb fleet.Verb) []fleet.Check {
	if verb == fleet.Rollback {
		return []fleet.Check{fleet.CheckRecord, fleet.CheckUse}
	}
	return []fleet.Check{fleet.CheckRecord, fleet.CheckDisplay, fleet.CheckWayBack, fleet.CheckUse}
}

// runPostMoveChecks uploads the evidence of a move and runs the checks that have not passed yet. A check that
// passed is not repeated until the next gate, because a verification reads both stores.
func (a *agent) runPostMoveChecks(ctx context.Context, g goal, item fleet.Item, plan fleet.Plan) time.Duration {
	p := item.Progress
	if _, idle := a.inventory.statJournal(g.key); idle && p.Code == codeNotUsedYet && !soakIsOver(p, plan, a.now()) {
		return nextCheckDelay(p, a.now())
	}
	before := len(p.Missing)
	var flags []string
	if _, listed := a.listedByLoopX.LoadAndDelete(item.ID); !listed && slices.Contains(p.Missing, fleet.CheckRecord) {
		flags = []string{checkLoopX}
	}
	status := a.checkLiveInTarget(ctx, g, item, plan, flags...)
	if status.Exit != 0 {
		return a.reportIncompleteCheck(ctx, item.Health.Round, &p, status)
	}
	if kept, err := a.ledger.Kept(ctx, p.Request); err != nil {
		return a.reportProgress(ctx, &p, delayShort)
	} else if !kept {
		if answer := a.uploadRehearsedEvidence(ctx, g, item, plan); answer.Exit != 0 {
			return a.reportIncompleteCheck(ctx, item.Health.Round, &p, answer)
		}
	}
	var answer child.Answer
	for len(p.Missing) > 0 {
		if answer = a.runNextCheck(ctx, g, &p, plan, status.Facts); answer.Exit != 0 {
			if len(p.Missing) == before && p.Code == answer.Code && isInconclusive(answer) {
				return nextCheckDelay(p, a.now()) // nothing new to report
			}
			return a.reportIncompleteCheck(ctx, item.Health.Round, &p, answer)
		}
		p.Missing = p.Missing[1:]
	}
	p.State, p.Exit, p.Code, p.Sentence = fleet.Settled, 0, "done", ""
	if answer.Code == codeNotUsedYet {
		p.Code, p.Sentence = answer.Code, answer.Sentence
	}
	return a.reportProgress(ctx, &p, delayForever)
}

// reportIncompleteCheck reports why a moved Goal is not complete yet. A check that failed conclusively stops the
// plan and waits for an operator.
func (a *agent) reportIncompleteCheck(ctx context.Context, round int, p *fleet.Progress, answer child.Answer) time.Duration {
	if ctx.Err() != nil {
		return delayShort
	}
	p.Exit, p.Code, p.Sentence = answer.Exit, answer.Code, answer.Sentence
	if !isInconclusive(answer) && a.ledger.ReportHealth(ctx, p.Request, fleet.Health{Round: round, Failed: true, Code: p.Code, Sentence: p.Sentence}) == nil {
		return a.reportProgress(ctx, p, delayForever)
	}
	return a.reportProgress(ctx, p, nextCheckDelay(*p, a.now()))
}

// nextCheckDelay returns a delay that grows with the time since the move.
func nextCheckDelay(p fleet.Progress, now time.Time) time.Duration {
	if p.Ended == nil {
		return delayShort
	}
	return min(max(now.Sub(*p.Ended)/4, delayShort), delayLong/2)
}

// runNextCheck runs the first check that has not passed. Exit status 0 means that it passed.
func (a *agent) runNextCheck(ctx context.Context, g goal, p *fleet.Progress, plan fleet.Plan, status child.Facts) child.Answer {
	switch p.Missing[0] {
	case fleet.CheckRecord:
		return g.Run(ctx, "manifest", "verify")
	case fleet.CheckDisplay:
		return g.refreshStateFile(ctx, status)
	case fleet.CheckWayBack:
		return g.checkRollback(ctx, p)
	default:
		return a.checkGoalUsedSinceMove(ctx, g, *p, plan, status)
	}
}

// refreshStateFile updates the state file if it is behind the store, as when LoopX could not write it.
func (g goal) refreshStateFile(ctx context.Context, status child.Facts) child.Answer {
	if status.Display == nil || !status.Display.Pending {
		return child.Answer{}
	}
	answer, line := g.Preview(ctx, "project")
	if line == nil {
		return answer
	}
	return g.Execute(ctx, line)
}

// checkRollback previews a rollback. Holds that an operator may accept, or that end when an agent finishes its
// work, do not fail the check. The acceptable ones are recorded in p, for the preview of a wave's rollback.
func (g goal) checkRollback(ctx context.Context, p *fleet.Progress) child.Answer {
	p.RollbackHolds = nil
	answer, line := g.Preview(ctx, string(fleet.Rollback))
	if holds := answer.Standing(); line == nil && len(holds) > 0 {
		for _, h := range holds {
			if !allowsRollback(h) {
				return answer
			}
			if h.Acceptable && !slices.Contains(p.RollbackHolds, h.Code) {
				p.RollbackHolds = append(p.RollbackHolds, h.Code)
			}
		}
		return child.Answer{}
	}
	return answer
}

func allowsRollback(h hold.Hold) bool {
	return h.Code == "database_open" || h.Code == hold.LeaseActive || h.Acceptable && !hold.ByRecord(h.Code)
}

// checkGoalUsedSinceMove passes if the Goal has commits after the move, or if its soak is over. For an idle Goal in
// PostgreSQL it then still reports codeNotUsedYet, because its agents may be running plain LoopX, which cannot open
// that store.
func (a *agent) checkGoalUsedSinceMove(ctx context.Context, g goal, p fleet.Progress, plan fleet.Plan, status child.Facts) child.Answer {
	over := soakIsOver(p, plan, a.now())
	if over && (p.Destination == "" || plan.Limits.Soak == 0) {
		return child.Answer{}
	}
	moved, err := strconv.ParseUint(p.Cursor, 10, 64)
	if err == nil && a.latestCursor(ctx, g, status) > moved {
		return child.Answer{}
	}
	answer := child.Answer{Code: codeNotUsedYet, Sentence: "its agents have not written since the move"}
	if !over {
		answer.Exit = int(failure.KindRefused)
	}
	return answer
}

// codeNotUsedYet is the reason code of a moved Goal that its agents have not written to since.
const codeNotUsedYet = "not_used_yet"

// soakIsOver reports whether the plan's soak time has passed since the move.
func soakIsOver(p fleet.Progress, plan fleet.Plan, now time.Time) bool {
	return p.Ended == nil || now.Sub(*p.Ended) >= plan.Limits.Soak
}

// latestCursor returns the cursor of the Goal's last commit, or 0 if it is unknown. status reports it only for a
// database. A journal must be read in full, for which a cutover is previewed.
func (a *agent) latestCursor(ctx context.Context, g goal, status child.Facts) uint64 {
	if cursor, err := strconv.ParseUint(status.Cursor, 10, 64); err == nil {
		return cursor
	}
	if status.Authority.Kind != "file" {
		return 0
	}
	journal, _ := a.inventory.statJournal(g.key) // stat before reading, so that a concurrent write is noticed
	plan := g.Run(ctx, string(fleet.Cutover), "--to", "sqlite:").Facts.Plan
	if plan == nil {
		return 0
	}
	a.inventory.rememberJournal(g.key, journal)
	return plan.Source.Cursor
}

// uploadRehearsedEvidence includes the result that the move used, or the move that a rollback undoes. A result
// that is lost or damaged does not stop the plan: the evidence then says that it is not included.
func (a *agent) uploadRehearsedEvidence(ctx context.Context, g goal, item fleet.Item, plan fleet.Plan) child.Answer {
	if path := a.rehearsalPath(g); pathname.Exists(path) && (plan.Limits.Rehearse || item.Verb == fleet.Rollback) {
		if answer := a.uploadEvidence(ctx, g, item.Progress.Request, "--rehearsal", path); answer.Exit == 0 {
			return answer
		}
	}
	return a.uploadEvidence(ctx, g, item.Progress.Request)
}

// uploadEvidence builds the evidence bundle of a move and stores it in the database. A bundle that is too large
// stays in the state folder.
func (a *agent) uploadEvidence(ctx context.Context, g goal, request string, flags ...string) child.Answer {
	folder := filepath.Join(a.Folder, "evidence-"+request)
	defer func() { _ = faultio.RemoveAll(folder) }() // the next call removes it too
	if err := faultio.RemoveAll(folder); err != nil {
		return errorAnswer("state_folder", err)
	}
	answer := g.Run(ctx, slices.Concat([]string{"report"}, flags, []string{"--to", folder})...)
	if answer.Exit != 0 {
		return answer
	}
	var packed bytes.Buffer
	out := zip.NewWriter(&packed)
	if err := out.AddFS(os.DirFS(folder)); err != nil {
		return errorAnswer("state_folder", err)
	}
	if err := out.Close(); err != nil {
		return errorAnswer("state_folder", err)
	}
	bundle := packed.Bytes()
	if len(bundle) > ledger.LargestBundle {
		if err := atomicfile.Replace(filepath.Join(a.Folder, fleet.EvidenceFile(request)), 0o600, bundle); err != nil {
			return errorAnswer("state_folder", err)
		}
		bundle = nil
	}
	if err := a.ledger.Keep(ctx, a.host, request, answer.Facts.Seal, bundle); err != nil {
		return errorAnswer("fleet_error", err)
	}
	return answer
}

func errorAnswer(code string, err error) child.Answer {
	return child.Answer{Exit: int(failure.KindOther), Code: code, Sentence: err.Error()}
}
