package agent

import (
	"cmp"
	"context"
	"crypto/sha256"
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/failure/hold"
	"github.com/loopx-project/loopx-migrate/internal/fleet"
	"github.com/loopx-project/loopx-migrate/internal/fleet/child"
	"github.com/loopx-project/loopx-migrate/internal/postgres/pgurl"
	"github.com/loopx-project/loopx-migrate/internal/system"
	"github.com/loopx-project/loopx-migrate/internal/text/cmdline"
	"github.com/loopx-project/loopx-migrate/internal/text/reason"
)

// Delays before a request is processed again.
const (
	delayForever = time.Duration(-1) // not until a new job is created
	delayBackoff = time.Duration(-2) // the job fails, and River's backoff decides
	delayShort   = 2 * time.Second   // until a command ends or a lock is free
	delayMedium  = 30 * time.Second  // until an operator acts or a plan continues
	delayLong    = 10 * time.Minute  // the longest delay between two attempts
)

// heldRecheckDelay returns when to preview a held Goal again: never, unless all of its holds can clear by themselves.
func heldRecheckDelay(answer child.Answer) time.Duration {
	codes := []string{answer.Code}
	for _, h := range answer.Standing() {
		codes = append(codes, h.Code)
	}
	if slices.ContainsFunc(codes, func(code string) bool { return !reason.Of(code).Recheck }) {
		return delayForever
	}
	return delayLong / 2
}

// maxTransientRetries is how often a transient refusal is retried before the Goal is held for an operator.
const maxTransientRetries = 5

// operationPrefix begins every operation id that a fleet uses.
const operationPrefix = "fleet-"

// maxTries is how often a command is tried that ends in a conflict or without an outcome.
const maxTries = 3

// buildCommand returns the program with its global flags, and the arguments of the command that a request asks for.
func (a *agent) buildCommand(g goal, item fleet.Item, plan fleet.Plan) (child.Program, []string, error) {
	var limit []string
	if plan.Limits.Stall > 0 && !isImmediateRollback(item, plan) {
		limit = []string{"--max-stall", plan.Limits.Stall.String()}
	}
	if item.Verb == fleet.Rollback {
		return g.Program, append([]string{string(fleet.Rollback)}, limit...), nil
	}
	to, err := a.targetArgument(plan.Target)
	program := g.Program
	if to == a.Postgres {
		program = g.With("--tenant=" + a.Tenant)
	}
	return program, append([]string{string(fleet.Cutover), "--to", to}, limit...), err
}

const writersStopped = "--writers-stopped"

// previewWithNeededPlanFlags previews a cutover with only those of the plan's --writers-stopped and --handoff-mode
// that the Goal needs: a Goal that is not in Markdown files refuses them, and one that chose a handoff mode keeps
// it. For a Goal that the inventory shows in Markdown files, --writers-stopped is given at once, which saves a
// preview.
func (a *agent) previewWithNeededPlanFlags(ctx context.Context, program child.Program, words []string, item fleet.Item, limits fleet.Limits) (child.Answer, []string) {
	if item.Verb == fleet.Rollback {
		return previewWithAcceptedHolds(ctx, program, words, item)
	}
	var flags []string
	if limits.Stopped && a.inventory.authority(fleet.Key{Registry: item.Registry, Goal: item.Goal}) == "legacy" {
		flags = []string{writersStopped}
	}
	answer, line := previewWithAcceptedHolds(ctx, program, slices.Concat(words, flags), item)
	if flags != nil && answer.Code == "flag_without_effect" { // it has moved since the survey
		flags = nil
		answer, line = previewWithAcceptedHolds(ctx, program, words, item)
	}
	given := len(flags)
	if limits.Stopped && hasOpenHold(answer, hold.WritersRunning) {
		flags = append(flags, writersStopped)
	}
	if limits.Handoff != "" && hasOpenHold(answer, hold.ModeUnsaid) {
		flags = append(flags, "--handoff-mode", limits.Handoff)
	}
	if len(flags) == given {
		return answer, line
	}
	return previewWithAcceptedHolds(ctx, program, slices.Concat(words, flags), item)
}

