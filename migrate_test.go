package migrate_test

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	migrate "github.com/loopx-project/loopx-migrate"
	"github.com/loopx-project/loopx-migrate/internal/engine/cutover"
	"github.com/loopx-project/loopx-migrate/internal/engine/follow"
	"github.com/loopx-project/loopx-migrate/internal/goal/request"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
	"github.com/loopx-project/loopx-migrate/manifest"
)

var toSQLite = migrate.Request{Command: migrate.Cutover, To: migrate.Target{Kind: migrate.SQLite}, MaxStall: time.Minute}

func open(t *testing.T) *migrate.Goal {
	t.Helper()
	goal, err := migrate.Open(migrate.Options{RuntimeRoot: filepath.Join(fixture.ShortCopy(t, "goal-file-v1"), "runtime"), LoopX: "none"})
	require.NoError(t, err)
	return goal
}

func apply(t *testing.T, goal *migrate.Goal, r migrate.Request) migrate.Result {
	t.Helper()
	plan, err := goal.Preview(t.Context(), r)
	require.NoError(t, err)
	result, err := goal.Execute(t.Context(), plan)
	require.NoError(t, err)
	return result
}

func refused(t *testing.T, err error, want string) {
	t.Helper()
	if e, is := errors.AsType[*migrate.Error](err); !is || e.Reason != want {
		t.Errorf("got %v, want the reason %s", err, want)
	}
}

func TestBadRequestsHaveNoEffect(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		spoil func(*cutover.Flow, *migrate.Request)
		want  string
	}{
		"mistyped target":           {func(_ *cutover.Flow, r *migrate.Request) { r.To.Kind = "sqllite" }, "store_url_invalid"},
		"postgres without a server": {func(_ *cutover.Flow, r *migrate.Request) { r.To.Kind = "postgres" }, "store_url_invalid"},
		"nokv":                      {func(_ *cutover.Flow, r *migrate.Request) { r.To.Kind = "nokv" }, "nokv_not_selectable"},
		"path in the actor":         {func(f *cutover.Flow, _ *migrate.Request) { f.Actor = "/home/ops/deploy" }, "label_private"},
		"negative limit":            {func(_ *cutover.Flow, r *migrate.Request) { r.MaxStall = -1 }, "flag_value"},
		"unknown mode":              {func(_ *cutover.Flow, r *migrate.Request) { r.HandoffMode = "soft" }, "flag_value"},
		"following a freeze":        {func(_ *cutover.Flow, r *migrate.Request) { r.Follow = true }, "flag_without_effect"},
		"no command":                {func(_ *cutover.Flow, r *migrate.Request) { r.Command = "" }, "unknown_command"},
	} {
		t.Run(name, func(t *testing.T) {
			goal, r := open(t), migrate.Request{Command: request.CommandFreeze, To: toSQLite.To, OperationID: "op", PlanDigest: "sha256:0"}
			c.spoil(goal.Flow, &r)
			before := fixture.TreeHash(t, goal.Flow.Place.Root())
			for _, r.Execute = range []bool{false, true} {
				_, err := goal.Run(t.Context(), r)
				refused(t, err, c.want)
				_, err = goal.Flow.Run(t.Context(), r)
				refused(t, err, c.want)
			}
			fixture.Unchanged(t, goal.Flow.Place.Root(), before)
		})
	}
}

func TestStagesRunOneByOne(t *testing.T) {
	t.Parallel()
	goal := open(t)
	apply(t, goal, migrate.Request{Command: migrate.Freeze, To: toSQLite.To})
	apply(t, goal, migrate.Request{Command: migrate.Import})
	apply(t, goal, migrate.Request{Command: migrate.Compare})

	result := apply(t, goal, migrate.Request{Command: migrate.Promote})

	require.Equal(t, migrate.SQLite, result.Authority())
}

func TestFlowNeedsNoClockAndNoProbes(t *testing.T) {
	t.Parallel()
	flow, r := open(t).Flow, toSQLite
	flow.Clock, flow.Probes, r.OperationID = nil, nil, "op"
	preview, err := flow.Run(t.Context(), r)
	require.NoError(t, err)
	result, err := flow.Run(t.Context(), preview.Next[0].Do)
	require.NoError(t, err)
	if result.Phase != manifest.PhasePromoted || result.Facts["probe"] != "model: migration_frozen" {
		t.Errorf("%+v", result)
	}
	_, err = new(cutover.Flow).Run(t.Context(), r)
	refused(t, err, "usage")
}

