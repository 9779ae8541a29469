//go:build interop && linux

package interop

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/goal/stores"
	"github.com/loopx-project/loopx-migrate/internal/store/driver"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture/clitest"
	"github.com/loopx-project/loopx-migrate/internal/test/pgtest"
)

func TestGoalFollowsLoopXToAnOlderRelease(t *testing.T) {
	t.Parallel()
	d := installedFixture(t, promotedV0, newest)
	d.execute("--no-loopx-check", "cutover", "--to", "sqlite:").OK(t)
	d.migrate("rollback").Want(t, 0, "LoopX before 1.2.1 cannot read it")
	d.execute("--no-loopx-check", "rollback").OK(t)
	d.install("1.2.0")

	for _, command := range []string{"status", "rollback", "abort", "resume"} {
		answer := d.migrate(command).WantAbsent(t, "nothing has to be done", "nothing to do")
		assert.Contains(t, answer.Str("next", "shell"), "cutover --to sqlite", command)
	}
	preview := d.run(d.migrate("status").Next(t)...).OK(t)
	d.run(preview.Next(t)...).OK(t)
	d.migrate("rollback").Want(t, 0, "LoopX 1.2.1 and later cannot read it")
	d.execute("rollback").OK(t)
	d.addTodo().OK(t)

	d.install("1.0.5") // it can take leases in no store
	d.migrate("status").Want(t, 0, "upgrade LoopX to", "cutover --to markdown").WantAbsent(t, "--to sqlite")
}

func TestLoopXWritesAfterACorruptPage(t *testing.T) {
	t.Parallel()
	leaveDamagedServer(t, "v0", func(w *lostServer) {
		w.server.CorruptFirstPage(t, "loopx_control_plane.authority_commits")
		w.migrateAsOperator("status").Want(t, 7, "restore BACKUP").WantAbsent(t, "accepts writes")
	})
}

func TestLoopXWritesAfterOtherDamage_Slow(t *testing.T) {
	t.Parallel()
	for name, statement := range map[string]string{
		"an edited row":        "UPDATE loopx_control_plane.authority_commits SET operation_id = 'x' WHERE cursor = 2",
		"a deleted checkpoint": "DELETE FROM loopx_control_plane.authority_checkpoints WHERE cursor = 65",
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			leaveDamagedServer(t, "v1", func(w *lostServer) {
				w.server.Exec(t, "SET session_replication_role = replica; "+statement)
			})
		})
	}
	t.Run("a corrupt page", func(t *testing.T) {
		t.Parallel()
		leaveDamagedServer(t, "v1", func(w *lostServer) {
			w.server.CorruptFirstPage(t, "loopx_control_plane.authority_commits")
			w.migrateAsOperator("status").Want(t, 7, "restore BACKUP").WantAbsent(t, "unknown whether")
		})
	})
}

// leaveDamagedServer damages a Goal that has one commit more than its backup, and follows the printed commands.
func leaveDamagedServer(t *testing.T, format string, damage func(*lostServer)) {
	w := &lostServer{host: newHost(bootstrapped(t, installed.loopx), newSharedServer(t, format))}
	w.moveToServer()
	if format == "v1" {
		w.commitPastSecondCheckpoint()
	}
	w.asAgent(addTodo("before-the-backup")...).OK(t)
	backup := w.backUp()
	w.asAgent(addTodo("after-the-backup")...).OK(t)
	damage(w)
	require.NotZero(t, w.migrateAsOperator("verify", w.server.operator).Exit)

	w.migrateAsOperator("status").Want(t, 6, "restore BACKUP").WantAbsent(t, `"rollback"`)
	w.migrateAsOperator("restore", backup).Want(t, 3, "at least 1 commit lost")
	restored := w.execute("restore", backup)
	require.True(t, strings.HasSuffix(restored.Str("next", "shell"), " adopt"), restored.Text)
	w.follow(restored).OK(t)

	assert.Equal(t, "fenced", w.server.Text(t, "SELECT state FROM loopx_control_plane.loopx_migrate_fences"))
	w.keptTodo()
	w.continuesWith(map[string]bool{"before-the-backup": true, "after-the-backup": false}, "file:")
}