// hasOpenHold reports whether a preview has a hold with this code that was not accepted.
func hasOpenHold(answer child.Answer, code string) bool {
	return slices.ContainsFunc(answer.Standing(), func(h hold.Hold) bool { return h.Code == code })
}

// destination is a digest of the database and tenant that a Goal moves to, "" for a store on its host.
func (a *agent) destination(item fleet.Item, plan fleet.Plan) string {
	server, err := pgurl.Parse(a.Postgres)
	if err != nil || item.Verb != fleet.Cutover || plan.Target != "postgresql" || a.Postgres == "" {
		return ""
	}
	host := server.Host()
	if host == "" || host == "localhost" || strings.HasPrefix(host, "/") || net.ParseIP(host).IsLoopback() {
		host += " on " + system.Host()
	}
	return fmt.Sprintf("%x", sha256.Sum256(fmt.Appendln(nil, host, cmp.Or(server.Port(), "5432"), strings.TrimSuffix("/"+server.Database(), "/"), a.Tenant)))
}

func (a *agent) targetArgument(kind string) (string, error) {
	switch {
	case kind == "sqlite", kind == "file":
		return kind + ":", nil
	case kind == "postgresql" && a.Postgres != "":
		return a.Postgres, nil
	case kind == "postgresql":
		return "", failure.Refuse(failure.KindRefused, "no_server", "this host's agent has no PostgreSQL target; start it with --postgres and --tenant")
	}
	return "", failure.Refuse(failure.KindRefused, "target_unknown", "this release moves no Goal to %q", kind)
}

// acceptFlags returns the flags for the accepted holds. A command takes only one owner and one reason, so those of
// several acceptances are joined.
func acceptFlags(accepted []fleet.Finding) (words []string) {
	var owners, reasons []string
	for _, f := range accepted {
		words = append(words, "--accept", f.Code+":"+f.Record)
		if !slices.Contains(owners, f.Owner) {
			owners = append(owners, f.Owner)
		}
		if !slices.Contains(reasons, f.Reason) {
			reasons = append(reasons, f.Reason)
		}
	}
	if len(words) > 0 {
		owner := cmdline.Separate("owner", strings.Join(owners, ", "))
		reason := cmdline.Separate("reason", strings.Join(reasons, "; "))
		words = append(words, cmdline.Spell([]cmdline.Option{owner, reason})...)
	}
	return words
}

// preview previews the command that a request asks for. It returns the command line to execute, or nil if the
// preview is refused.
func (a *agent) preview(ctx context.Context, g goal, item fleet.Item, plan fleet.Plan, more ...string) (child.Answer, []string) {
	program, words, err := a.buildCommand(g, item, plan)
	if err != nil {
		refusal := failure.AsRefusal(err)
		return child.Answer{Exit: int(refusal.Kind), Code: refusal.Reason, Sentence: refusal.Sentence}, nil
	}
	// The fleet raises this hold itself: loopx-migrate lets its operator decide whether to go on without LoopX.
	withoutLoopX := item.Verb == fleet.Rollback || isHoldAccepted(item, noLoopX)
	item.Accepted = slices.DeleteFunc(slices.Clone(item.Accepted), func(f fleet.Finding) bool { return f.Code == noLoopX })
	preview := func(flags ...string) (child.Answer, []string) {
		answer, line := a.previewWithNeededPlanFlags(ctx, program, slices.Concat(words, more, flags), item, plan.Limits)
		if answer.Exit == int(failure.KindUnreachable) && a.destination(item, plan) != "" {
			answer.Sentence += "; check the target with loopx-migrate pg doctor: " +
				"a new database needs loopx-migrate pg install --store-format v1 --confirm"
		}
		if l := answer.Facts.LoopX; !withoutLoopX && l.Status == "not_checked" && l.Version == "" && g.Run(ctx, "status").Facts.Health.Code == noLoopX {
			answer.Facts.Holds = append(answer.Standing(), hold.Hold{Code: noLoopX, Record: a.host, Acceptable: true, Detail: noLoopXDetail})
			if line != nil {
				answer.Exit, answer.Code = int(failure.KindRefused), noLoopX
			}
			return answer, nil
		}
		return answer, line
	}
	if plan.Limits.Rehearse && item.Verb == fleet.Cutover {
		return a.previewWithRehearsal(ctx, g, plan.Target, preview)
	}
	return preview()
}

