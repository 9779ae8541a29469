// Package arms prepares the canary's Goals: one that is marked disposable, or copies of the demo's Goal, each promoted
// to one kind of store.
package arms

import (
	"context"
	"errors"
	"os"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/demo"
	"github.com/loopx-project/loopx-migrate/internal/engine/cutover"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/goal/request"
	"github.com/loopx-project/loopx-migrate/internal/postgres/pgserver"
	"github.com/loopx-project/loopx-migrate/internal/selftest/canary"
	"github.com/loopx-project/loopx-migrate/internal/selftest/tour"
	"github.com/loopx-project/loopx-migrate/internal/status/observe"
	"github.com/loopx-project/loopx-migrate/internal/store/diagnosis"
	"github.com/loopx-project/loopx-migrate/internal/store/driver"
	"github.com/loopx-project/loopx-migrate/internal/system/faultio"
)

// Arm is a Goal that is ready for the canary, with its store and a function that cleans up.
type Arm struct {
	canary.Arm
	Kind  authority.Kind
	Ref   driver.Ref
	Close func() error
}

// Marked returns the arm for an existing Goal. It opens no store unless the Goal is marked disposable.
func Marked(ctx context.Context, flow *cutover.Flow) (Arm, error) {
	goal := flow.Place.GoalID()
	if err := flow.Permitted(ctx, request.Request{}); err != nil {
		return Arm{}, err
	}
	err := canary.CheckMark(flow.Place.Root(), goal)
	if errors.Is(err, canary.ErrNotDisposable) {
		return Arm{}, failure.Refuse(failure.KindRefused, "goal_not_disposable",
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
		return Arm{}, failure.Refuse(failure.KindRefused, "goal_not_promoted",
			"no store takes writes for this goal: %s", verdict.Row)
	}
	live := observe.State{Observation: status.Observation, Verdict: verdict}.Authority()
	ref := flow.Goal().Ref(verdict.Kind, driver.AccessWrite)
	ref.Tenant = live.Tenant
	ref.Server = flow.Goal().Live(live, driver.AccessReadOnly).Server
	dir, err := os.MkdirTemp("", "loopx-migrate-canary-")
	return Arm{Arm: canary.Arm{Goal: goal, Dir: dir}, Kind: verdict.Kind, Ref: ref, Close: cleanupFunc(dir, nil)}, err
}

// Telling returns the demo's story for the copy of its Goal that was unpacked in dir.
type Telling func(dir string) (*tour.Story, error)

// Disposable returns an arm with a copy of the demo's Goal, promoted to the given kind of store. That Goal
// starts in a journal, so the kind file needs no promotion.
func Disposable(ctx context.Context, kind authority.Kind, telling Telling) (arm Arm, err error) {
	arm = Arm{Arm: canary.Arm{Goal: tour.Goal}, Kind: kind}
	var cluster *pgserver.Cluster
	if kind == authority.KindPostgreSQL {
		if cluster, err = tour.Server(ctx); err != nil {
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
func migrateDisposableCopy(ctx context.Context, dir string, kind authority.Kind, cluster *pgserver.Cluster, telling Telling) (driver.Ref, error) {
	s, err := telling(dir)
	if err != nil {
		return driver.Ref{}, err
	}
	if err := canary.Mark(s.Flow.Place.Root(), tour.Goal); err != nil {
		return driver.Ref{}, err
	}
	s.Target, s.TargetName = request.Target{Kind: kind}, string(kind)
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
