package cutover

import (
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/hold"
	"github.com/loopx-project/loopx-migrate/internal/failure/diagnosis"
	"github.com/loopx-project/loopx-migrate/internal/failure/reason"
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
func (f *Flow) takeSecondLook(ctx context.Context, s *Status, record position.Record, seen position.Sight) {
	if s.Health.err == nil {
		return
	}
	look := reconcile.TakeSecondLook(ctx, f.Goal(), record.Manifest, f.findSymptom(ctx, s))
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
	h := HealthOf(f.Place.GoalID(), p)
	if p.Selector != position.SelectorFrozen {
		h.Answer = unknown
		h.Agents = position.AgentsUnknown
		h.Summary = "this command cannot tell whether agents can work on " + h.goal
	}
	if p.Row().ID != "authority_unreachable" && !strings.Contains(p.Means(), look.Err.Cause) {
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
		Next:        []Way{p.Remedy(look.Err.Remedy, Request{Command: "status"})},
	}
	if p.Row().ID == "authority_unreachable" { // it knows whether a command must be resumed
		s.Next = p.Ways()[:1]
	}
}

// findSymptom describes a refusal of writes by a server that this command could read.
func (f *Flow) findSymptom(ctx context.Context, s *Status) (symptom reconcile.Symptom) {
	if s.Health.Reason != string(authority.ReasonWriteUnavailable) {
		return symptom
	}
	symptom.Cause.What = s.Health.Cause
	if strings.Contains(s.Health.Cause, capability.ReadOnlyObstacle) {
		symptom.Cause.Condition = diagnosis.ReadOnly
	}
	live := Seen{Observation: s.Observation, Verdict: s.Verdict}.Authority()
	symptom.IsAbsentAt = func(url string) bool {
		g := f.Goal()
		g.Server = url
		report, err := writable.Server(ctx, g, live)
		isHookRefused := slices.ContainsFunc(report.Readers, examination{f: f}.isRoleOfHook)
		return err == nil && report.Obstacle == nil && !isHookRefused
	}
	return symptom
}

// withUnreadServer returns the observation without anything that was read from the Goal's server.
func withUnreadServer(record position.Record, seen position.Sight, shell *login.ShellError) position.Sight {
	unread := &authority.Error{
		Kind:   authority.KindPostgreSQL,
		Verb:   "glance",
		Class:  authority.ClassUnavailable,
		Reason: authority.ReasonReadUnavailable,
		Err:    errors.Join(diagnosis.Cause{What: shell.Cause, Remedy: shell.Remedy}, shell),
	}
	a, b := record.Stores(seen.Observation)
	if a.Tenant != "" {
		seen.A = position.Glance{Where: position.WhereHome, Name: seen.A.Name, Err: unread}
	}
	if b.Tenant != "" {
		seen.B = position.Glance{Where: position.WhereHome, Name: seen.B.Name, Err: unread}
	}
	if selected := seen.Selector.Selection; selected != nil && selected.TenantID != "" {
		seen.Selected = ""
		seen.SelectedErr = unread
	}
	seen.Server = position.Glance{}
	if a.Tenant != "" || b.Tenant != "" { // otherwise only local stores were compared
		seen.Outdated = position.Outdated{}
	}
	return seen
}

// blameShell corrects the result and the error of a command that has failed because of this shell. s is the Goal's
// status after the command.
func (f *Flow) blameShell(ctx context.Context, r Request, s Status, result Result, err error) (Result, error) {
	shell := f.findShellError(ctx, r, s, err)
	if shell == nil {
		return result, err
	}
	blamed, concernsServer := reconcile.BlameShell(hold.AsRefusal(err), shell)
	if !concernsServer {
		result.Next = s.Position.AfterRefusal(r, blamed).Ways()
		return result, blamed
	}
	result.Health.Summary = strings.TrimSuffix(result.Health.Summary, ": "+shell.Cause)
	if result.Plan != nil { // it describes another database
		result = Result{Health: result.Health, Agents: result.Agents}
	}
	result.Next = f.adviseCorrectingShell(r, s, shell)
	return result, blamed
}

func (f *Flow) findShellError(ctx context.Context, r Request, s Status, err error) *login.ShellError {
	refusal := hold.AsRefusal(err)
	shell, isRefusedLoss := errors.AsType[*login.ShellError](err)
	cause := diagnosis.Of(err)
	namesOtherTarget := r.To.Server != "" && (r.To.Server != f.Server || reconcile.IsInServer(f.Goal(), s.Manifest))
	switch _, isOwnersChoice := errors.AsType[*reconcile.RefusedError](err); {
	case refusal.Kind == hold.KindInterrupted, refusal.Reason == "timeout":
		return nil
	case isRefusedLoss:
		return shell
	case isOwnersChoice, namesOtherTarget, r.Command == CommandAdopt && cause.Condition == "":
		return nil // the request names another database on purpose
	case slices.ContainsFunc(refusal.Holds, func(h hold.Hold) bool { return h.Code == reason.ServerLost }):
		return nil // the hold was raised after a second look
	case !f.usesRecordedServer(r, s.Manifest):
		if refusal.Reason != hold.Outdated && refusal.Reason != hold.RetiredWritten {
			return nil
		}
	case cause.Condition == diagnosis.ReadOnly && s.Health.look.Err == nil:
		return reconcile.TakeSecondLook(ctx, f.Goal(), s.Manifest, reconcile.Symptom{Cause: cause}).Err
	case cause.Condition == diagnosis.Login && s.Health.look.Err == nil && s.Position.Live():
		isOtherRole := func(url string) bool { return pgurl.RoleOf(url) != pgurl.RoleOf(f.Server) }
		symptom := reconcile.Symptom{Cause: cause, IsAbsentAt: isOtherRole}
		return reconcile.TakeSecondLook(ctx, f.Goal(), s.Manifest, symptom).Err
	}
	return s.Health.look.Err
}

// adviseCorrectingShell returns the command itself, to be repeated in a corrected shell. If only the hook can log in,
// it adds the way out that needs no operator.
func (f *Flow) adviseCorrectingShell(r Request, s Status, shell *login.ShellError) []Way {
	retry := s.Position.Remedy(shell.Remedy, r)
	retry.Do.Accept = slices.DeleteFunc(slices.Clone(r.Accept), func(a manifest.Accepted) bool {
		return hold.ByRecord(a.Hold)
	})
	if s.Position.Walk != position.WalkStanding && len(s.Next) > 0 {
		retry = s.Next[0]
	}
	selected := s.Observation.Selector.Selection
	givesUp := r.Command == "restore" || reconcile.Accepts(r.Accept, reason.ServerLost)
	if !shell.OnlyHookLogsIn || selected == nil || !givesUp && r.Command != CommandRollback {
		return []Way{retry}
	}
	const file = "last-backup.tar.gz"
	need := "if no operator can log in again, stop the agents"
	if f.Server != "" {
		need += " and remove " + login.NameSetting(f.Server) + ", so that the hook's login is used"
	}
	if !givesUp { // a wrong password is far likelier
		need += "; docs/lost-server.md has the steps after this one"
	}
	steps := []Way{retry, s.Position.Remedy(need, Request{Command: "export", Backup: file})}
	if !givesUp {
		return steps
	}
	const disconnect = "once that backup is written, disconnect the agents with `loopx-migrate hook --remove --confirm`, and delete their password from ~/.pgpass"
	giveUp := []manifest.Accepted{{Hold: reason.ServerLost, Record: selected.TenantID}}
	restore := s.Position.Remedy(disconnect, Request{Command: "restore", Backup: file, Accept: giveUp})
	restore.Ends = authority.KindSQLite
	return append(steps, restore)
}