// previewWithAcceptedHolds previews a command with the request's acceptances. It drops those whose hold has gone, because
// loopx-migrate refuses them.
func previewWithAcceptedHolds(ctx context.Context, program child.Program, words []string, item fleet.Item) (child.Answer, []string) {
	answer, line := program.Preview(ctx, slices.Concat(words, acceptFlags(item.Accepted))...)
	if answer.Code != "acceptance_without_hold" {
		return answer, line
	}
	standing := program.Run(ctx, words...).Standing()
	return program.Preview(ctx, slices.Concat(words, acceptFlags(slices.DeleteFunc(slices.Clone(item.Accepted), func(f fleet.Finding) bool {
		return !slices.ContainsFunc(standing, func(h hold.Hold) bool { return h.Code == f.Code && h.Record == f.Record })
	})))...)
}

// progressFromAnswer converts a command's answer to the progress of a request.
func progressFromAnswer(s *savedRequest, state fleet.State, answer child.Answer) fleet.Progress {
	p := fleet.Progress{Request: s.Request, State: state, Attempt: s.Attempt, Operation: s.Operation,
		Exit: answer.Exit, Code: answer.Code, Sentence: answer.Sentence, Bytes: s.Bytes, Expected: s.Expected,
		Stalls: s.stalls(), Destination: s.destination}
	if !s.Began.IsZero() {
		p.Began = &s.Began
	}
	holds := answer.Standing()
	named := slices.IndexFunc(holds, func(h hold.Hold) bool { return h.Code == answer.Code })
	for i, h := range holds {
		switch h.Code {
		case hold.RehearsalMissing:
			h.Detail = "this migration has no rehearsal; plan --rehearse has the agents run one"
		case "needs_service_runtime":
			h.Detail += "; set up loopx-migrate hook on the host, or accept this hold if agents run under exec"
		}
		if i == named { // more informative than the answer's own sentence
			p.Sentence = h.Detail
		}
		p.Findings = append(p.Findings, fleet.Finding{Code: h.Code, Record: h.Record, Acceptable: h.Acceptable, Detail: h.Detail})
	}
	if r := answer.Facts.Result; r != nil {
		p.Cursor = r.Cursor
		if ms, err := strconv.ParseInt(r.Stall, 10, 64); err == nil {
			p.Stall = &ms
		}
	}
	return p
}

// prepareCommand previews a released request and saves the command that executes it. If that fails, it returns the
// request's progress and the delay before the next attempt.
func (a *agent) prepareCommand(ctx context.Context, g goal, s *savedRequest, item fleet.Item, plan fleet.Plan) (*fleet.Progress, time.Duration) {
	attempt := s.Attempt + 1
	if item.Progress.Operation != "" { // the state folder may be new, and know nothing of earlier attempts
		attempt = max(attempt, item.Progress.Attempt+1)
	}
	operation := fmt.Sprintf("%s%d", s.operationPrefix(), attempt)
	answer, line := a.preview(ctx, g, item, plan, "--operation-id", operation)
	if line == nil {
		return a.handleRefusedPreview(ctx, g, s, answer)
	}
	s.Attempt, s.Operation, s.Line, s.Tries, s.Began = attempt, operation, line, 0, a.now()
	s.changes = findChanges(answer)
	if err := a.requests.save(s); err != nil {
		p := progressFromAnswer(s, fleet.Later, child.Answer{Exit: int(failure.KindOther), Code: "state_folder", Sentence: "the agent cannot write its state folder"})
		return &p, delayMedium
	}
	return nil, 0
}

