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
	never   = time.Duration(-1) // a new job brings it back
	retry   = time.Duration(-2) // the job fails, and River's backoff decides
	soon    = 2 * time.Second   // a command ends, or a lock is free again
	patient = 30 * time.Second  // a person or a plan has to go on first
	longest = 10 * time.Minute  // between two tries
)

// held is after which pause a held Goal is looked at again: never, unless all that holds it can clear by itself.
func held(answer child.Answer) time.Duration {
	codes := []string{answer.Code}
	for _, h := range answer.Standing() {
		codes = append(codes, h.Code)
	}
	if slices.ContainsFunc(codes, func(code string) bool { return !reason.Of(code).Recheck }) {
		return never
	}
	return longest / 2
}

// patience is how often such a refusal is waited for before a person has to look.
const patience = 5

// operations begins the operation ids of every fleet.
const operations = "fleet-"

// tries is how often one thing is tried that ends without an outcome, or in a conflict.
const tries = 3

// asked is the command that a request asks for, and the program with the global flags that it takes.
func (a *agent) asked(g goal, item fleet.Item, plan fleet.Plan) (child.Program, []string, error) {
	var limit []string
	if plan.Limits.Stall > 0 && !immediate(item, plan) {
		limit = []string{"--max-stall", plan.Limits.Stall.String()}
	}
	if item.Verb == fleet.Rollback {
		return g.Program, append([]string{string(fleet.Rollback)}, limit...), nil
	}
	to, err := a.target(plan.Target)
	program := g.Program
	if to == a.Postgres {
		program = g.With("--tenant=" + a.Tenant)
	}
	return program, append([]string{string(fleet.Cutover), "--to", to}, limit...), err
}

const writersStopped = "--writers-stopped"

// previewDeclared previews a cutover with those of the plan's declarations that the Goal needs: a Goal in a store
// refuses them, and one that chose a handoff mode keeps it. The inventory saves a Markdown Goal one preview.
func (a *agent) previewDeclared(ctx context.Context, program child.Program, words []string, item fleet.Item, limits fleet.Limits) (child.Answer, []string) {
	if item.Verb == fleet.Rollback {
		return previewAccepted(ctx, program, words, item)
	}
	var flags []string
	if limits.Stopped && a.seen.authority(fleet.Key{Registry: item.Registry, Goal: item.Goal}) == "legacy" {
		flags = []string{writersStopped}
	}
	answer, line := previewAccepted(ctx, program, slices.Concat(words, flags), item)
	if flags != nil && answer.Code == "flag_without_effect" { // it has moved since the survey
		flags = nil
		answer, line = previewAccepted(ctx, program, words, item)
	}
	given := len(flags)
	if limits.Stopped && stands(answer, hold.WritersRunning) {
		flags = append(flags, writersStopped)
	}
	if limits.Handoff != "" && stands(answer, hold.ModeUnsaid) {
		flags = append(flags, "--handoff-mode", limits.Handoff)
	}
	if len(flags) == given {
		return answer, line
	}
	return previewAccepted(ctx, program, slices.Concat(words, flags), item)
}

