package workload

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/loopx-project/loopx-migrate/internal/canonical"
	"github.com/loopx-project/loopx-migrate/internal/format/coordination"
)

// Act is an action that an agent chooses at random. Renewals, and the claims and releases that keep the
// number of leases constant, are not acts: they happen whenever they are due.
type Act string

// The acts.
const (
	Update    Act = "update"     // writes a note
	Release   Act = "release"    // releases a leased Todo
	Complete  Act = "complete"   // completes a Todo, with or without a successor
	Supersede Act = "supersede"  // replaces a Todo by another
	Transfer  Act = "transfer"   // reassigns another agent's Todo; only for Authority.Delegates
	Create    Act = "create"     // creates a Todo, a monitor, or a user gate that blocks a Todo
	Approve   Act = "approve"    // completes a user gate
	Archive   Act = "archive"    // archives a finished Todo
	Repeat    Act = "repeat"     // repeats the last operation, which gets the same receipt
	Reuse     Act = "reuse"      // reuses an operation id for another request; refused
	Stale     Act = "stale"      // updates with a wrong Todo revision; refused
	LateRenew Act = "late-renew" // renews with a wrong lease epoch; refused
)

// Mix gives the relative frequency of each act. Acts that are not possible in the current head are skipped.
type Mix map[Act]int

// Usual returns a mix in which every act occurs, and updates are the most frequent.
func Usual() Mix {
	return Mix{Update: 44, Release: 8, Complete: 12, Supersede: 3, Transfer: 3, Create: 8, Approve: 4, Archive: 10, Repeat: 3, Reuse: 1, Stale: 2, LateRenew: 2}
}

// choices lists each act with its precondition and its command. The order is fixed, so that a seed always
// gives the same choices.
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

// chooseOperation returns the agent's next operation. Required lease commands come before random acts.
func (s *agentView) chooseOperation(ctx context.Context) (coordination.Envelope, error) {
	e := coordination.Envelope{OperationID: s.operation, GoalID: s.Goal, Actor: coordination.Actor{AgentID: s.agent, DeviceID: "workload"}}
	command, due := s.requiredCommand()
	if !due {
		act := s.pickRandomAction()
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

// pickRandomAction picks one of the possible acts by its weight. If none is possible, it returns Create.
func (s *agentView) pickRandomAction() Act {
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

// requiredCommand returns the command that the agent must send next, if there is one: a renewal, or a claim
// or release that keeps the number of leases at Crew.Leased.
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

// setExpectedRevision adds the Todo's current revision to a command that needs one.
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

// completeCommand completes one of the agent's Todos. It names a successor if the Goal would otherwise run
// out of work.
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

// updateCommand writes a note of random length, limited by the space that is left in the head.
func (s *agentView) updateCommand() coordination.Command {
	size := s.Size.Room()
	longest := min(size.Payload, max(size.Bytes-s.bytes, 32))
	set := canonical.Map{}
	set.SetText("note", fmt.Sprintf("%s %s", s.now.UTC().Format(time.RFC3339), randomWords(s.random, 1+s.random.IntN(longest))))
	return coordination.Command{Type: coordination.UpdateTodo, TodoID: pickRandom(s, s.free), Set: set, Clear: []string{}}
}

func (s *agentView) staleUpdateCommand() coordination.Command {
	c, ahead := s.updateCommand(), int64(1)
	c.ExpectedRevision = &ahead // setExpectedRevision adds the current revision to this
	return c
}

func (s *agentView) lateRenewCommand() coordination.Command {
	c := s.leaseCommand(coordination.RenewWork)
	c.LeaseEpoch, c.TTLSeconds = c.LeaseEpoch+1, s.ttlSeconds()
	return c
}