func TestFollowIsDispatched(t *testing.T) {
	t.Parallel()
	goal := open(t)
	preview, err := goal.Run(t.Context(), migrate.Request{Command: request.CommandImport, To: toSQLite.To, Follow: true, For: time.Hour})
	require.NoError(t, err)
	_, err = goal.Flow.Run(t.Context(), preview.Next[0].Do)
	refused(t, err, "flag_without_effect")

	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	goal.OnFollow = func(follow.Stand) { stop() }
	result, err := goal.Run(ctx, preview.Next[0].Do)
	if err != nil || ctx.Err() == nil || result.Facts["behind"] != "0" {
		t.Errorf("it did not follow: %+v, %v", result, err)
	}
}

func TestOpenAndExecuteReturnTypedErrors(t *testing.T) {
	t.Parallel()
	_, err := migrate.Open(migrate.Options{Registry: filepath.Join(t.TempDir(), "missing.json")})
	refused(t, err, "registry_unreadable")
	_, err = migrate.Open(migrate.Options{RuntimeRoot: t.TempDir(), GoalID: "../x"})
	refused(t, err, "goal_id_not_one_segment")
	_, err = open(t).Execute(t.Context(), migrate.Plan{})
	refused(t, err, "plan_required")
	for want, r := range map[string]migrate.Request{
		"flag_without_effect": {Command: migrate.Rollback, To: toSQLite.To},
		"principal_invalid":   {Command: "grant", Principal: "everybody"},
		"acceptance_unowned":  {Command: migrate.Rollback, Accept: []migrate.Acceptance{{Hold: "text_over_500"}}},
	} {
		_, err = open(t).Preview(t.Context(), r)
		refused(t, err, want)
	}
}

func TestHarmlessFailuresAdviseNoMove(t *testing.T) {
	t.Parallel()
	goal := open(t)
	advice := func() {
		t.Helper()
		for _, r := range []migrate.Request{{Command: "resume"}, {Command: "abort"}, {Command: "promote"}, {Command: "compare"},
			{Command: "rebind"}, {Command: "upgrade-head"}, {Command: "revoke", Principal: "os:nobody"}, {Command: "revoke", Principal: goal.Flow.Principal}} {
			result, err := goal.Run(t.Context(), r)
			if r.Command == "abort" && len(result.Next) == 2 { // whoever aborts a finished move is shown its rollback
				if back := result.Next[1]; back.Do.Command != migrate.Rollback || back.Need == "" {
					t.Errorf("abort advises %+v", back)
				}
				result.Next = result.Next[:1]
			}
			if err == nil || len(result.Next) != 1 || !slices.Contains([]string{"status", "grants", "inspect"}, result.Next[0].Do.Command) {
				t.Errorf("%s: %v, next %+v", r.Command, err, result.Next)
			}
		}
	}
	advice()
	if result := apply(t, goal, toSQLite); result.Facts["fence_id"] != "loopx-migrate:"+result.MigrationID {
		t.Errorf("the cutover names no fence: %v", result.Facts)
	}
	advice()
	kept := apply(t, goal, migrate.Request{Command: migrate.Rollback}).Facts["quarantine"]
	if _, err := os.Stat(filepath.Join(goal.Flow.Place.Root(), kept)); err != nil || filepath.Ext(kept) != ".sqlite" {
		t.Errorf("the rollback names %q as its quarantine: %v", kept, err)
	}
	advice()
}

func TestAPlanIsExecutedOnce(t *testing.T) {
	t.Parallel()
	goal := open(t)
	plan, err := goal.Preview(t.Context(), toSQLite)
	require.NoError(t, err)
	for _, want := range [][2]string{{"done", "rollback"}, {"replayed", "cutover"}} {
		result, err := goal.Execute(t.Context(), plan)
		require.NoError(t, err)
		if got := [2]string{result.Status, result.Next[0].Do.Command}; got != want {
			t.Errorf("got %v, want %v", got, want)
		}
	}
}