// handleRefusedPreview returns the progress and the retry delay of a released request whose preview was refused.
func (a *agent) handleRefusedPreview(ctx context.Context, g goal, s *savedRequest, answer child.Answer) (*fleet.Progress, time.Duration) {
	state, pause := a.classifyRefusedPreview(ctx, g, s, answer)
	switch {
	case answer.Code == "already_authority", answer.Code == "wrong_phase" && s.hasMoved(g.Run(ctx, "status")):
		// The Goal is already in the target: it was moved by hand, or the record of the fleet's move was lost.
		return a.saveOutcome(s, fleet.Moved, answer), delayShort
	case answer.Code == child.LineUnexpected:
		state = fleet.Incident
	case answer.Exit == int(failure.KindUnproved):
		// A migration is unfinished. If a fleet began it and its record was lost, it is recovered at once. Any
		// other is left to its operator for as long as --frozen-at-most allows.
		if st := g.Run(ctx, "status"); st.Frozen() && interruptedRequest(st) != "" && st.Facts.Running == nil {
			a.unfreeze(ctx, g, interruptedRequest(st))
		}
	}
	p := progressFromAnswer(s, state, answer)
	return &p, pause
}

// classifyRefusedPreview decides whether a refused preview is retried or held for an operator, and returns the delay.
func (a *agent) classifyRefusedPreview(ctx context.Context, g goal, s *savedRequest, answer child.Answer) (fleet.State, time.Duration) {
	switch failure.Kind(answer.Exit) {
	case failure.KindInterrupted, child.Killed:
		return fleet.Later, delayShort
	case failure.KindUnproved, failure.KindUnreachable, failure.KindConflict:
		return fleet.Later, delayBackoff
	}
	if answer.Code == "wrong_phase" && g.Run(ctx, "status").Frozen() { // an operator is between two steps of a migration
		return fleet.Later, delayMedium
	}
	if s.shouldRetry(answer) {
		return fleet.Later, delayBackoff
	}
	return fleet.Held, heldRecheckDelay(answer)
}

// executeSavedCommand runs the saved command until its outcome is known, and saves the outcome. It returns the progress
// and the delay before the request is processed again. It does not need the database.
func (a *agent) executeSavedCommand(ctx context.Context, g goal, s *savedRequest) (*fleet.Progress, time.Duration) {
	s.Line[0] = g.Path // the agent may have been upgraded since
	var answer child.Answer
	for range maxTries {
		answer = a.programWithStallLimit(g, s.Request, cmp.Or(s.Limit, defaultStallLimit)).Execute(ctx, s.Line)
		a.Log.Info("a command ended", "goal", g.name(), "command", s.Verb, "operation", s.Operation, "exit", answer.Exit, "reason", answer.Code)
		if answer.Exit == 0 && verifiedLoopXRelease(answer) != "" {
			a.listedByLoopX.Store(s.Request, true)
		}
		if answer.Exit == 0 || answer.Code == "loopx_check_failed" { // the Goal has moved; its first check runs LoopX again
			return a.saveOutcome(s, fleet.Moved, answer), delayShort
		}
		if jobCancelled(ctx) { // recover with the agent's context, so that the Goal does not stay frozen
			ctx, answer = a.commandCtx, child.Answer{Exit: int(failure.KindRefused), Code: "job_cancelled", Sentence: "its job was cancelled in the queue"}
		}
		status := g.Run(ctx, "status")
		switch {
		case ctx.Err() != nil: // the next agent continues; a partial copy outdates the plan, which must not count as a conflict
			s.Conflicts = 0
			return a.saveUnfinishedRequest(s, answer), delayShort
		case !status.Seen():
			return a.saveUnfinishedRequest(s, answer), delayMedium
		case status.Facts.Running != nil: // a command outlived its agent; repeating it later prints its outcome
			return a.saveUnfinishedRequest(s, answer), delayShort
		case status.Frozen():
			freed := a.unfreeze(ctx, g, s.Request)
			if freed {
				status = g.Run(ctx, "status")
			}
			switch {
			case ctx.Err() != nil || !status.Seen():
				return a.saveUnfinishedRequest(s, answer), delayShort
			case !freed:
				return a.saveOutcome(s, fleet.Incident, answer), delayMedium
			case !s.hasMoved(status):
				return a.saveOutcome(s, fleet.Returned, answer), delayForever
			}
		case !s.hasMoved(status):
			return a.classifyFailure(s, answer)
		}
		// The Goal has moved. Repeating the command prints its outcome.
	}
	return a.saveOutcome(s, fleet.Moved, answer), delayShort
}

