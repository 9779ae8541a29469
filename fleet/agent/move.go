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

	"github.com/loopx-project/loopx-migrate/fleet"
	"github.com/loopx-project/loopx-migrate/fleet/child"
	"github.com/loopx-project/loopx-migrate/hold"
	"github.com/loopx-project/loopx-migrate/internal/pgurl"
	"github.com/loopx-project/loopx-migrate/internal/reason"
	"github.com/loopx-project/loopx-migrate/internal/system"
)

// Pauses before the next look at a request.
const (
	delayForever = time.Duration(-1) // a new job brings it back
	delayBackoff = time.Duration(-2) // the job fails, and River's backoff decides
	delayShort   = 2 * time.Second   // a command ends, or a lock is free again
	delayMedium  = 30 * time.Second  // a person or a plan has to go on first
	delayLong    = 10 * time.Minute  // between two tries
)

// heldRecheckDelay is after which pause a held Goal is looked at again: never, unless all that holds it can clear by itself.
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

// maxTransientRetries is how often such a refusal is waited for before a person has to look.
const maxTransientRetries = 5

// operationPrefix begins the operation ids of every fleet.
const operationPrefix = "fleet-"

// maxTries is how often one thing is tried that ends without an outcome, or in a conflict.
const maxTries = 3

// buildCommand is the command that a request asks for, and the program with the global flags that it takes.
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

// previewWithDeclarations previews a cutover with those of the plan's declarations that the Goal needs: a Goal in a store
// refuses them, and one that chose a handoff mode keeps it. The inventory saves a Markdown Goal one preview.
func (a *agent) previewWithDeclarations(ctx context.Context, program child.Program, words []string, item fleet.Item, limits fleet.Limits) (child.Answer, []string) {
	if item.Verb == fleet.Rollback {
		return previewAccepted(ctx, program, words, item)
	}
	var flags []string
	if limits.Stopped && a.inventory.authority(fleet.Key{Registry: item.Registry, Goal: item.Goal}) == "legacy" {
		flags = []string{writersStopped}
	}
	answer, line := previewAccepted(ctx, program, slices.Concat(words, flags), item)
	if flags != nil && answer.Code == "flag_without_effect" { // it has moved since the survey
		flags = nil
		answer, line = previewAccepted(ctx, program, words, item)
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
	return previewAccepted(ctx, program, slices.Concat(words, flags), item)
}

// hasOpenHold reports whether a preview has a hold that nobody accepted.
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
		return "", hold.Refuse(hold.KindRefused, "no_server", "this host's agent has no PostgreSQL target; start it with --postgres and --tenant")
	}
	return "", hold.Refuse(hold.KindRefused, "target_unknown", "this release moves no Goal to %q", kind)
}

// acceptFlags are the flags for what people accepted. A line has one owner and one reason for all of it, so
// several people share them.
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
		words = append(words, "--owner", strings.Join(owners, ", "), "--reason", strings.Join(reasons, "; "))
	}
	return words
}

