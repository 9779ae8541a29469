package cutover_test

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/failure/hold"
	"github.com/loopx-project/loopx-migrate/internal/goal/request"
	"github.com/loopx-project/loopx-migrate/internal/goal/storeops"
	"github.com/loopx-project/loopx-migrate/internal/store/pgstore"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
	"github.com/loopx-project/loopx-migrate/internal/test/pgtest"
	"github.com/loopx-project/loopx-migrate/internal/test/rig"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// behindRig is a Goal in PostgreSQL whose state file shows two commits that a dump lacks.
type behindRig struct {
	*rig.MarkdownRig
	original, dump *pgtest.Database
	// forgetCommits takes those commits out of seen.json, and hideCommits out of the state file.
	forgetCommits, hideCommits func()
}

func newBehindRig(t *testing.T) behindRig {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := behindRig{MarkdownRig: rig.NewMigratedMarkdown(t), original: pgtest.New(t)}
	r.RunProject()
	r.InstallSchema(r.original)
	r.CutoverToServer()
	r.Disconnect()
	dump, drop := r.original.Copy(t)
	t.Cleanup(drop)
	r.dump = dump
	r.forgetCommits = r.BackUpFile(r.MigrationFile("seen.json"))
	r.hideCommits = r.BackUpFile(r.StatePath())
	r.ChangeTodos(authority.KindPostgreSQL, "lost", 2)
	r.RunProject()
	r.RunStatus()
	return r
}

// useDump makes the dump the Goal's database at a new address, as a promoted standby would be.
func (r behindRig) useDump() {
	r.LoseOriginal(r.original)
	r.Flow.Server = r.dump.DSN(pgtest.Admin)
	r.dump.Exec(r.T, "UPDATE loopx_control_plane.loopx_migrate_home SET place = loopx_control_plane.loopx_migrate_place()")
}

func (r behindRig) rotateIdentity() {
	server := pgstore.Server{DSN: r.Flow.Server}
	err := pgstore.RotateIdentity(r.Context(), server, r.ReadManifest().Target.Identity, pgstore.NewIdentity())
	require.NoError(r.T, err)
}

func (r behindRig) adoptWith(holds ...string) {
	r.Helper()
	accepted, err := r.TryRunAcceptingHolds(request.Request{Command: request.CommandAdopt})
	require.NoError(r.T, err)
	require.Equal(r.T, holds, accepted)
}

func TestAdoptAtANewAddressHasTheStateFilesLossAccepted(t *testing.T) {
	r := newBehindRig(t)
	r.forgetCommits()
	r.Flow.Server = r.dump.DSN(pgtest.Admin)
	r.RequireRefusal(request.Request{Command: request.CommandAdopt}, failure.KindRefused, "goal_is_here")
	r.useDump()
	assert.Regexp(t, "(?s)restore.*adopt", rig.FormatNextSteps(r.RunStatus().Next))

	r.adoptWith(hold.CommitsMissing)

	assert.NoError(t, r.ReadHealth().Err(), "the accepted loss is reported again")
}

func TestAdoptOfANewIdentityHasTheStateFilesLossAccepted(t *testing.T) {
	r := newBehindRig(t)
	r.forgetCommits()
	showCommits := r.BackUpFile(r.StatePath())
	r.useDump()
	r.rotateIdentity()
	assert.Regexp(t, "(?s)restore.*adopt", rig.FormatNextSteps(r.RunStatus().Next))

	r.adoptWith(hold.IdentityRotated, hold.CommitsMissing)

	assert.NoError(t, r.ReadHealth().Err(), "the accepted loss is reported again")
	showCommits()
	for _, warning := range r.ReadHealth().Warnings {
		assert.NotContains(t, []string{hold.CommitsMissing, "state_file_shows_store"}, warning.Reason)
	}
}

func TestStateFileOfAFormerIdentityShowsALoss(t *testing.T) {
	r := newBehindRig(t)
	showCommits := r.BackUpFile(r.StatePath())
	r.forgetCommits()
	r.hideCommits()
	r.useDump()
	r.rotateIdentity()
	r.adoptWith(hold.IdentityRotated)
	require.NoError(t, r.ReadHealth().Err())

	showCommits()

	rig.AssertErrorReason(t, r.ReadHealth().Err(), hold.CommitsMissing)
	r.RequireRefusal(rig.RollbackRequest(), failure.KindRefused, storeops.WorkOutside)
}

func TestRollbackAcceptsASeenLossOnlyIfTheStateFileShowsIt(t *testing.T) {
	r := newBehindRig(t)
	r.useDump()
	accepting := rig.RollbackRequest()
	accepting.Accept = []manifest.Accepted{rig.KnownHold(storeops.WorkOutside, "state_file")}
	r.RequireRefusal(rig.RollbackRequest(), failure.KindUnproved, hold.CommitsMissing)
	showCommits := r.BackUpFile(r.StatePath())
	r.hideCommits()
	_, err := r.TryRun(accepting)
	require.Error(t, err)
	showCommits()

	r.Run(accepting)

	r.RequireAuthority(authority.KindSQLite)
}

func TestDetachedCopyForgetsTheSeenCommitAndKeepsTheEpochs(t *testing.T) {
	r := newBehindRig(t)
	original, err := r.Flow.Folder.Seen()
	require.NoError(t, err)
	require.NotEmpty(t, original.Epochs)
	copied := r.CopyRoot()
	copied.Flow.Place, err = authority.NewPlace(copied.Flow.Place.Root(), r.Flow.Place.GoalID())
	require.NoError(t, err)
	copied.Flow.Folder = manifest.Open(copied.Flow.Place)

	_, err = copied.TryRunAcceptingHolds(request.Request{Command: request.CommandAdopt, Detach: true})

	require.NoError(t, err)
	seen, err := copied.Flow.Folder.Seen()
	require.NoError(t, err)
	assert.Equal(t, manifest.Seen{Identity: original.Identity, Epochs: original.Epochs}, seen)
}
