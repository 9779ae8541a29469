package health

import (
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/hold"
	"github.com/loopx-project/loopx-migrate/internal/failure/diagnosis"
	"github.com/loopx-project/loopx-migrate/internal/failure/reason"
	"github.com/loopx-project/loopx-migrate/internal/goal/observe"
	"github.com/loopx-project/loopx-migrate/internal/goal/statename"
	"github.com/loopx-project/loopx-migrate/internal/postgres/login"
	"github.com/loopx-project/loopx-migrate/internal/postgres/pgurl"
	"github.com/loopx-project/loopx-migrate/internal/recovery/reconcile"
	"github.com/loopx-project/loopx-migrate/internal/stores/capability"
	"github.com/loopx-project/loopx-migrate/internal/stores/writable"
	"github.com/loopx-project/loopx-migrate/manifest"
	"github.com/loopx-project/loopx-migrate/position"
)

// takeSecondLook corrects a failing status if its findings depend on this shell. The Goal's state is then derived again
// from a server that could not be read, so that nothing remains of what was learnt from it. The exit status and the
// reason code stay, since a monitor may depend on them.
func takeSecondLook(ctx context.Context, env *observe.Env,
	s *Status, record position.LoadedManifest, seen position.Facts) {
	if s.Health.err == nil {
		return
	}
	look := reconcile.CheckDatabase(ctx, env.Goal(), record.Manifest, findSymptom(ctx, env, s))
	s.Health.look = look
	if look.Err == nil {
		if look.Origin != "" {
			s.Health.warn("", look.Origin)
		}
		if look.MovedTo != "" && len(s.Next) > 0 { // the other steps assume that the server is lost
			s.Next = s.Next[:1]
			s.Next[0].Need = "the database answers at another address of this host; " +
				reconcile.AdviseRecordingAddress(look.MovedTo)
		}
		return
	}
	p := position.Locate(record, withUnreadServer(record, seen, look.Err))
	first := hold.AsRefusal(s.Health.err)
	h := FromState(env.Place.GoalID(), p)
	if p.Selector != position.SelectorFrozen {
		h.Answer = Unknown
		h.Agents = position.AgentsUnknown
		h.Summary = "this command cannot tell whether agents can work on " + h.goal
	}
	if p.Row().ID != statename.AuthorityUnreachable && !strings.Contains(p.Describe(), look.Err.Cause) {
		h.warn("", look.Err.Cause)
	}
	h.Reason = first.Reason
	h.Cause = look.Err.Cause
	h.Running = s.Health.Running
	h.Shared.Reach = s.Health.Shared.Reach
	h.look = look
	h.err = &hold.Refusal{Kind: first.Kind, Reason: h.Reason, Sentence: h.Cause, Err: look.Err}
	*s = Status{
		Health:      h,
		Manifest:    s.Manifest,
		Observation: s.Observation,
		Position:    p,
		Verdict:     p.Authority,
		State:       p.State(),
		Next:        []position.NextStep{p.Remedy(look.Err.Remedy, position.Request{Command: "status"})},
	}
	if p.Row().ID == statename.AuthorityUnreachable { // it knows whether a command must be resumed
		s.Next = p.NextSteps()[:1]
	}
}

// findSymptom describes a refusal of writes by a server that this command could read.
func findSymptom(ctx context.Context, env *observe.Env, s *Status) (symptom reconcile.Symptom) {
	if s.Health.Reason != string(authority.ReasonWriteUnavailable) {
		return symptom
	}
	symptom.Cause.What = s.Health.Cause
	if strings.Contains(s.Health.Cause, capability.ReadOnlyObstacle) {
		symptom.Cause.Condition = diagnosis.ReadOnly
	}
	live := observe.State{Observation: s.Observation, Verdict: s.Verdict}.Authority()
	symptom.IsAbsentAt = func(url string) bool {
		g := env.Goal()
		g.Server = url
		report, err := writable.Server(ctx, g, live)
		isHookRefused := slices.ContainsFunc(report.Readers, examination{env: env}.isRoleOfHook)
		return err == nil && report.Obstacle == nil && !isHookRefused
	}
	return symptom
}