// preview previews what a request asks for.
func (a *agent) preview(ctx context.Context, g goal, item fleet.Item, plan fleet.Plan, more ...string) (child.Answer, []string) {
	program, words, err := a.buildCommand(g, item, plan)
	if err != nil {
		refusal := hold.AsRefusal(err)
		return child.Answer{Exit: int(refusal.Kind), Code: refusal.Reason, Sentence: refusal.Sentence}, nil
	}
	// This hold is the fleet's own: loopx-migrate leaves that decision to the person who runs it.
	withoutLoopX := item.Verb == fleet.Rollback || isAccepted(item, noLoopX)
	item.Accepted = slices.DeleteFunc(slices.Clone(item.Accepted), func(f fleet.Finding) bool { return f.Code == noLoopX })
	preview := func(flags ...string) (child.Answer, []string) {
		answer, line := a.previewWithDeclarations(ctx, program, slices.Concat(words, more, flags), item, plan.Limits)
		if answer.Exit == int(hold.KindUnreachable) && a.destination(item, plan) != "" {
			answer.Sentence += "; check the target with loopx-migrate pg doctor: a new database needs loopx-migrate pg install"
		}
		if l := answer.Facts.LoopX; !withoutLoopX && l.Status == "not_checked" && l.Version == "" && g.Run(ctx, "status").Facts.Health.Code == noLoopX {
			answer.Facts.Holds = append(answer.Standing(), hold.Hold{Code: noLoopX, Record: a.host, Acceptable: true, Detail: noLoopXDetail})
			if line != nil {
				answer.Exit, answer.Code = int(hold.KindRefused), noLoopX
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

// previewAccepted leaves out what was accepted and is no longer in the way, since a command takes no acceptance
// without its hold.
func previewAccepted(ctx context.Context, program child.Program, words []string, item fleet.Item) (child.Answer, []string) {
	answer, line := program.Preview(ctx, slices.Concat(words, acceptFlags(item.Accepted))...)
	if answer.Code != "acceptance_without_hold" {
		return answer, line
	}
	standing := program.Run(ctx, words...).Standing()
	return program.Preview(ctx, slices.Concat(words, acceptFlags(slices.DeleteFunc(slices.Clone(item.Accepted), func(f fleet.Finding) bool {
		return !slices.ContainsFunc(standing, func(h hold.Hold) bool { return h.Code == f.Code && h.Record == f.Record })
	})))...)
}

// progressFromAnswer is an answer as progress of a request.
func progressFromAnswer(s *savedRequest, state fleet.State, answer child.Answer) fleet.Progress {
	p := fleet.Progress{Request: s.Request, State: state, Attempt: s.Attempt, Operation: s.Operation,
		Exit: answer.Exit, Code: answer.Code, Sentence: answer.Sentence, Bytes: s.Bytes, Expected: s.Expected,
		Stalls: s.stalls(), Destination: s.destination}
	if !s.Began.IsZero() {
		p.Began = &s.Began
	}
	for i, h := range answer.Standing() {
		if h.Code == hold.RehearsalMissing {
			h.Detail = "this migration has no rehearsal; plan --rehearse has the agents run one"
		}
		if i == 0 { // it says more than that there are holds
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

// prepareCommand previews the move of a released request and saves the line that makes it. Where there is none it
// returns how far the request is, and after which pause to look again.
func (a *agent) prepareCommand(ctx context.Context, g goal, s *savedRequest, item fleet.Item, plan fleet.Plan) (*fleet.Progress, time.Duration) {
	attempt := s.Attempt + 1
	if item.Progress.Operation != "" { // the state folder may be a new one
		attempt = max(attempt, item.Progress.Attempt+1)
	}
	operation := fmt.Sprintf("%s%d", s.operationPrefix(), attempt)
	answer, line := a.preview(ctx, g, item, plan, "--operation-id", operation)
	if line == nil {
		return a.handleRefusedPreview(ctx, g, s, answer)
	}
	s.Attempt, s.Operation, s.Line, s.Tries, s.Began = attempt, operation, line, 0, a.now()
	if err := a.requests.save(s); err != nil {
		p := progressFromAnswer(s, fleet.Later, child.Answer{Exit: int(hold.KindOther), Code: "state_folder", Sentence: "the agent cannot write its state folder"})
		return &p, delayMedium
	}
	return nil, 0
}

// handleRefusedPreview says what a refused preview means for a released request.
func (a *agent) handleRefusedPreview(ctx context.Context, g goal, s *savedRequest, answer child.Answer) (*fleet.Progress, time.Duration) {
	state, pause := a.classifyRefusedPreview(ctx, g, s, answer)
	switch {
	case answer.Code == "already_authority", answer.Code == "wrong_phase" && s.hasMoved(g.Run(ctx, "status")):
		// It is where it should go: somebody moved it by hand, or nobody remembers that the fleet did.
		return a.saveOutcome(s, fleet.Moved, answer), delayShort
	case answer.Code == child.LineUnexpected:
		state = fleet.Incident
	case answer.Exit == int(hold.KindUnproved):
		// A migration is under way. One of a fleet that nobody remembers is finished at once. Any other one
		// belongs to a person, for as long as --frozen-at-most allows.
		if st := g.Run(ctx, "status"); st.Frozen() && interruptedRequest(st) != "" && st.Facts.Running == nil {
			a.unfreeze(ctx, g, interruptedRequest(st))
		}
	}
	p := progressFromAnswer(s, state, answer)
	return &p, pause
}

// classifyRefusedPreview says whether a refused preview may pass later without anybody's doing, and when to try.
func (a *agent) classifyRefusedPreview(ctx context.Context, g goal, s *savedRequest, answer child.Answer) (fleet.State, time.Duration) {
	switch hold.Kind(answer.Exit) {
	case hold.KindInterrupted, child.Killed:
		return fleet.Later, delayShort
	case hold.KindUnproved, hold.KindUnreachable, hold.KindConflict:
		return fleet.Later, delayBackoff
	}
	if answer.Code == "wrong_phase" && g.Run(ctx, "status").Frozen() { // somebody is between two steps
		return fleet.Later, delayMedium
	}
	if s.shouldRetry(answer) {
		return fleet.Later, delayBackoff
	}
	return fleet.Held, heldRecheckDelay(answer)
}

// executeSaved runs the saved line until its outcome is known, and saves that. A pause means that it is not
// known yet. No database is needed for it.
func (a *agent) executeSaved(ctx context.Context, g goal, s *savedRequest) (*fleet.Progress, time.Duration) {
	s.Line[0] = g.Path // the agent may have been upgraded since
	var answer child.Answer
	for range maxTries {
		answer = a.guardedProgram(g, s.Request, cmp.Or(s.Limit, defaultStallLimit)).Execute(ctx, s.Line)
		a.Log.Info("a command ended", "goal", g.name(), "command", s.Verb, "operation", s.Operation, "exit", answer.Exit, "reason", answer.Code)
		if answer.Exit == 0 && listingRelease(answer) != "" {
			a.listedByLoopX.Store(s.Request, true)
		}
		if answer.Exit == 0 || answer.Code == "loopx_check_failed" { // it has moved, and its first check asks LoopX again
			return a.saveOutcome(s, fleet.Moved, answer), delayShort
		}
		if jobCancelled(ctx) { // the Goal must not stay frozen for that
			ctx, answer = a.commandCtx, child.Answer{Exit: int(hold.KindRefused), Code: "job_cancelled", Sentence: "its job was cancelled in the queue"}
		}
		status := g.Run(ctx, "status")
		switch {
		case ctx.Err() != nil: // the next agent goes on. What was copied makes the line outdated, and that is no conflict
			s.Conflicts = 0
			return a.saveUnfinished(s, answer), delayShort
		case !status.Seen():
			return a.saveUnfinished(s, answer), delayMedium
		case status.Facts.Running != nil: // a command that outlived its agent: this line will print its outcome
			return a.saveUnfinished(s, answer), delayShort
		case status.Frozen():
			freed := a.unfreeze(ctx, g, s.Request)
			if freed {
				status = g.Run(ctx, "status")
			}
			switch {
			case ctx.Err() != nil || !status.Seen():
				return a.saveUnfinished(s, answer), delayShort
			case !freed:
				return a.saveOutcome(s, fleet.Incident, answer), delayMedium
			case !s.hasMoved(status):
				return a.saveOutcome(s, fleet.Returned, answer), delayForever
			}
		case !s.hasMoved(status):
			return a.classifyFailure(s, answer)
		}
		// It moved, and the same line prints how.
	}
	return a.saveOutcome(s, fleet.Moved, answer), delayShort
}

// classifyFailure says what a failure means after which agents work in the old store.
func (a *agent) classifyFailure(s *savedRequest, answer child.Answer) (*fleet.Progress, time.Duration) {
	switch kind := hold.Kind(answer.Exit); kind {
	case hold.KindRefused:
		if s.shouldRetry(answer) {
			s.Line = nil // its outcome is stored, so that the next try needs a new one
			p := a.saveUnfinished(s, answer)
			p.State = fleet.Later
			return p, delayBackoff
		}
		return a.saveOutcome(s, fleet.Held, answer), heldRecheckDelay(answer)
	case hold.KindDiffers:
		return a.saveOutcome(s, fleet.Differs, answer), delayForever
	case hold.KindConflict:
		if answer.Code == "operation_identity_mismatch" {
			// This request ran before, and nobody here or in the database remembers it: one of them was restored.
			return a.saveOutcome(s, fleet.Held, answer), delayForever
		}
		if s.Conflicts++; s.Conflicts >= maxTries {
			return a.saveOutcome(s, fleet.Incident, answer), delayForever
		}
		s.Line = nil // the next look makes a new preview
		return a.saveUnfinished(s, answer), time.Millisecond
	case hold.KindUnreachable:
		p := a.saveUnfinished(s, answer)
		p.State = fleet.Later
		return p, delayBackoff
	case hold.KindInterrupted, child.Killed:
		if s.Tries++; s.Tries < maxTries {
			return a.saveUnfinished(s, answer), delayShort
		}
	}
	return a.saveOutcome(s, fleet.Returned, answer), delayForever
}

// saveOutcome saves the outcome of a line.
func (a *agent) saveOutcome(s *savedRequest, state fleet.State, answer child.Answer) *fleet.Progress {
	a.updateFreezes(s)
	p, ended := progressFromAnswer(s, state, answer), a.now()
	p.Ended = &ended
	if state == fleet.Moved {
		p.Missing = requiredChecks(s.Verb)
		if limit, stall := s.Limit.Milliseconds(), p.LongestStall(); stall != nil && limit > 0 && *stall > limit {
			// A command that was killed while the Goal was frozen, and finished later, or an attempt that was undone.
			took := time.Duration(*stall) * time.Millisecond
			p.Findings = append(p.Findings, fleet.Finding{Code: "stall_over_limit", Record: took.String(),
				Detail: fmt.Sprintf("agents could not write for %s, and the limit was %s", took, s.Limit)})
		}
		a.inventory.recordStall(s.route(), s.representativeStall(&p))
		notify(a.inventory.moved)
	}
	s.Outcome, s.Conflicts = &p, 0
	a.saveOrLog(s)
	return &p
}

// saveUnfinished says that a line has no outcome yet.
func (a *agent) saveUnfinished(s *savedRequest, answer child.Answer) *fleet.Progress {
	a.updateFreezes(s)
	p := progressFromAnswer(s, fleet.Running, answer)
	a.saveOrLog(s)
	return &p
}

// saveOrLog saves what is known of a request. Where that fails it is found out again.
func (a *agent) saveOrLog(s *savedRequest) {
	if err := a.requests.save(s); err != nil {
		a.Log.Error("the state folder cannot be written", "error", err)
	}
}
