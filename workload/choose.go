package workload

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/loopx-project/loopx-migrate/authority/canonical"
	"github.com/loopx-project/loopx-migrate/coordination"
)

// Act is something that an agent does of its own choice. It renews, and it claims and releases
// to keep the number of leases, without being told.
type Act string

// The acts.
const (
	Update    Act = "update"     // writes a note
	Release   Act = "release"    // gives a Todo back
	Complete  Act = "complete"   // with a successor or without
	Supersede Act = "supersede"  // by another Todo
	Transfer  Act = "transfer"   // gives another agent's Todo to a third; only agents in Authority.Delegates
	Create    Act = "create"     // a Todo, a monitor, or a user gate in front of a Todo
	Approve   Act = "approve"    // completes a user gate
	Archive   Act = "archive"    // what is done
	Repeat    Act = "repeat"     // the same operation again: it gets the same receipt
	Reuse     Act = "reuse"      // the id of an operation for another one: refused
	Stale     Act = "stale"      // with an outdated revision: refused
	LateRenew Act = "late-renew" // with the lease of an earlier epoch: refused
)

// Mix is how often agents do what, as weights. What a head has no occasion for is left out.
type Mix map[Act]int

// Usual is a mix in which every act occurs, and most are updates.
func Usual() Mix {
	return Mix{Update: 44, Release: 8, Complete: 12, Supersede: 3, Transfer: 3, Create: 8, Approve: 4, Archive: 10, Repeat: 3, Reuse: 1, Stale: 2, LateRenew: 2}
}

// choices are the acts in the order in which the dice knows them.
var choices = []struct {
	act    Act
	able   func(*agentView) bool
	choose func(*agentView) coordination.Command
}{
	{Update, func(s *agentView) bool { return len(s.free) > 0 }, (*agentView).updateCommand},
	{Release, func(s *agentView) bool { return len(s.mine) > 0 }, (*agentView).releaseCommand},
	{Complete, func(s *agentView) bool { return len(s.mine) > 0 }, (*agentView).completeCommand},
	{Supersede, func(s *agentView) bool { return len(s.mine) > 0 && len(s.free) > 0 }, (*agentView).supersedeCommand},
	{Transfer, func(s *agentView) bool { return len(s.others) > 0 && s.isDelegate() }, (*agentView).transferCommand},
	{Create, func(s *agentView) bool { return s.active < s.Size.Room().Active }, (*agentView).createCommand},
	{Approve, func(s *agentView) bool { return len(s.gates) > 0 }, (*agentView).approveCommand},
	{Archive, func(s *agentView) bool { return len(s.done) > 0 }, (*agentView).archiveCommand},
	{Repeat, func(s *agentView) bool { return s.last != nil }, nil},
	{Reuse, func(s *agentView) bool { return s.last != nil && len(s.free) > 0 }, (*agentView).updateCommand},
	{Stale, func(s *agentView) bool { return len(s.free) > 0 }, (*agentView).staleUpdateCommand},
	{LateRenew, func(s *agentView) bool { return len(s.mine) > 0 }, (*agentView).lateRenewCommand},
}

// chooseOperation makes the next operation. Leases come first.
func (s *agentView) chooseOperation(ctx context.Context) (coordination.Envelope, error) {
	e := coordination.Envelope{OperationID: s.operation, GoalID: s.Goal, Actor: coordination.Actor{AgentID: s.agent, DeviceID: "workload"}}
	command, due := s.requiredCommand()
	if !due {
		act := s.pickRandomAct()
		switch act {
		case Repeat:
			return *s.last, nil
		case Reuse:
			e.OperationID = s.last.OperationID
		}
		for _, c := range choices {
			if c.act == act {
				command = c.choose(s)
			}
		}
	}
	e.Command = command
	return e, s.setExpectedRevision(ctx, &e.Command)
}

// pickRandomAct picks an act that the head has an occasion for; with none, the agent creates a Todo.
func (s *agentView) pickRandomAct() Act {
	mix := s.Mix
	if mix == nil {
		mix = Usual()
	}
	sum, weights := 0, make([]int, len(choices))
	for i, c := range choices {
		if weight := mix[c.act]; weight > 0 && c.able(s) {
			sum += weight
			weights[i] = weight
		}
	}
	if sum == 0 {
		return Create
	}
	at := s.random.IntN(sum)
	for i, weight := range weights {
		if at -= weight; at < 0 {
			return choices[i].act
		}
	}
	return Create
}