// withUnreadServer returns the observation without anything that was read from the Goal's server.
func withUnreadServer(record position.LoadedManifest, seen position.Facts, shell *login.ShellError) position.Facts {
	unread := &authority.Error{
		Kind:   authority.KindPostgreSQL,
		Verb:   "glance",
		Class:  authority.ClassUnavailable,
		Reason: authority.ReasonReadUnavailable,
		Err:    errors.Join(diagnosis.Cause{What: shell.Cause, Remedy: shell.Remedy}, shell),
	}
	a, b := record.Stores(seen.Observation)
	if a.Tenant != "" {
		seen.A = position.StoreStatus{Where: position.WhereHome, Name: seen.A.Name, Err: unread}
	}
	if b.Tenant != "" {
		seen.B = position.StoreStatus{Where: position.WhereHome, Name: seen.B.Name, Err: unread}
	}
	if selected := seen.Selector.Selection; selected != nil && selected.TenantID != "" {
		seen.Selected = ""
		seen.SelectedErr = unread
	}
	seen.Server = position.StoreStatus{}
	if a.Tenant != "" || b.Tenant != "" { // otherwise only local stores were compared
		seen.Outdated = position.Outdated{}
	}
	return seen
}

// FindShellError returns the fault in this shell's settings that made a command fail with err, or nil.
func FindShellError(ctx context.Context, env *observe.Env, r position.Request, s Status, err error) *login.ShellError {
	refusal := hold.AsRefusal(err)
	shell, isRefusedLoss := errors.AsType[*login.ShellError](err)
	cause := diagnosis.Of(err)
	namesOtherTarget := r.To.Server != "" && (r.To.Server != env.Server || reconcile.IsInServer(env.Goal(), s.Manifest))
	switch _, isOwnersChoice := errors.AsType[*reconcile.RefusedError](err); {
	case refusal.Kind == hold.KindInterrupted, refusal.Reason == reason.Timeout:
		return nil
	case isRefusedLoss:
		return shell
	case isOwnersChoice, namesOtherTarget, r.Command == position.CommandAdopt && cause.Condition == "":
		return nil // the request names another database on purpose
	case slices.ContainsFunc(refusal.Holds, func(h hold.Hold) bool { return h.Code == reason.ServerLost }):
		return nil // the hold was raised after a second look
	case !usesRecordedServer(env, r, s.Manifest):
		if refusal.Reason != hold.Outdated && refusal.Reason != hold.RetiredWritten {
			return nil
		}
	case cause.Condition == diagnosis.ReadOnly && s.Health.look.Err == nil:
		return reconcile.CheckDatabase(ctx, env.Goal(), s.Manifest, reconcile.Symptom{Cause: cause}).Err
	case cause.Condition == diagnosis.Login && s.Health.look.Err == nil && s.Position.Live():
		isOtherRole := func(url string) bool { return pgurl.RoleOf(url) != pgurl.RoleOf(env.Server) }
		symptom := reconcile.Symptom{Cause: cause, IsAbsentAt: isOtherRole}
		return reconcile.CheckDatabase(ctx, env.Goal(), s.Manifest, symptom).Err
	}
	return s.Health.look.Err
}

// AdviseCorrectingShell returns the command itself, to be repeated in a corrected shell. If only the hook can log in,
// it adds the way out that needs no operator.
func AdviseCorrectingShell(env *observe.Env, r position.Request,
	s Status, shell *login.ShellError) []position.NextStep {
	retry := s.Position.Remedy(shell.Remedy, r)
	retry.Do.Accept = slices.DeleteFunc(slices.Clone(r.Accept), func(a manifest.Accepted) bool {
		return hold.ByRecord(a.Hold)
	})
	if s.Position.Walk != position.NotInterrupted && len(s.Next) > 0 {
		retry = s.Next[0]
	}
	selected := s.Observation.Selector.Selection
	givesUp := r.Command == "restore" || reconcile.Accepts(r.Accept, reason.ServerLost)
	if !shell.OnlyHookLogsIn || selected == nil || !givesUp && r.Command != position.CommandRollback {
		return []position.NextStep{retry}
	}
	const file = "last-backup.tar.gz"
	need := "if no operator can log in again, stop the agents"
	if env.Server != "" {
		need += " and remove " + login.NameSetting(env.Server) + ", so that the hook's login is used"
	}
	if !givesUp { // a wrong password is far likelier
		need += "; docs/lost-server.md has the steps after this one"
	}
	steps := []position.NextStep{retry, s.Position.Remedy(need, position.Request{Command: "export", Backup: file})}
	if !givesUp {
		return steps
	}
	const disconnect = "once that backup is written, disconnect the agents with `loopx-migrate hook --remove --confirm`, and delete their password from ~/.pgpass"
	giveUp := []manifest.Accepted{{Hold: reason.ServerLost, Record: selected.TenantID}}
	restore := s.Position.Remedy(disconnect, position.Request{Command: "restore", Backup: file, Accept: giveUp})
	restore.Ends = authority.KindSQLite
	return append(steps, restore)
}