// stands reports whether a preview has a hold that nobody accepted.
func stands(answer child.Answer, code string) bool {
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

func (a *agent) target(kind string) (string, error) {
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

// accepting are the flags for what people accepted. A line has one owner and one reason for all of it, so
// several people share them.
func accepting(accepted []fleet.Finding) (words []string) {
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
	program, words, err := a.asked(g, item, plan)
	if err != nil {
		refusal := hold.AsRefusal(err)
		return child.Answer{Exit: int(refusal.Kind), Code: refusal.Reason, Sentence: refusal.Sentence}, nil
	}
	// This hold is the fleet's own: loopx-migrate leaves that decision to the person who runs it.
	withoutLoopX := item.Verb == fleet.Rollback || accepted(item, noLoopX)
	item.Accepted = slices.DeleteFunc(slices.Clone(item.Accepted), func(f fleet.Finding) bool { return f.Code == noLoopX })
	preview := func(flags ...string) (child.Answer, []string) {
		answer, line := a.previewDeclared(ctx, program, slices.Concat(words, more, flags), item, plan.Limits)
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
		return a.rehearsed(ctx, g, plan.Target, preview)
	}
	return preview()
}

// previewAccepted leaves out what was accepted and is no longer in the way, since a command takes no acceptance
// without its hold.
func previewAccepted(ctx context.Context, program child.Program, words []string, item fleet.Item) (child.Answer, []string) {
	answer, line := program.Preview(ctx, slices.Concat(words, accepting(item.Accepted))...)
	if answer.Code != "acceptance_without_hold" {
		return answer, line
	}
	standing := program.Run(ctx, words...).Standing()
	return program.Preview(ctx, slices.Concat(words, accepting(slices.DeleteFunc(slices.Clone(item.Accepted), func(f fleet.Finding) bool {
		return !slices.ContainsFunc(standing, func(h hold.Hold) bool { return h.Code == f.Code && h.Record == f.Record })
	})))...)
}

// said is an answer as progress of a request.
func said(s *saved, state fleet.State, answer child.Answer) fleet.Progress {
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

// begin previews the move of a released request and saves the line that makes it. Where there is none it
// returns how far the request is, and after which pause to look again.
func (a *agent) begin(ctx context.Context, g goal, s *saved, item fleet.Item, plan fleet.Plan) (*fleet.Progress, time.Duration) {
	attempt := s.Attempt + 1
	if item.Progress.Operation != "" { // the state folder may be a new one
		attempt = max(attempt, item.Progress.Attempt+1)
	}
	operation := fmt.Sprintf("%s%d", s.operations(), attempt)
	answer, line := a.preview(ctx, g, item, plan, "--operation-id", operation)
	if line == nil {
		return a.unready(ctx, g, s, answer)
	}
	s.Attempt, s.Operation, s.Line, s.Tries, s.Began = attempt, operation, line, 0, a.now()
	if err := a.shelf.keep(s); err != nil {
		p := said(s, fleet.Later, child.Answer{Exit: int(hold.KindOther), Code: "state_folder", Sentence: "the agent cannot write its state folder"})
		return &p, patient
	}
	return nil, 0
}

// unready says what a refused preview means for a released request.
func (a *agent) unready(ctx context.Context, g goal, s *saved, answer child.Answer) (*fleet.Progress, time.Duration) {
	state, pause := a.outlook(ctx, g, s, answer)
	switch {
	case answer.Code == "already_authority", answer.Code == "wrong_phase" && s.moved(g.Run(ctx, "status")):
		// It is where it should go: somebody moved it by hand, or nobody remembers that the fleet did.
		return a.end(s, fleet.Moved, answer), soon
	case answer.Code == child.LineUnexpected:
		state = fleet.Incident
	case answer.Exit == int(hold.KindUnproved):
		// A migration is under way. One of a fleet that nobody remembers is finished at once. Any other one
		// belongs to a person, for as long as --frozen-at-most allows.
		if st := g.Run(ctx, "status"); st.Frozen() && interrupted(st) != "" && st.Facts.Running == nil {
			a.free(ctx, g, interrupted(st))
		}
	}
	p := said(s, state, answer)
	return &p, pause
}

// outlook says whether a refused preview may pass later without anybody's doing, and when to try.
func (a *agent) outlook(ctx context.Context, g goal, s *saved, answer child.Answer) (fleet.State, time.Duration) {
	switch hold.Kind(answer.Exit) {
	case hold.KindInterrupted, child.Killed:
		return fleet.Later, soon
	case hold.KindUnproved, hold.KindUnreachable, hold.KindConflict:
		return fleet.Later, retry
	}
	if answer.Code == "wrong_phase" && g.Run(ctx, "status").Frozen() { // somebody is between two steps
		return fleet.Later, patient
	}
	if s.retries(answer) {
		return fleet.Later, retry
	}
	return fleet.Held, held(answer)
}

// conclude runs the saved line until its outcome is known, and saves that. A pause means that it is not
// known yet. No database is needed for it.
func (a *agent) conclude(ctx context.Context, g goal, s *saved) (*fleet.Progress, time.Duration) {
	s.Line[0] = g.Path // the agent may have been upgraded since
	var answer child.Answer
	for range tries {
		answer = a.guarded(g, s.Request, cmp.Or(s.Limit, recovery)).Execute(ctx, s.Line)
		a.Log.Info("a command ended", "goal", g.name(), "command", s.Verb, "operation", s.Operation, "exit", answer.Exit, "reason", answer.Code)
		if answer.Exit == 0 && listedBy(answer) != "" {
			a.listed.Store(s.Request, true)
		}
		if answer.Exit == 0 || answer.Code == "loopx_check_failed" { // it has moved, and its first check asks LoopX again
			return a.end(s, fleet.Moved, answer), soon
		}
		if cancelled(ctx) { // the Goal must not stay frozen for that
			ctx, answer = a.work, child.Answer{Exit: int(hold.KindRefused), Code: "job_cancelled", Sentence: "its job was cancelled in the queue"}
		}
		status := g.Run(ctx, "status")
		switch {
		case ctx.Err() != nil: // the next agent goes on. What was copied makes the line outdated, and that is no conflict
			s.Conflicts = 0
			return a.unknown(s, answer), soon
		case !status.Seen():
			return a.unknown(s, answer), patient
		case status.Facts.Running != nil: // a command that outlived its agent: this line will print its outcome
			return a.unknown(s, answer), soon
		case status.Frozen():
			freed := a.free(ctx, g, s.Request)
			if freed {
				status = g.Run(ctx, "status")
			}
			switch {
			case ctx.Err() != nil || !status.Seen():
				return a.unknown(s, answer), soon
			case !freed:
				return a.end(s, fleet.Incident, answer), patient
			case !s.moved(status):
				return a.end(s, fleet.Returned, answer), never
			}
		case !s.moved(status):
			return a.judge(s, answer)
		}
		// It moved, and the same line prints how.
	}
	return a.end(s, fleet.Moved, answer), soon
}

// judge says what a failure means after which agents work in the old store.
func (a *agent) judge(s *saved, answer child.Answer) (*fleet.Progress, time.Duration) {
	switch kind := hold.Kind(answer.Exit); kind {
	case hold.KindRefused:
		if s.retries(answer) {
			s.Line = nil // its outcome is stored, so that the next try needs a new one
			p := a.unknown(s, answer)
			p.State = fleet.Later
			return p, retry
		}
		return a.end(s, fleet.Held, answer), held(answer)
	case hold.KindDiffers:
		return a.end(s, fleet.Differs, answer), never
	case hold.KindConflict:
		if answer.Code == "operation_identity_mismatch" {
			// This request ran before, and nobody here or in the database remembers it: one of them was restored.
			return a.end(s, fleet.Held, answer), never
		}
		if s.Conflicts++; s.Conflicts >= tries {
			return a.end(s, fleet.Incident, answer), never
		}
		s.Line = nil // the next look makes a new preview
		return a.unknown(s, answer), time.Millisecond
	case hold.KindUnreachable:
		p := a.unknown(s, answer)
		p.State = fleet.Later
		return p, retry
	case hold.KindInterrupted, child.Killed:
		if s.Tries++; s.Tries < tries {
			return a.unknown(s, answer), soon
		}
	}
	return a.end(s, fleet.Returned, answer), never
}

// end saves the outcome of a line.
func (a *agent) end(s *saved, state fleet.State, answer child.Answer) *fleet.Progress {
	a.account(s)
	p, ended := said(s, state, answer), a.now()
	p.Ended = &ended
	if state == fleet.Moved {
		p.Missing = checks(s.Verb)
		if limit, stall := s.Limit.Milliseconds(), p.LongestStall(); stall != nil && limit > 0 && *stall > limit {
			// A command that was killed while the Goal was frozen, and finished later, or an attempt that was undone.
			took := time.Duration(*stall) * time.Millisecond
			p.Findings = append(p.Findings, fleet.Finding{Code: "stall_over_limit", Record: took.String(),
				Detail: fmt.Sprintf("agents could not write for %s, and the limit was %s", took, s.Limit)})
		}
		a.seen.stalled(s.route(), s.usual(&p))
		signal(a.seen.moved)
	}
	s.Outcome, s.Conflicts = &p, 0
	a.keep(s)
	return &p
}

// unknown says that a line has no outcome yet.
func (a *agent) unknown(s *saved, answer child.Answer) *fleet.Progress {
	a.account(s)
	p := said(s, fleet.Running, answer)
	a.keep(s)
	return &p
}

// keep saves what is known of a request. Where that fails it is found out again.
func (a *agent) keep(s *saved) {
	if err := a.shelf.keep(s); err != nil {
		a.Log.Error("the state folder cannot be written", "error", err)
	}
}
