package workload

import (
	"context"
	"errors"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/canonical"
	"github.com/loopx-project/loopx-migrate/internal/format/coordination"
	"github.com/loopx-project/loopx-migrate/internal/format/head"
)

// agentView is the head as one agent sees it, with Todos and leases grouped by what can be done with them.
type agentView struct {
	*Crew
	agent     string
	now       time.Time
	random    *rand.Rand
	operation string
	last      *coordination.Envelope

	bytes    int
	leased   int      // the number of valid leases
	active   int      // Todos that are not archived
	mine     []lease  // this agent's valid leases, except those that it lets expire
	others   []lease  // valid leases of other agents
	expired  []lease  // leases that expired without being released
	claimed  []string // Todos that this agent has claimed without a lease
	free     []string // unclaimed Todos
	gates    []string // open user gates
	done     []string // finished Todos that are not archived yet
	archived []string
}

type lease struct {
	todo, id, owner string
	epoch           int64
	ends            time.Time
}

// loadAgentView reads the head and classifies it for an agent. If there are many archived Todos, it removes
// them first.
func (c *Crew) loadAgentView(ctx context.Context, agent string) (*agentView, error) {
	for {
		h, err := c.Authority.Store.Load(ctx)
		if err != nil {
			return nil, err
		}
		s := &agentView{Crew: c, agent: agent, now: c.Authority.Clock(), bytes: len(h.Projection)}
		taken := head.Of(h.Projection)
		s.classifyTodos(taken)
		if len(s.archived) < max(4, c.Size.Room().Active/32) {
			return s, nil
		}
		if err := c.removeArchived(ctx, h, taken, s.archived); err != nil && !errors.Is(err, authority.ErrConflict) {
			return nil, err
		}
	}
}

// removeArchived commits a head without the given archived Todos and their leases. LoopX keeps them
// forever, so the head would otherwise grow without limit in a long run.
func (c *Crew) removeArchived(ctx context.Context, from authority.Head, h head.Head, archived []string) error {
	gone := func(r head.Record) bool { return slices.Contains(archived, r.TodoID) }
	h.Todos, h.Leases = slices.DeleteFunc(h.Todos, gone), slices.DeleteFunc(h.Leases, gone)
	event := canonical.Map{"targets": canonical.ListOfTexts([]string{})}
	event.SetText("schema_version", "loopx_migrate_workload_removal_v0")
	event.SetText("goal_id", c.Goal)
	_, err := c.Authority.Store.Commit(ctx, authority.CommitRequest{Expected: from.Revision,
		OperationID: c.Run + "-removal-" + (from.Cursor + 1).String(), Events: canonical.List(event.Spell()), Receipts: []byte("[]"), Projection: h.Spell()})
	return err
}

func (s *agentView) classifyTodos(h head.Head) {
	held, gated := map[string]bool{}, map[string]bool{}
	for _, r := range h.Leases {
		if l, standing := parseLease(r); standing {
			held[r.TodoID] = true
			s.classifyLease(l)
		}
	}
	records := make([]canonical.Map, len(h.Todos))
	for i, r := range h.Todos {
		records[i] = canonical.MapOf(r.Text)
		if records[i].Text("status") == "open" {
			gated[records[i].Text("unblocks_todo_id")] = true
		}
	}
	for i, o := range records {
		id, holder := h.Todos[i].TodoID, o.Text("claimed_by")
		switch {
		case o.Text("archive_state") == "archive":
			s.archived = append(s.archived, id)
			continue
		case o.Text("status") != "open":
			s.done = append(s.done, id)
		case o.Text("task_class") == "user_gate":
			s.gates = append(s.gates, id)
		case held[id] || gated[id]:
		case holder == s.agent:
			s.claimed = append(s.claimed, id)
		case holder == "":
			s.free = append(s.free, id)
		}
		s.active++
	}
}

func (s *agentView) classifyLease(l lease) {
	switch {
	case !l.ends.Add(s.Authority.Grace).After(s.now):
		s.expired = append(s.expired, l)
		return
	case !l.ends.After(s.now): // in its grace period
		return
	case l.owner != s.agent:
		s.others = append(s.others, l)
	case !s.letsLeaseExpire(l):
		s.mine = append(s.mine, l)
	}
	s.leased++
}

// letsLeaseExpire reports whether a lease is among the Crew.Lapse percent that their agents abandon.
func (s *agentView) letsLeaseExpire(l lease) bool {
	digest := authority.DigestOf([]byte(l.id))
	return int(digest[0])*100/256 < s.Lapse
}

// parseLease parses a lease record, and reports whether its status is active.
func parseLease(r head.Record) (l lease, standing bool) {
	o := canonical.MapOf(r.Text)
	l = lease{todo: r.TodoID, id: o.Text("idempotency_key"), owner: o.Text("owner")}
	l.epoch, _ = canonical.Integer(o["lease_epoch"])
	l.ends, _ = coordination.Instant(o.Text("expires_at")).Time()
	return l, o.Text("status") == "active"
}
