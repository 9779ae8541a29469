package health

import (
	"context"
	"slices"
	"time"

	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/goal/records"
	"github.com/loopx-project/loopx-migrate/internal/goal/request"
	"github.com/loopx-project/loopx-migrate/internal/loopx/hook"
	"github.com/loopx-project/loopx-migrate/internal/postgres/pgurl"
	"github.com/loopx-project/loopx-migrate/internal/status/observe"
	"github.com/loopx-project/loopx-migrate/internal/status/reconcile"
	"github.com/loopx-project/loopx-migrate/internal/status/states"
	"github.com/loopx-project/loopx-migrate/internal/store/login"
	"github.com/loopx-project/loopx-migrate/internal/text/reason"
)

// The adopt command can give up a PostgreSQL server that was lost. This file handles such
// a server in later commands.

// givenUpServerWait is the minimum time for which status waits for an answer from a server that was given up.
const givenUpServerWait = 500 * time.Millisecond

// askGivenUpServers checks in the background whether the servers that were given up are reachable again. Call
// the returned function when the rest of the status is ready, to add the answers to it. That function waits
// only until givenUpServerWait has passed since the start, so a silent server adds little or no delay. Under
// [reconcile.WithFullWaits] it waits for every answer.
func askGivenUpServers(ctx context.Context, env *observe.Env) (report func(*Status)) {
	if listed, err := records.ListLostServers(env.Folder); err == nil && len(listed) == 0 {
		return func(*Status) {}
	}
	asking, cancel := context.WithCancel(ctx)
	var servers []reconcile.GivenUpServer
	var err error
	answered := make(chan struct{})
	var patience <-chan time.Time
	if !reconcile.HasFullWaits(ctx) {
		patience = time.After(givenUpServerWait)
	}
	guard := *env
	guard.Stores = hook.CurrentUser().WithFallback(env.Stores, login.Guard)
	go func() {
		defer close(answered)
		snap, _ := env.Folder.Load() // the status reports an unreadable manifest
		servers, err = reconcile.AskGivenUpServers(asking, guard.Goal(), snap.Manifest)
	}()
	return func(s *Status) {
		select {
		case <-answered:
		case <-patience:
		}
		cancel()
		<-answered
		if err != nil {
			cause := failure.AsRefusal(err)
			s.Health.warn(cause.Reason,
				"the list of lost servers, "+records.LostServersFile+", cannot be read: "+cause.Sentence)
		}
		for _, server := range servers {
			reportGivenUpServer(ctx, &guard, s, server)
		}
	}
}

func reportGivenUpServer(ctx context.Context, env *observe.Env, s *Status, server reconcile.GivenUpServer) {
	h := &s.Health
	name := "the PostgreSQL server that " + server.Owner + " gave up on " + server.At.Format(time.DateOnly)
	switch {
	case server.IsSelected(s.Observation): // the Goal's state reports the interrupted adoption
	case server.IsUnreadable:
		h.warn(reason.ServerLost, name+" is too damaged to be closed, so keep other hosts from using it: "+server.Unknown)
	case server.Unknown != "":
		h.warn(reason.ServerLost, name+" was not checked, so it is unknown whether it is back: "+server.Unknown)
	case server.Now.Identity == "":
		h.warn(reason.ServerLost, name+" has not come back")
	case !server.Owned:
		h.warn(reason.ServerLost, name+" answers again, and this runtime root does not own the Goal there")
	default:
		reportReturnedServer(ctx, env, s, server, name)
	}
}

// reportReturnedServer compares a server that has come back with the authority, and offers to continue with either.
func reportReturnedServer(
	ctx context.Context,
	env *observe.Env,
	s *Status,
	server reconcile.GivenUpServer,
	name string,
) {
	h := &s.Health
	seen := observe.State{
		Observation: s.Observation,
		Verdict:     s.Observation.Authority(),
	}
	compared := server.Compare(ctx, env.Goal(), seen.Authority())
	choices := choicesForReturnedServer(s, server, compared)
	if hook.CurrentUser().Server("") != "" && env.Server == "" { // the hook's login may have found it, and cannot adopt
		for i := range choices {
			choices[i].Need = "put an operator's URL for that server, with its password, into LOOPX_MIGRATE_POSTGRES"
		}
	}
	closed := !server.Now.Open || server.Now.End.Cursor == 0
	s.Idle = false
	switch switching := s.Position.Row().ID == states.RowAdoptInterrupted; {
	case s.State == states.Unfinished &&
		!switching: // that command comes first, and adopt may be refused until it has ended
	case closed, !s.Position.Live() && !switching: // the Goal's own state may need a step as well
		s.Next = slices.Concat(choices, s.Next[:min(3-len(choices), len(s.Next))])
	default:
		s.Next = choices
	}
	if compared.IsServerDamaged() && !closed {
		text := "the Goal's damaged rows are still open in " + name + ". This host does not use them, but others may"
		reportOpenCopy(h, text)
		return
	}
	if closed {
		h.warn(reason.ServerLost, name+" answers again, and its copy is closed: "+compared.String())
		return
	}
	text := "a second copy of the Goal is open: " + name + " is back; " + compared.String() + ". " +
		"This host does not use it, but others may"
	reportOpenCopy(h, text)
}

func reportOpenCopy(h *Health, text string) {
	h.warnOfWorkAtRisk(reason.ServerLost, text)
	if h.err == nil {
		h.err = failure.Refuse(failure.KindUnproved, reason.ServerLost, "%s", text)
	}
}

// choicesForReturnedServer returns the commands that continue on this host and in the server. The server comes first
// if it has all work and more, unless an interrupted command shows which one the owner has chosen.
func choicesForReturnedServer(s *Status, server reconcile.GivenUpServer,
	compared reconcile.Comparison) []states.NextStep {
	here := s.Position.Remedy("", request.Request{Command: request.CommandAdopt})
	empty := server.Now.End.Cursor == 0 && server.Now.Fence == ""
	if empty || compared.IsServerDamaged() || server.CheckCanContinue(s.Manifest, s.Observation, s.State) != nil {
		return []states.NextStep{here}
	}
	to := request.Target{Kind: server.Ref.Kind, Server: pgurl.Conceal(server.Ref.Server), Tenant: server.Tenant}
	there := states.NextStep{Do: request.Request{Command: request.CommandAdopt, To: to}, Ends: to.Kind}
	if s.Position.Row().ID == states.RowAdoptInterrupted || compared.FavoursServer() && !server.IsClosedByAdoption() {
		return []states.NextStep{there, here}
	}
	return []states.NextStep{here, there}
}
