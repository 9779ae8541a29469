package health

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/failure/hold"
	"github.com/loopx-project/loopx-migrate/internal/format/markdown"
	"github.com/loopx-project/loopx-migrate/internal/goal/request"
	"github.com/loopx-project/loopx-migrate/internal/goal/writable"
	"github.com/loopx-project/loopx-migrate/internal/status/observe"
	"github.com/loopx-project/loopx-migrate/internal/status/preflight"
	"github.com/loopx-project/loopx-migrate/internal/status/reconcile"
	"github.com/loopx-project/loopx-migrate/internal/status/statefile"
	"github.com/loopx-project/loopx-migrate/internal/status/states"
	"github.com/loopx-project/loopx-migrate/internal/store/diagnosis"
	"github.com/loopx-project/loopx-migrate/internal/store/login"
	"github.com/loopx-project/loopx-migrate/internal/system/lockfile"
	"github.com/loopx-project/loopx-migrate/internal/text/reason"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// DatabaseOf returns the preflight's answer that a Goal's health is based on.
func DatabaseOf(h Health) reconcile.DatabaseCheck { return h.database }

// statusOfWrongDatabase returns the status of a Goal in PostgreSQL whose database this command does not reach. It shows
// nothing of what was read in its place, and runs no health check.
func (o observation) statusOfWrongDatabase(ctx context.Context) Status {
	input := o.database.Err
	p := states.Locate(o.record, withUnreadServer(o.record, o.facts, input))
	h := FromState(o.env.Place.GoalID(), p)
	if p.Selector != states.SelectorFrozen {
		h.Answer = Unknown
		h.Agents = states.AgentsUnknown
		h.Summary = WithheldVerdict(h.goal)
	}
	refusal := preflight.RefuseDatabase(o.database, o.findFailureInServer(ctx))
	h.Reason = refusal.Reason
	h.Cause = input.Cause
	h.Running = lockfile.Running(o.env.Folder.OperatorLock())
	h.database = o.database
	h.err = refusal
	if o.env.LoopX != nil {
		h.Shared.Reach = FindAgentsReach(ctx, o.env)
		h.LoopX = cmp.Or(o.freshReport, LookUpLoopXCompatibility(ctx, o.env, o.state(), nil))
	}
	next := p.Remedy(input.Remedy, request.Request{Command: "status"})
	if p.Row().ID == states.RowAuthorityUnreachable { // it knows whether a command must be resumed
		next = p.NextSteps()[0]
		next.Ends = cmp.Or(next.Ends, authority.KindPostgreSQL)
	} else {
		h.warn("", input.Cause)
	}
	return Status{
		Health:      h,
		Manifest:    o.record.Manifest,
		Observation: o.facts.Observation,
		Position:    p,
		Verdict:     p.Authority,
		State:       p.State(),
		Next:        []states.NextStep{next},
	}
}

// findFailureInServer returns the exit status and the reason code that the database which the command has read would
// give by itself, or nil. Monitors depend on them.
func (o observation) findFailureInServer(ctx context.Context) error {
	if err := FromState("", states.Locate(o.record, o.facts)).err; err != nil {
		return err
	}
	written, err := findWritesToRetiredStore(ctx, o.env, &Status{Manifest: o.record.Manifest}, o.facts.A.Err)
	live := o.state().Authority()
	switch {
	case len(written) > 0:
		return &failure.Refusal{Kind: failure.KindRefused, Reason: hold.RetiredWritten}
	case err != nil, live.Tenant == "":
		return err
	}
	if report, _ := writable.Server(ctx, o.env.Goal(), live); report.Obstacle != nil { // an error shows no obstacle
		return &failure.Refusal{Kind: failure.KindUnproved, Reason: report.Obstacle.Code}
	}
	state, _ := markdown.ReadState(o.env.Registration.StateFile) // an unreadable file shows no loss
	if lost, _ := statefile.FindLostCommits(ctx, o.env.Goal(), live, state); len(lost) > 0 {
		return &failure.Refusal{Kind: failure.KindUnproved, Reason: hold.CommitsMissing}
	}
	return nil
}

