package health

import (
	"context"
	"os"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/format/markdown"
	"github.com/loopx-project/loopx-migrate/internal/goal/request"
	"github.com/loopx-project/loopx-migrate/internal/loopx"
	"github.com/loopx-project/loopx-migrate/internal/loopx/gateway"
	"github.com/loopx-project/loopx-migrate/internal/status/states"
)

// checkLoopXCanUseGoal examines whether the project's LoopX can use the Goal. freshReport is the result of a
// check that the caller has just run, or nil. It takes precedence over the result of an earlier, saved check.
func (x examination) checkLoopXCanUseGoal(ctx context.Context, head authority.Head, freshReport *loopx.Report) {
	h := &x.Health
	if x.env.LoopX == nil {
		return
	}
	installed, _ := x.env.FindLoopX(ctx) // the report has this error
	if release := installed.Release; release != "" && !release.WritesLegacy() {
		h.CannotWriteMarkdown = "LoopX " + string(release)
	}
	known := LookUpLoopXCompatibility(ctx, x.env, x.seen, head.Projection)
	needsDryRun := freshReport == nil && x.runsLoopXDryRun() && h.Answer == Yes
	isKnownIncompatible := known.Unusable() && loopx.IsProblem(known.Reason)
	if needsDryRun && !isKnownIncompatible {
		freshReport = testLoopXCanWrite(ctx, x.env, x.seen)
	}
	defer x.reportRefusedTurn(ctx, freshReport) // any other finding comes first
	worksNow := freshReport != nil && freshReport.Status != loopx.NotChecked && !freshReport.Unusable()
	if known != nil && known.Remedy != "" && worksNow {
		h.warn(known.Reason, "agents can work only until LoopX's background process ends: "+known.Summary)
	}
	h.LoopX = known
	if freshReport != nil {
		h.LoopX = freshReport
		if freshReport.Tells() {
			known = freshReport
		}
	}
	if x.checkHook(ctx, freshReport) || x.checkHookCanLogIn(ctx, freshReport) {
		return
	}
	if known != nil && x.Position.Live() {
		x.applyLoopXReport(known, head)
	}
}

// applyLoopXReport records a report's findings in the health of a live Goal.
func (x examination) applyLoopXReport(report *loopx.Report, head authority.Head) {
	h := &x.Health
	recheck := request.Request{Command: "status", CheckLoopX: true}
	downgrade := func(answer, cause string) (decides bool) {
		if decides = h.downgradeAnswer(answer, report.Reason, cause); decides {
			h.QuotedReport = report
		}
		return decides
	}
	switch {
	case report.Passed():
		h.Evidence = append(h.Evidence, report.Summary)
	case h.Display.Elsewhere != "" && report.Reason == loopx.LegacyReadOnly && h.Answer == Unknown:
		// LoopX's problem is only a symptom of the missing store.
		h.Answer = ""
		h.downgradeAnswer(No, h.Reason, h.Cause)
	case report.TimedOut:
		if downgrade(Unknown, report.Doubt) && h.err == nil {
			h.err = failure.Refuse(failure.KindUnproved, report.Reason, "%s", report.Doubt)
			const remedy = "allow more time with --loopx-timeout, or wait until the machine is less busy"
			x.suggestNextStep(remedy, request.Request{Command: "status"})
		}
	case report.Status == loopx.NotChecked:
		decides := report.Doubt != "" && downgrade(Unknown, report.Doubt)
		if decides && report.Version != "" && h.err == nil {
			if report.Reason == markdown.CodeStateUnreadable {
				recheck = request.Request{Command: "inspect"}
			}
			x.suggestNextStep("", recheck)
		}
	case report.Status == loopx.Failed:
		if h.err == nil {
			h.err = failure.Refuse(failure.KindUnproved, loopx.CheckFailed, "%s", report.Summary)
		}
		fallthrough
	default:
		if downgrade(No, report.Summary) {
			x.suggestLoopXFix(report, head)
			if loopx.BlamesNode(report) {
				h.setVerdict(h.verdict + " with this command's Node.js")
			} else if loopx.BlamesEnvironment(report) {
				h.setVerdict(h.verdict + " with this command's environment")
			}
		}
		if h.Agents == states.AgentsWork {
			h.Agents = states.AgentsUnknown // agents may use another installation
		}
	}
}

// suggestLoopXFix names the next step for a LoopX that cannot work on the Goal.
func (x examination) suggestLoopXFix(report *loopx.Report, head authority.Head) {
	if report.Reason == loopx.LegacyReadOnly || report.Reason == loopx.JournalOutdated {
		x.Next = x.Position.NextSteps() // suggest the usual migration, which solves these problems
		return
	}
	if report.Reason == loopx.ShadowMoved { // every installation refuses this Goal, in any store
		if h := &x.Health; h.err == nil && x.runsLoopXDryRun() {
			h.err = failure.Refuse(failure.KindUnproved, loopx.ShadowMoved, "%s", report.Summary)
		}
		x.suggestNextStep("move that state.json out of the runtime root", request.Request{Command: "status"})
		return
	}
	if report.Remedy != "" { // suggest only the remedy: a rollback would not help
		x.suggestNextStep(report.Remedy, request.Request{Command: "status"})
		return
	}
	need := "repair or upgrade LoopX"
	if report.Reason == loopx.CheckFailed {
		need = "correct what LoopX reports, or repair its installation"
	}
	switch reach := x.Health.Shared.Reach; {
	case !report.Plain:
	case reach.UnderExec && !gateway.Serves(os.Environ()):
		need = "leave the environment of the exec that has ended, and start a new one"
	case reach.ByHook() && !x.Health.Joined:
		need = "correct what LoopX reports; the hook takes passwords only from ~/.pgpass. " +
			"If its role was dropped, give it another with `loopx-migrate hook --postgres URL --confirm`"
	}
	x.suggestNextStep(need, request.Request{Command: "status", CheckLoopX: true})
	x.addWaysBackForLoopX(report, head)
}
