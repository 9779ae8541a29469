package cutover

import (
	"context"
	"time"

	"github.com/loopx-project/loopx-migrate/hold"
	"github.com/loopx-project/loopx-migrate/internal/lostserver"
	"github.com/loopx-project/loopx-migrate/internal/reason"
	"github.com/loopx-project/loopx-migrate/internal/reconcile"
	"github.com/loopx-project/loopx-migrate/internal/screen"
	"github.com/loopx-project/loopx-migrate/side"
)

// Package beside gives up a lost server. This file has what other commands do about it afterwards.

// givenUpServerWait is the least time that a status leaves a server that was given up for its answer.
const givenUpServerWait = 500 * time.Millisecond

// askGivenUpServers starts to ask the servers that were given up whether they have come back. The function
// that it returns adds the answers to a status. It stops waiting when that status is ready, so that a server
// which stays silent delays nothing.
func (f *Flow) askGivenUpServers(ctx context.Context) (report func(*Status)) {
	if listed, err := lostserver.List(f.Folder); err == nil && len(listed) == 0 {
		return func(*Status) {}
	}
	ctx, cancel := context.WithCancel(ctx)
	var servers []reconcile.GivenUpServer
	var err error
	answered, patience := make(chan struct{}), time.After(givenUpServerWait)
	go func() {
		defer close(answered)
		snap, _ := f.Folder.Load() // the status reports an unreadable manifest
		servers, err = reconcile.AskGivenUpServers(ctx, f.Goal(), snap.Manifest)
	}()
	return func(s *Status) {
		select {
		case <-answered:
		case <-patience:
		}
		cancel()
		if <-answered; err != nil {
			s.Health.warn(hold.AsRefusal(err).Reason, "the list of lost servers, "+lostserver.FileName+", cannot be read: "+hold.AsRefusal(err).Sentence)
		}
		for _, server := range servers {
			reportGivenUpServer(s, server)
		}
	}
}

func reportGivenUpServer(s *Status, server reconcile.GivenUpServer) {
	h, name := &s.Health, "the PostgreSQL server that "+server.Owner+" gave up on "+server.At.Format(time.DateOnly)
	open, next := server.Now.Open && server.Now.End.Cursor > 0, s.Position.Remedy("", Request{Command: CommandAdopt})
	switch {
	case server.Now.Identity == "":
		h.warn(reason.ServerLost, name+" has not come back")
	case !server.Owned:
		h.warn(reason.ServerLost, name+" answers again, and this runtime root does not own the Goal there")
	case !open:
		h.warn(reason.ServerLost, name+" answers again; adopt moves its closed copy to quarantine")
		s.Next, s.Idle = append([]Way{next}, s.Next[:min(2, len(s.Next))]...), false
	default:
		text := "a second copy of the Goal is open: " + name + " is back, with " + screen.Count(server.Now.End.Cursor, "commit") +
			". This host does not use it, but others may"
		if h.warn(reason.ServerLost, text); h.err == nil {
			h.err = hold.Refuse(hold.KindUnproved, reason.ServerLost, "%s", text)
		}
		s.Next, s.Idle = []Way{next}, false
	}
}

// forgetLostServerAt takes a server off the list of lost ones when a migration begins to use its address. The
// plan has shown that no open copy of the Goal is there.
func (r *run) forgetLostServerAt(url string) error {
	return lostserver.Remove(r.f.Folder, func(s lostserver.Server) bool { return s.IsAt(url, r.m.Target.Tenant) })
}

// skipLeaseEpochsOfLostStore raises the lease epochs of a new store above those that a lost store had issued
// before the Goal returned to its Markdown files, which cannot skip epochs themselves.
func (d direction) skipLeaseEpochsOfLostStore(ctx context.Context) error {
	seen, _ := d.run.f.Folder.Seen() // status reports a damaged file
	if !d.from.Traits().Files || seen.Identity != "" || len(seen.Epochs) == 0 {
		return nil
	}
	return side.PassOver(ctx, d.run.g, d.run.g.Live(d.run.m.Target, side.AccessWrite), d.run.request.OperationID, seen.Epochs)
}