// reportObstacle records that the store refuses this command's writes. That is the agents' verdict only if no input of
// this shell causes it.
func (x examination) reportObstacle(ctx context.Context, report writable.Report) {
	h := &x.Health
	obstacle := *report.Obstacle
	if obstacle.Code == string(authority.ReasonWriteUnavailable) {
		h.database.Err = h.database.FindInputBehind(ctx, reconcile.Symptom{
			Cause:      diagnosis.Cause{What: obstacle.Cause, Remedy: obstacle.Remedy, Condition: report.Condition},
			IsAbsentAt: func(url string) bool { return x.takesWritesAt(ctx, url) },
		})
	}
	input := h.database.Err
	if input == nil || x.seen.Authority().Tenant == "" {
		x.markWritesBlocked(obstacle)
		return
	}
	h.failBecauseOfShell(&failure.Refusal{Kind: failure.KindUnproved, Reason: obstacle.Code})
	h.Agents = states.AgentsUnknown
	x.Next = []states.NextStep{x.Position.Remedy(input.Remedy, request.Request{Command: "status"})}
}

func (x examination) takesWritesAt(ctx context.Context, url string) bool {
	g := x.env.Goal()
	g.Server = url
	report, err := writable.Server(ctx, g, x.seen.Authority())
	return err == nil && report.Obstacle == nil && !slices.ContainsFunc(report.Readers, x.isRoleOfHook)
}

// failBecauseOfShell makes the status fail without a verdict, with the exit status and the reason code of own.
func (h *Health) failBecauseOfShell(own error) {
	refusal := preflight.RefuseDatabase(h.database, own)
	h.Live = false
	h.downgradeAnswer(Unknown, refusal.Reason, refusal.Sentence)
	h.err = refusal
}

// withUnreadServer returns the observation without anything that was read from the Goal's server.
func withUnreadServer(record states.LoadedManifest, seen states.Facts, shell *login.ShellError) states.Facts {
	unread := &authority.Error{
		Kind:   authority.KindPostgreSQL,
		Verb:   "glance",
		Class:  authority.ClassUnavailable,
		Reason: authority.ReasonReadUnavailable,
		Err:    errors.Join(diagnosis.Cause{What: shell.Cause, Remedy: shell.Remedy}, shell),
	}
	a, b := record.Stores(seen.Observation)
	if a.Tenant != "" {
		seen.A = states.StoreStatus{Where: states.WhereHome, Name: seen.A.Name, Err: unread}
	}
	if b.Tenant != "" {
		seen.B = states.StoreStatus{Where: states.WhereHome, Name: seen.B.Name, Err: unread}
	}
	if selected := seen.Selector.Selection; selected != nil && selected.TenantID != "" {
		seen.Selected = ""
		seen.SelectedErr = unread
	}
	seen.Server = states.StoreStatus{}
	if a.Tenant != "" || b.Tenant != "" { // otherwise only local stores were compared
		seen.Outdated = states.Outdated{}
	}
	return seen
}

// AdviseCorrectingShell returns the command itself, to be repeated in a corrected shell. If only the hook can log in,
// it adds the way out that needs no operator.
func AdviseCorrectingShell(env *observe.Env, r request.Request,
	s Status, shell *login.ShellError) []states.NextStep {
	retry := s.Position.Remedy(shell.Remedy, r)
	retry.Ends = cmp.Or(retry.Ends, r.To.Kind, authority.KindPostgreSQL)
	if r.Command == request.CommandRollback && s.Manifest != nil {
		retry.Ends = s.Manifest.Source.Kind
	}
	retry.Do.Accept = slices.DeleteFunc(slices.Clone(r.Accept), func(a manifest.Accepted) bool {
		return hold.ByRecord(a.Hold)
	})
	if s.Position.Walk != states.NotInterrupted && len(s.Next) > 0 {
		retry = s.Next[0]
	}
	selected := s.Observation.Selector.Selection
	givesUp := r.Command == "restore" || reconcile.Accepts(r.Accept, reason.ServerLost)
	if !shell.OnlyHookLogsIn || selected == nil || !givesUp && r.Command != request.CommandRollback {
		return []states.NextStep{retry}
	}
	const file = "last-backup.tar.gz"
	need := "if no operator can log in again, stop the agents"
	if env.Server != "" {
		need += " and remove " + login.NameSetting(env.Server) + ", so that the hook's login is used"
	}
	if !givesUp { // a wrong password is far likelier
		need += "; docs/lost-server.md has the steps after this one"
	}
	steps := []states.NextStep{retry, s.Position.Remedy(need, request.Request{Command: "export", Backup: file})}
	if !givesUp {
		return steps
	}
	const disconnect = "once that backup is written, disconnect the agents with `loopx-migrate hook --remove --confirm`, and delete their password from ~/.pgpass"
	giveUp := []manifest.Accepted{{Hold: reason.ServerLost, Record: selected.TenantID}}
	restore := s.Position.Remedy(disconnect, request.Request{Command: "restore", Backup: file, Accept: giveUp})
	restore.Ends = authority.KindSQLite
	return append(steps, restore)
}