// classifyFailure returns the progress and the retry delay after a failure that left the Goal live in its old store.
func (a *agent) classifyFailure(s *savedRequest, answer child.Answer) (*fleet.Progress, time.Duration) {
	switch kind := failure.Kind(answer.Exit); kind {
	case failure.KindRefused:
		if s.shouldRetry(answer) {
			s.Line = nil // the refusal is stored under this operation id, so a retry needs a new one
			p := a.saveUnfinishedRequest(s, answer)
			p.State = fleet.Later
			return p, delayBackoff
		}
		return a.saveOutcome(s, fleet.Held, answer), heldRecheckDelay(answer)
	case failure.KindDiffers:
		return a.saveOutcome(s, fleet.Differs, answer), delayForever
	case failure.KindConflict:
		if answer.Code == "operation_identity_mismatch" {
			// This request ran before, but neither the state folder nor the database knows that: one of them was
			// restored.
			return a.saveOutcome(s, fleet.Held, answer), delayForever
		}
		if s.Conflicts++; s.Conflicts >= maxTries {
			return a.saveOutcome(s, fleet.Incident, answer), delayForever
		}
		s.Line = nil // the next attempt makes a new preview
		return a.saveUnfinishedRequest(s, answer), time.Millisecond
	case failure.KindUnreachable:
		p := a.saveUnfinishedRequest(s, answer)
		p.State = fleet.Later
		return p, delayBackoff
	case failure.KindInterrupted, child.Killed:
		if s.Tries++; s.Tries < maxTries {
			return a.saveUnfinishedRequest(s, answer), delayShort
		}
	}
	return a.saveOutcome(s, fleet.Returned, answer), delayForever
}

// saveOutcome saves the final outcome of a command, and returns it as progress.
func (a *agent) saveOutcome(s *savedRequest, state fleet.State, answer child.Answer) *fleet.Progress {
	a.updateFreezes(s)
	p, ended := progressFromAnswer(s, state, answer), a.now()
	p.Ended = &ended
	if state == fleet.Moved {
		p.Missing = requiredChecks(s.Verb)
		p.Findings = append(p.Findings, s.changes...)
		if limit, stall := s.Limit.Milliseconds(), p.LongestStall(); stall != nil && limit > 0 && *stall > limit {
			// This happens if a command was killed during the freeze and finished later, or if an earlier attempt
			// was undone.
			took := time.Duration(*stall) * time.Millisecond
			p.Findings = append(p.Findings, fleet.Finding{Code: "stall_over_limit", Record: took.String(),
				Detail: fmt.Sprintf("agents could not write for %s, and the limit was %s", took, s.Limit)})
		}
		a.inventory.recordStall(s.goalAndTargetKey(), s.representativeStall(&p))
		signalWithoutBlocking(a.inventory.moved)
	}
	s.Outcome, s.Conflicts = &p, 0
	a.saveRequestOrLogError(s)
	return &p
}

// saveUnfinishedRequest saves a request whose command has no outcome yet, and returns its progress as running.
func (a *agent) saveUnfinishedRequest(s *savedRequest, answer child.Answer) *fleet.Progress {
	a.updateFreezes(s)
	p := progressFromAnswer(s, fleet.Running, answer)
	a.saveRequestOrLogError(s)
	return &p
}

// saveRequestOrLogError saves a request's state. A failure is only logged, because the state can be determined again.
func (a *agent) saveRequestOrLogError(s *savedRequest) {
	if err := a.requests.save(s); err != nil {
		a.Log.Error("the state folder cannot be written", "error", err)
	}
}
