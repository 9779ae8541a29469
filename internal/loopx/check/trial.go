package check

import (
	"context"
	"encoding/json"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/authority/head"
	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/internal/loopx"
	"github.com/loopx-project/loopx-migrate/internal/system"
	"github.com/loopx-project/loopx-migrate/side"
)

// trialName names the agent, the operation and the lease of a trial.
const trialName = "loopx-migrate-trial"

// Tries reports whether a move to that kind of store is first tried on a copy.
func (c Checker) Tries(kind authority.Kind) bool {
	return !c.Release.Known() && !c.Installation.SkipCheck && (kind == authority.KindFile || kind == authority.KindSQLite)
}

// trial has LoopX list, add, lease and complete on a disposable copy in the
// planned layout. The copy holds the head alone, so that its cost does not
// grow with the history.
func (c Checker) trial(ctx context.Context, l loopx.Layout, projection authority.Canonical) (problem *loopx.Problem, err error) {
	c.Goal.Tell(side.Progress{Act: "loopx", Arm: string(c.Release)})
	s, err := loopx.NewSession(c.Path, c.Installation.Timeout, nil)
	if err != nil {
		return nil, err
	}
	defer side.Closing(s, &err)
	s.Isolate(os.Getenv("PATH"))
	goal, err := c.copyProject(s.Dir, l)
	if err != nil {
		return nil, err
	}
	at, err := c.copyHead(ctx, goal.Place, l, projection)
	if err != nil {
		return nil, err
	}
	if err := work(ctx, s, goal, l.Kind, at); err != nil {
		problem = &loopx.Problem{Code: loopx.TrialFailed, Detail: c.Name() + " failed on a disposable copy of the migrated Goal: " + err.Error() +
			"; use LoopX " + string(loopx.Newest) + ", or a newer loopx-migrate"}
	}
	return problem, ctx.Err()
}

// copyProject writes the copy's registry, state file and writer fence.
func (c Checker) copyProject(dir string, l loopx.Layout) (goal loopx.Goal, err error) {
	from := c.Goal
	place, err := authority.NewPlace(filepath.Join(dir, "runtime"), from.Place.GoalID())
	if err != nil {
		return goal, err
	}
	registry, err := json.Marshal(map[string]any{"goals": []any{map[string]string{"id": place.GoalID(), "status": "active"}}})
	if from.Registration.Path != "" {
		registry, err = system.ReadFile(from.Registration.Path)
	}
	if err != nil {
		return goal, err
	}
	copied := loopx.Copy{Project: filepath.Join(dir, "project"), Place: place, Agents: []string{trialName}}
	if goal, err = copied.Register(registry); err != nil {
		return goal, err
	}
	for source, to := range map[string]string{from.Registration.StateFile: copied.StateFile(), from.Place.WriterFence(): place.WriterFence()} {
		text, err := system.ReadFile(source)
		if err == nil {
			err = put(to, text)
		}
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return goal, err
		}
	}
	if err := os.MkdirAll(filepath.Dir(place.WriterFence()), 0o700); err != nil {
		return goal, err
	}
	switch writers := (fence.ColdImport{OperationID: trialName}); {
	case fence.ReadWriterFence(place).State != fence.WriterFenceAbsent:
		return goal, nil
	case l.Fence == fence.WriterFenceSchema:
		return goal, writers.EngageOldest(place)
	default:
		return goal, writers.Engage(place)
	}
}

func put(path string, text []byte) error {
	return errors.Join(os.MkdirAll(filepath.Dir(path), 0o700), os.WriteFile(path, text, 0o600))
}

// copyHead makes the copy's store, with the head as its only commit.
func (c Checker) copyHead(ctx context.Context, place authority.Place, l loopx.Layout, projection authority.Canonical) (at authority.Head, err error) {
	ref := (&side.Goal{Place: place}).Ref(l.Kind, side.AccessWrite)
	ref.Identity, ref.Format = side.MintIdentity(l.Kind, place.GoalID(), trialName), l.Format
	if err := os.MkdirAll(filepath.Dir(ref.Path), 0o700); err != nil {
		return at, err
	}
	store, err := c.Goal.Stores.Begin(ctx, ref)
	if err != nil {
		return at, err
	}
	defer side.Closing(store, &err)
	applied, err := store.Commit(ctx, authority.CommitRequest{OperationID: trialName, Events: []byte("[]"), Projection: projection, Receipts: []byte("[]")})
	if err == nil && l.Selected {
		err = fence.Select(place, fence.Selection{Provider: l.Kind, GoalID: place.GoalID(), StoreIdentity: ref.Identity})
	}
	return authority.Head{Cursor: applied.Cursor, Revision: applied.Revision, Projection: projection}, err
}

// work does what an agent does. Its errors enter a plan, so they hold no path.
func work(ctx context.Context, s *loopx.Session, goal loopx.Goal, kind authority.Kind, at authority.Head) error {
	run := func(command ...string) (loopx.Reply, error) {
		reply, err := s.Run(ctx, goal, command...)
		if err == nil && reply.Code() != "" {
			err = errors.New(strings.Join(command[:2], " ") + " answered " + reply.Code())
		}
		return reply, err
	}
	listed, err := run("todo", "list")
	if err != nil {
		return err
	}
	if difference := listed.Difference(kind, at); difference != "" {
		return errors.New(difference)
	}
	added, err := run("todo", "add", "--role", "agent", "--task-class", "advancement_task", "--text", "[P2] Try the migrated Goal")
	if err != nil {
		return err
	}
	take := []string{"todo", "claim", "--todo-id", added.TodoID, "--claimed-by", trialName, "--agent-id", trialName}
	complete := []string{"todo", "complete", "--todo-id", added.TodoID, "--agent-id", trialName, "--evidence", "tried", "--no-follow-up"}
	if head.Of(at.Projection).Members.Text("handoff_mode") != "soft_claim" { // which has no leases
		take = []string{"task-lease", "acquire", "--todo-id", added.TodoID, "--owner", trialName, "--idempotency-key", trialName, "--ttl-seconds", "600"}
		complete = append(complete, "--task-lease-idempotency-key", trialName, "--task-lease-expected-version", "1")
	}
	if _, err := run(take...); err != nil {
		return err
	}
	_, err = run(complete...)
	return err
}