// commitPastSecondCheckpoint repeats the head, which is much faster than as many commands of LoopX.
func (w *lostServer) commitPastSecondCheckpoint() {
	t := w.t
	server, err := stores.Remembering().Open(t.Context(), driver.Ref{
		Kind:   authority.KindPostgreSQL,
		Goal:   goalID,
		Server: w.server.Cluster.Cluster.URL(w.server.Name, pgtest.Admin),
		Tenant: "acme",
		Access: driver.AccessWrite,
	})
	require.NoError(t, err)
	defer server.Close()
	for i := range 65 {
		head, err := server.Load(t.Context())
		require.NoError(t, err)
		_, err = server.Commit(t.Context(), authority.CommitRequest{
			Expected:    head.Revision,
			OperationID: fmt.Sprint("filler-", i),
			Events:      []byte("[]"),
			Projection:  head.Projection,
			Receipts:    []byte("[]"),
		})
		require.NoError(t, err)
	}
}

// originsOfGoals put a Goal into a store.
var originsOfGoals = map[string]func(*testing.T) *installedGoal{
	"created by LoopX 2":   func(t *testing.T) *installedGoal { return newInstalledGoal(t, newest) },
	"created by LoopX 1.4": func(t *testing.T) *installedGoal { return newInstalledGoal(t, "1.4.2") },
	"migrated": func(t *testing.T) *installedGoal {
		d := installedMarkdownGoal(t, newest)
		d.move(cutoverTo("sqlite:", "--writers-stopped")...)
		return d
	},
	"migrated twice": func(t *testing.T) *installedGoal {
		d := installedMarkdownGoal(t, newest)
		d.move(cutoverTo("sqlite:", "--writers-stopped")...)
		d.move(cutoverTo("file:")...)
		return d
	},
	"imported by LoopX": func(t *testing.T) *installedGoal {
		d := installedMarkdownGoal(t, newest)
		d.ownImport()
		return d
	},
	"promoted by LoopX, and migrated": func(t *testing.T) *installedGoal {
		d := newInstalledGoal(t, "1.2.0")
		d.startShadow()
		d.promoteShadow()
		d.move(cutoverTo("sqlite:")...)
		return d
	},
}

func TestGoalThatLoopX2CreatedReturnsToAnOldRelease(t *testing.T) {
	t.Parallel()
	d := newInstalledGoal(t, newest)
	d.install("1.2.0")

	for _, command := range []string{"status", "rollback", "abort", "resume"} {
		answer := d.migrate(command)
		assert.Contains(t, answer.Text, "cutover --to markdown", command)
		assert.NotContains(t, answer.Str("next", "shell"), "cutover", "a script must not be led to the export")
	}
	d.returnToInstalledRelease()
}

func TestGoalOfAnyOriginReturnsToAnOldRelease_Slow(t *testing.T) {
	t.Parallel()
	for origin, create := range originsOfGoals {
		for _, release := range []string{"1.2.0", "1.4.2"} {
			for state, hasWork := range map[string]bool{"as it was": false, "after work with LoopX 2": true} {
				if !available(release) || origin == "created by LoopX 1.4" && !available("1.4.2") {
					continue
				}
				t.Run(origin+"/"+release+"/"+state, func(t *testing.T) {
					t.Parallel()
					d := create(t)
					if hasWork {
						d.install(newest)
						d.works(d.storeOfListing())
					}
					d.install(release)
					d.returnToInstalledRelease()
				})
			}
		}
	}
}

func TestRollbackPromisesNoReleaseThatLacksAFieldOfTheGoal_Slow(t *testing.T) {
	t.Parallel()
	d := originsOfGoals["promoted by LoopX, and migrated"](t)
	d.install(newest)
	d.works("sqlite_v0")

	d.migrate("rollback").Want(t, 0, "in either format").WantAbsent(t, "install that first")
	d.install("1.2.0")
	d.migrate("rollback").Want(t, 3, "does not know the Todo field", "cutover --to markdown")
}

func (d *installedGoal) storeOfListing() string {
	return d.ask("todo", "list").OK(d.t).Str("authority_read", "source_authority")
}

// returnToInstalledRelease takes the move that status offers if agents cannot work, and then has them work.
func (d *installedGoal) returnToInstalledRelease() {
	t := d.t
	t.Helper()
	status := d.migrate("status")
	if status.Str("facts", "health", "agents_can_work") != "yes" {
		ways, _ := status.At("ways").([]any)
		i := slices.IndexFunc(ways, func(way any) bool { return way.(map[string]any)["loses"] != nil })
		require.NotEqual(t, -1, i, "status offers no way back: %s", status.Text)
		preview := d.run(clitest.Result{Fields: map[string]any{"next": ways[i]}}.Next(t)...)
		if preview.Exit != 0 {
			require.NotContains(t, preview.Str("next", "shell"), "loopx_too_old")
			preview = d.run(preview.NextAccepted(t)...).OK(t)
		}
		d.run(preview.Next(t)...).OK(t)
	}
	d.works(d.storeOfListing())
}
