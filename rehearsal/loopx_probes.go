package rehearsal

import (
	"context"
	"path/filepath"
	"slices"
	"strconv"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/evidence"
	"github.com/loopx-project/loopx-migrate/internal/evidence/findings"
	"github.com/loopx-project/loopx-migrate/internal/format/head"
	"github.com/loopx-project/loopx-migrate/internal/loopx/commandcheck"
	"github.com/loopx-project/loopx-migrate/internal/store/progress"
	"github.com/loopx-project/loopx-migrate/internal/system/testlimit"
)

// checkOnProbeCopy makes one further copy, which has only samples. There it repeats the valid commands if the arms have
// refused one, and then sends the probes. The verdict is nil if nothing was run.
func (r *run) checkOnProbeCopy(ctx context.Context, works, archives []*commandRun) (*verdict, error) {
	refused := listSharedRefusals(works, archives)
	isNeeded := len(refused) > 0 || !testlimit.SkipsProbes()
	if len(works) == 0 || !isNeeded {
		return nil, nil
	}
	described, err := r.describeProbeCopy(ctx, works[0].afterWorkload)
	if err != nil {
		return nil, err
	}
	prober, err := commandcheck.NewProber(ctx, described)
	if err != nil {
		return nil, err
	}
	v := newVerdict(findings.CheckRefusals, string(described.Kind))
	if len(refused) > 0 {
		unrestricted, err := prober.RunUnrestricted(ctx, described.Head)
		if err != nil {
			return nil, err
		}
		for _, outcomes := range refused {
			unrestricted.Excuse(outcomes)
		}
		v.addFindings(unrestricted)
	}
	if testlimit.SkipsProbes() {
		return v, nil
	}
	return v, r.sendProbes(ctx, prober, v)
}

// listSharedRefusals returns the lists of outcomes with a refusal that a rule of the Goal may explain. A refusal by
// only some stores is reported as a difference anyway, but one by Markdown alone is not.
func listSharedRefusals(works, archives []*commandRun) (lists [][]commandcheck.Outcome) {
	for _, c := range works {
		lists = append(lists, c.work.BasicOutcomes, c.work.OtherOutcomes)
	}
	if !slices.ContainsFunc(archives, func(c *commandRun) bool { return !hasRefusal(c.archive) }) {
		for _, c := range archives {
			lists = append(lists, c.archive)
		}
	}
	return slices.DeleteFunc(lists, func(outcomes []commandcheck.Outcome) bool { return !hasRefusal(outcomes) })
}

func hasRefusal(outcomes []commandcheck.Outcome) bool {
	return slices.ContainsFunc(outcomes, func(o commandcheck.Outcome) bool { return o.Code != "" })
}

// describeProbeCopy prefers SQLite, because LoopX rewrites a journal with each commit.
func (r *run) describeProbeCopy(ctx context.Context, like *trial) (commandcheck.ProbeCopy, error) {
	now, err := like.loadHead(ctx)
	described := commandcheck.ProbeCopy{
		Dir:     filepath.Join(r.dir, "loopx-probes"),
		Stores:  r.Stores,
		Session: r.sessions.local,
		Release: r.program.Release,
		Kind:    authority.KindSQLite,
		Head:    head.Of(now.Projection),
	}
	if r.whyLoopXCannotOpenNewStore(ctx, authority.KindSQLite) != "" {
		described.Kind = authority.KindFile
	}
	return described, err
}

func (r *run) sendProbes(ctx context.Context, prober *commandcheck.Prober, v *verdict) error {
	defer r.recordPhase(v.Arms[0], findings.ProbesPhase, r.elapsedMillis())
	depth := commandcheck.Basic
	if r.Strict {
		depth = commandcheck.All
	}
	v.Requests = &evidence.ProbedRequests{Omitted: prober.CountOmitted(depth)}
	for _, check := range prober.ListChecks(depth) {
		if r.Watch != nil {
			r.Watch(progress.Report{Act: findings.ProbesPhase, Arm: check.Name})
		}
		result, err := check.Run(ctx)
		if err != nil {
			return err
		}
		v.Requests.Refused += result.Refused
		v.Requests.Repeated += result.Repeated
		v.addFindings(result.Outcomes)
		v.noteChangedPolicies(result.Outcomes)
		if result.Turns > 0 {
			v.Notes = append(v.Notes, findings.JudgedTurns+strconv.FormatUint(result.Turns, 10))
		}
		for _, o := range result.Outcomes {
			if o.Unchecked != "" {
				why := r.shareableMessage(o.Unchecked, "LoopX refused it")
				r.noteUncheckedCommand(o.Command, v.Arms[0], "on the copy for wrong and repeated requests, "+why, required)
			}
		}
	}
	return nil
}

// reportProbes adds the verdict of checkOnProbeCopy, if it has compared anything.
func (r *run) reportProbes(v *verdict) {
	if v == nil || v.Compared == 0 {
		return
	}
	for i := range v.Differences {
		v.Differences[i].Arm = "" // all stores share the commands, so no arm is at fault
	}
	r.report.Verdicts = append(r.report.Verdicts, v.CheckVerdict)
}
