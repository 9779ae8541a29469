package cutover

import (
	"context"
	"slices"
	"time"

	"github.com/loopx-project/loopx-migrate/hold"
	"github.com/loopx-project/loopx-migrate/internal/failure/reason"
	"github.com/loopx-project/loopx-migrate/internal/postgres/login"
	"github.com/loopx-project/loopx-migrate/internal/postgres/pgurl"
	"github.com/loopx-project/loopx-migrate/internal/records"
	"github.com/loopx-project/loopx-migrate/internal/recovery/reconcile"
	"github.com/loopx-project/loopx-migrate/internal/sharing/plain"
	"github.com/loopx-project/loopx-migrate/side"
)

// The adopt command, in package beside, can give up a PostgreSQL server that was lost. This file handles such
// a server in later commands.

// givenUpServerWait is the minimum time for which status waits for an answer from a server that was given up.
const givenUpServerWait = 500 * time.Millisecond

// askGivenUpServers checks in the background whether the servers that were given up are reachable again. Call
// the returned function when the rest of the status is ready, to add the answers to it. That function waits
// only until givenUpServerWait has passed since the start, so a silent server adds little or no delay. Under
// [reconcile.WithFullWaits] it waits for every answer.
func (f *Flow) askGivenUpServers(ctx context.Context) (report func(*Status)) {
	if listed, err := records.ListLostServers(f.Folder); err == nil && len(listed) == 0 {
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
	guard := *f
	guard.Stores = plain.CurrentUser().WithFallback(f.Stores, login.Guard)
	go func() {
		defer close(answered)
		snap, _ := f.Folder.Load() // the status reports an unreadable manifest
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
			cause := hold.AsRefusal(err)
			s.Health.warn(cause.Reason,
				"the list of lost servers, "+records.LostServersFile+", cannot be read: "+cause.Sentence)
		}
		for _, server := range servers {
			guard.reportGivenUpServer(ctx, s, server)
		}
	}
}

func (f *Flow) reportGivenUpServer(ctx context.Context, s *Status, server reconcile.GivenUpServer) {
	h := &s.Health
	name := "the PostgreSQL server that " + server.Owner + " gave up on " + server.At.Format(time.DateOnly)
	switch {
	case server.IsSelected(s.Observation): // the Goal's state reports the interrupted adoption
	case server.Unknown != "":
		h.warn(reason.ServerLost, name+" was not checked, so it is unknown whether it is back: "+server.Unknown)
	case server.Now.Identity == "":
		h.warn(reason.ServerLost, name+" has not come back")
	case !server.Owned:
		h.warn(reason.ServerLost, name+" answers again, and this runtime root does not own the Goal there")
	default:
		f.reportReturnedServer(ctx, s, server, name)
	}
}

// reportReturnedServer compares a server that has come back with the authority, and offers to continue with either.
func (f *Flow) reportReturnedServer(ctx context.Context, s *Status, server reconcile.GivenUpServer, name string) {
	h := &s.Health
	seen := Seen{
		Observation: s.Observation,
		Verdict:     s.Observation.Authority(),
	}
	compared := server.Compare(ctx, f.Goal(), seen.Authority())
	choices := choicesForReturnedServer(s, server, compared)
	if plain.CurrentUser().Server("") != "" && f.Server == "" { // the hook's login may have found it, and cannot adopt
		for i := range choices {
			choices[i].Need = "put an operator's URL for that server, with its password, into LOOPX_MIGRATE_POSTGRES"
		}
	}
	closed := !server.Now.Open || server.Now.End.Cursor == 0
	s.Idle = false
	switch switching := s.Position.Row().ID == "adopt_interrupted"; {
	case s.State == "unfinished" && !switching: // that command comes first, and adopt may be refused until it has ended
	case closed, !s.Position.Live() && !switching: // the Goal's own state may need a step as well
		s.Next = slices.Concat(choices, s.Next[:min(3-len(choices), len(s.Next))])
	default:
		s.Next = choices
	}
	if closed {
		h.warn(reason.ServerLost, name+" answers again, and its copy is closed: "+compared.String())
		return
	}
	text := "a second copy of the Goal is open: " + name + " is back; " + compared.String() + ". " +
		"This host does not use it, but others may"
	h.warn(reason.ServerLost, text)
	if h.err == nil {
		h.err = hold.Refuse(hold.KindUnproved, reason.ServerLost, "%s", text)
	}
}

// choicesForReturnedServer returns the commands that continue on this host and in the server. The server comes first
// if it has all work and more, unless an interrupted command shows which one the owner has chosen.
func choicesForReturnedServer(s *Status, server reconcile.GivenUpServer, compared reconcile.Comparison) []Way {
	here := s.Position.Remedy("", Request{Command: CommandAdopt})
	empty := server.Now.End.Cursor == 0 && server.Now.Fence == ""
	if empty || server.CheckCanContinue(s.Manifest, s.Observation, s.State) != nil {
		return []Way{here}
	}
	to := Target{Kind: server.Ref.Kind, Server: server.Ref.Server, Tenant: server.Tenant}
	there := Way{Do: Request{Command: CommandAdopt, To: to}, Ends: to.Kind}
	if s.Position.Row().ID == "adopt_interrupted" || compared.FavoursServer() && !server.IsClosedByAdoption() {
		return []Way{there, here}
	}
	return []Way{here, there}
}

// forgetLostServerAt removes a server from the list of lost servers when a new migration uses its database.
// That is safe because planning has checked that the database has no writable copy of the Goal. A server that was
// given up under another role of the same address may be another database, and stays listed unless it says otherwise.
func (r *run) forgetLostServerAt(url string) error {
	tenant := r.m.Target.Tenant
	isTarget := func(known string) (isSame bool) {
		if !pgurl.SameAddress(pgurl.Effective(known), url) {
			return false
		}
		// A freeze has LoopX's locks by now, so agents may be waiting.
		_ = reconcile.AskBriefly(context.Background(), known, func(ctx context.Context) (err error) {
			isSame, err = reconcile.IsSameDatabase(ctx, r.g, tenant, known, url)
			return err
		})
		return isSame
	}
	return records.RemoveLostServers(r.f.Folder, func(s records.LostServer) bool {
		return s.Tenant == tenant && slices.ContainsFunc(s.URLs, isTarget)
	})
}

// skipLeaseEpochsOfLostStore applies to a Goal that returned to its Markdown files because its store was
// lost. Agents may still hold leases from that store, and Markdown files cannot skip lease epochs. So the
// next migration raises the new store's epochs above those that the lost store issued.
func (d direction) skipLeaseEpochsOfLostStore(ctx context.Context) error {
	seen, _ := d.run.f.Folder.Seen() // status reports a damaged seen.json
	if !d.from.Traits().Files || seen.Identity != "" || len(seen.Epochs) == 0 {
		return nil
	}
	target := d.run.g.Live(d.run.m.Target, side.AccessWrite)
	return side.PassOver(ctx, d.run.g, target, d.run.request.OperationID, seen.Epochs)
}