// requiredCommand is what an agent must do: renew a lease, and keep the number of leases.
func (s *agentView) requiredCommand() (coordination.Command, bool) {
	for _, l := range s.mine {
		if given := l.ends.Add(-s.TTL); !s.now.Before(given.Add(s.Renew)) {
			return coordination.Command{Type: coordination.RenewWork, TodoID: l.todo, LeaseID: l.id, LeaseEpoch: l.epoch, TTLSeconds: s.ttlSeconds()}, true
		}
	}
	if s.leased > s.Leased && len(s.mine) > 0 {
		return s.releaseCommand(), true
	}
	if s.leased >= s.Leased {
		return coordination.Command{}, false
	}
	c := coordination.Command{Type: coordination.ClaimWork, Preconditions: canonical.Map{}, TTLSeconds: s.ttlSeconds()}
	switch {
	case len(s.expired) > 0:
		c.Type, c.TodoID = coordination.ReclaimWork, pickRandom(s, s.expired).todo
	case len(s.claimed) > 0:
		c.TodoID = s.claimed[0]
	case len(s.free) > 0:
		c.TodoID = pickRandom(s, s.free)
	}
	return c, c.TodoID != ""
}

func (s *agentView) ttlSeconds() int64 { return int64(s.TTL / time.Second) }

func pickRandom[T any](s *agentView, from []T) T { return from[s.random.IntN(len(from))] }

// setExpectedRevision fills in the revision that the agent saw, where the command needs one.
func (s *agentView) setExpectedRevision(ctx context.Context, c *coordination.Command) error {
	switch c.Type {
	case coordination.ClaimWork, coordination.UpdateTodo, coordination.SupersedeTodo, coordination.ArchiveTodo, coordination.OverrideClaim:
	default:
		return nil
	}
	todo, err := s.Authority.Look(ctx, c.TodoID)
	var gone *coordination.Refusal
	if err != nil && !errors.As(err, &gone) {
		return err
	}
	if c.ExpectedRevision == nil {
		c.ExpectedRevision = new(int64)
	}
	*c.ExpectedRevision += todo.Revision
	return nil
}

func (s *agentView) isDelegate() bool { return slices.Contains(s.Authority.Delegates, s.agent) }

func (s *agentView) leaseCommand(verb coordination.Verb) coordination.Command {
	l := pickRandom(s, s.mine)
	return coordination.Command{Type: verb, TodoID: l.todo, LeaseID: l.id, LeaseEpoch: l.epoch}
}

func (s *agentView) releaseCommand() coordination.Command {
	return s.leaseCommand(coordination.ReleaseWork)
}

// completeCommand names a successor where the Goal would run out of work.
func (s *agentView) completeCommand() coordination.Command {
	c := s.leaseCommand(coordination.CompleteWork)
	c.Successors = []string{}
	switch {
	case s.active <= s.Size.Room().Active:
		c.Successors = append(c.Successors, s.newTodoID())
	default:
		c.NoFollowup = s.random.IntN(2) == 0
	}
	return c
}

func (s *agentView) supersedeCommand() coordination.Command {
	c := s.leaseCommand(coordination.SupersedeTodo)
	c.SupersededBy = pickRandom(s, s.free)
	return c
}

func (s *agentView) transferCommand() coordination.Command {
	return coordination.Command{Type: coordination.OverrideClaim, TodoID: pickRandom(s, s.others).todo, NewOwner: pickRandom(s, s.Agents), ReasonCode: "agent_absent"}
}

func (s *agentView) newTodoID() string { return "todo_" + s.operation }

func (s *agentView) createCommand() coordination.Command {
	set := canonical.Map{}
	set.SetText("role", "agent")
	set.SetText("text", randomWords(s.random, 24))
	switch dice := s.random.IntN(4); {
	case dice == 0 && len(s.free) > 1:
		set.SetText("role", "user")
		set.SetText("task_class", "user_gate")
		set.SetText("unblocks_todo_id", pickRandom(s, s.free))
	case dice == 1:
		set.SetText("task_class", "continuous_monitor")
		set.SetText("target_key", "crane-load")
		set.SetText("cadence", "daily")
	}
	return coordination.Command{Type: coordination.CreateTodo, TodoID: s.newTodoID(), Set: set}
}

func (s *agentView) approveCommand() coordination.Command {
	return coordination.Command{Type: coordination.CompleteWork, TodoID: pickRandom(s, s.gates), NoFollowup: true, Successors: []string{}}
}

func (s *agentView) archiveCommand() coordination.Command {
	return coordination.Command{Type: coordination.ArchiveTodo, TodoID: pickRandom(s, s.done)}
}

// updateCommand writes a note as long as there is room for.
func (s *agentView) updateCommand() coordination.Command {
	size := s.Size.Room()
	longest := min(size.Payload, max(size.Bytes-s.bytes, 32))
	set := canonical.Map{}
	set.SetText("note", fmt.Sprintf("%s %s", s.now.UTC().Format(time.RFC3339), randomWords(s.random, 1+s.random.IntN(longest))))
	return coordination.Command{Type: coordination.UpdateTodo, TodoID: pickRandom(s, s.free), Set: set, Clear: []string{}}
}

func (s *agentView) staleUpdateCommand() coordination.Command {
	c, ahead := s.updateCommand(), int64(1)
	c.ExpectedRevision = &ahead // added to the revision that stands
	return c
}

func (s *agentView) lateRenewCommand() coordination.Command {
	c := s.leaseCommand(coordination.RenewWork)
	c.LeaseEpoch, c.TTLSeconds = c.LeaseEpoch+1, s.ttlSeconds()
	return c
}
