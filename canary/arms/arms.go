// Package arms prepares the canary's Goals: one that is marked disposable, or copies of the demo's Goal, each promoted
// to one kind of store. It is not part of the API.
package arms

import (
	"context"
	"errors"
	"os"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/canary"
	"github.com/loopx-project/loopx-migrate/cutover"
	"github.com/loopx-project/loopx-migrate/demo"
	"github.com/loopx-project/loopx-migrate/hold"
	"github.com/loopx-project/loopx-migrate/internal/failure/diagnosis"
	"github.com/loopx-project/loopx-migrate/internal/postgres/pgserver"
	"github.com/loopx-project/loopx-migrate/internal/system/faultio"
	"github.com/loopx-project/loopx-migrate/side"
)

// Arm is a Goal that is ready for the canary, with its store and a function that cleans up.
type Arm struct {
	canary.Arm
	Kind  authority.Kind
	Ref   side.Ref
	Close func() error
}

// Marked returns the arm for an existing Goal. It opens no store unless the Goal is marked disposable.
func Marked(ctx context.Context, flow *cutover.Flow) (Arm, error) {
	goal := flow.Place.GoalID()
	if err := flow.Permitted(ctx, cutover.Request{}); err != nil {
		return Arm{}, err
	}
	err := canary.CheckMark(flow.Place.Root(), goal)
	if errors.Is(err, canary.ErrNotDisposable) {
		return Arm{}, hold.Refuse(hold.KindRefused, "goal_not_disposable",
			"%s; canary writes Todos, claims and completions, so it wants a file %s in the runtime root that holds the goal id and a line feed", err, canary.MarkName)
	}
	if err != nil {
		return Arm{}, err
	}
	status, err := flow.Status(ctx)
	if err != nil {
		return Arm{}, err
	}
	if err := status.Observation.SelectedErr; diagnosis.Of(err).Condition.RefusesClient() {
		return Arm{}, err
	}
	verdict := status.Verdict
	if verdict.Blocked || verdict.Kind == authority.KindLegacy {
		return Arm{}, hold.Refuse(hold.KindRefused, "goal_not_promoted",
			"no store takes writes for this goal: %s", verdict.Row)
	}
	live := cutover.State{Observation: status.Observation, Verdict: verdict}.Authority()
	ref := flow.Goal().Ref(verdict.Kind, side.AccessWrite)
	ref.Tenant = live.Tenant
	ref.Server = flow.Goal().Live(live, side.AccessReadOnly).Server
	dir, err := os.MkdirTemp("", "loopx-migrate-canary-")
	return Arm{Arm: canary.Arm{Goal: goal, Dir: dir}, Kind: verdict.Kind, Ref: ref, Close: cleanupFunc(dir, nil)}, err
}

// Telling returns the demo's story for the copy of its Goal that was unpacked in dir.
type Telling func(dir string) (*demo.Story, error)

// Disposable returns an arm with a copy of the demo's Goal, promoted to the given kind of store. That Goal
// starts in a journal, so the kind file needs no promotion.
func Disposable(ctx context.Context, kind authority.Kind, telling Telling) (arm Arm, err error) {
	arm = Arm{Arm: canary.Arm{Goal: demo.Goal}, Kind: kind}
	var cluster *pgserver.Cluster
	if kind == authority.KindPostgreSQL {
		if cluster, err = demo.Server(ctx); err != nil {
			return arm, err
		}
		arm.Server = cluster
	}
	arm.Dir, err = demo.Unpack()
	arm.Close = cleanupFunc(arm.Dir, cluster)
	if err == nil {
		arm.Ref, err = migrateDisposableCopy(ctx, arm.Dir, kind, cluster, telling)
	}
	if err != nil {
		err = errors.Join(err, arm.Close())
	}
	return arm, err
}

// migrateDisposableCopy marks the copy as disposable, migrates it to the given kind of store, and returns that store.
func migrateDisposableCopy(ctx context.Context, dir string, kind authority.Kind, cluster *pgserver.Cluster, telling Telling) (side.Ref, error) {
	s, err := telling(dir)
	if err != nil {
		return side.Ref{}, err
	}
	if err := canary.Mark(s.Flow.Place.Root(), demo.Goal); err != nil {
		return side.Ref{}, err
	}
	s.Target, s.TargetName = cutover.Target{Kind: kind}, string(kind)
	if cluster != nil {
		s.ToServer(cluster)
	}
	if kind == authority.KindFile {
		return s.Store(), nil
	}
	return s.Store(), s.Promote(ctx)
}

// cleanupFunc returns a function that removes a temporary folder, and the server if there is one.
func cleanupFunc(dir string, cluster *pgserver.Cluster) func() error {
	return func() error {
		err := faultio.RemoveAll(dir)
		if cluster != nil {
			err = errors.Join(err, cluster.Remove())
		}
		return err
	}
}
