package cutover_test

import (
	"fmt"
	"io/fs"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/goal/request"
	"github.com/loopx-project/loopx-migrate/internal/goal/storeops"
	"github.com/loopx-project/loopx-migrate/internal/store/driver"
	"github.com/loopx-project/loopx-migrate/internal/store/progress"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture/damagetest"
	"github.com/loopx-project/loopx-migrate/internal/test/rig"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// damageCase is a migration between local stores, and the kind of damage that one of them suffers.
type damageCase struct {
	name     string
	from, to authority.Kind
	damage   rig.DamageFunc
}

var damageCases = []damageCase{
	{name: "byte, from a journal", from: authority.KindFile, to: authority.KindSQLite, damage: damagetest.Byte},
	{name: "byte, from SQLite", from: authority.KindSQLite, to: authority.KindFile, damage: damagetest.Byte},
	{name: "whole row, from a journal", from: authority.KindFile, to: authority.KindSQLite, damage: damagetest.Rewrite},
	{name: "whole row, from SQLite", from: authority.KindSQLite, to: authority.KindFile, damage: damagetest.Rewrite},
}

// runDamageCases runs each case on a Goal of seven commits in the case's source.
func runDamageCases(t *testing.T, cases []damageCase, test func(*rig.Rig, damageCase)) {
	for _, c := range cases {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			r := newTinyRigStoredIn(t, c.from)
			r.AppendCommits(c.from, "before", 3)
			test(r, c)
		})
	}
}

// newTinyRigStoredIn is a Goal of four commits in a journal or in SQLite.
func newTinyRigStoredIn(t *testing.T, kind authority.Kind) *rig.Rig {
	t.Helper()
	r := rig.NewTiny(t)
	if kind != authority.KindFile {
		r.Run(rig.CutoverTo(kind))
	}
	return r
}

// repairAsStatusAdvises runs up to three commands that status prints, until the Goal is live and has no damaged
// copy. Each must succeed. It returns the commands, each with the holds that it had to accept.
func repairAsStatusAdvises(r *rig.Rig) string {
	r.Helper()
	var ran []string
	for {
		status := r.RunStatus()
		hasDamagedCopy := status.State == "planned" && status.Position.B.Damaged
		if status.Position.Live() && !hasDamagedCopy {
			return strings.Join(ran, "; ")
		}
		require.Less(r.T, len(ran), 3, "%q did not repair the Goal: %s", ran, status.Position.Describe())

		request := r.RequireUnattendedStep(status)
		holds, err := r.TryRunAcceptingHolds(request)
		words := append([]string{request.Command}, holds...)
		ran = append(ran, strings.Join(words, " "))
		require.NoError(r.T, err, "the last of %q, printed for %s, failed", ran, status.Position.Row().ID)
	}
}

// requireRepairedBy fails unless status prints these commands, and they lead to a writable store of that kind
// with exactly these commits.
func requireRepairedBy(r *rig.Rig, commands string, kind authority.Kind, commits []string) {
	r.Helper()
	if found := r.RunStatus().Position; found.A.Damaged {
		assert.False(r.T, found.Complete(), "status calls a damaged store intact")
	}

	ran := repairAsStatusAdvises(r)

	assert.Equal(r.T, commands, ran, "status printed the wrong commands")
	r.RequireAuthority(kind)
	assert.Equal(r.T, commits, r.ListCommits(kind), "the repaired store has other commits")
	r.AppendCommits(kind, fmt.Sprint("recovered", len(commits)), 1)
}

// damageAfterPublication runs a move whose new store takes two commits and is then damaged, just before the final
// verification. It returns the commits as they were before the damage.
func damageAfterPublication(r *rig.Rig, move request.Request, kind authority.Kind, damage func()) (commits []string) {
	r.Helper()
	r.AfterPublication(kind, func() {
		r.AppendCommits(kind, "published", 2)
		commits = r.ListCommits(kind)
		damage()
	})

	_, err := r.TryRun(move)

	require.Equal(r.T, failure.KindUnproved, failure.AsRefusal(err).Kind, "%s missed the damage: %v", move.Command, err)
	// Undoing the move would lose the two commits.
	r.RequireRefusal(request.Request{Command: request.CommandResume}, failure.KindUnproved, "incident")
	r.RequireSelectorState(fence.SelectorFrozen)
	return commits
}

func TestCommitsSincePublicationSurviveADamagedTarget(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	runDamageCases(t, damageCases[:1], testDamagedTarget)
}

func TestCommitsSincePublicationSurviveADamagedTarget_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	runDamageCases(t, damageCases[1:], testDamagedTarget)
}

func testDamagedTarget(r *rig.Rig, c damageCase) {
	target := r.StoreRef(c.to)
	commits := damageAfterPublication(r, rig.CutoverTo(c.to), c.to,
		func() { r.DamageRow(c.damage, target, rig.DamagedRow) })
	r.RequireRefusal(request.Request{Command: request.CommandAbort}, failure.KindUnproved, "incident")
	damaged := r.ReadText(target.Path)

	requireRepairedBy(r, "adopt store_damaged", c.to, commits)

	paths, err := filepath.Glob(filepath.Join(r.Flow.Folder.Quarantine("adopt-*"), filepath.Base(target.Path)))
	require.NoError(r.T, err)
	require.Len(r.T, paths, 1, "the damaged store was not quarantined once")
	quarantined := r.ReadText(paths[0])
	if c.to == authority.KindFile {
		assert.Equal(r.T, damaged, quarantined, "the quarantined journal was changed")
	}
}

func TestCommitsSincePublicationSurviveADamagedRollback_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	runDamageCases(t, damageCases, func(r *rig.Rig, c damageCase) {
		r.Run(rig.CutoverTo(c.to))
		r.AppendCommits(c.to, "moved", 1)

		commits := damageAfterPublication(r, rig.RollbackRequest(), c.from, func() {
			r.DamageRow(c.damage, r.StoreRef(c.from), rig.DamagedRow)
		})

		requireRepairedBy(r, "adopt store_damaged", c.from, commits)
	})
}

// The imported commit can be rebuilt from the Markdown files that were saved at the freeze.
func TestCommitsSincePublicationSurviveADamagedImport(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := rig.NewMarkdown(t)
	request := rig.CutoverTo(authority.KindSQLite)
	request.WritersStopped = true

	commits := damageAfterPublication(r.Rig, request, authority.KindSQLite, func() {
		r.DamageRow(damagetest.Byte, r.StoreRef(authority.KindSQLite), 1)
	})

	requireRepairedBy(r.Rig, "adopt store_damaged", authority.KindSQLite, commits)
}

func TestDamagedFrozenSourceIsRebuiltFromItsCopy(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	runDamageCases(t, damageCases[:1], testDamagedFrozenSource)
}

func TestDamagedFrozenSourceIsRebuiltFromItsCopy_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	runDamageCases(t, damageCases[1:], testDamagedFrozenSource)
}

func testDamagedFrozenSource(r *rig.Rig, c damageCase) {
	commits := r.ListCommits(c.from)
	before, err := r.Flow.Goal().Verify(r.Context(), r.StoreRef(c.from), nil, authority.Bookmark{})
	require.NoError(r.T, err)
	r.RunThroughCompare(c.to)
	r.DamageRow(c.damage, r.StoreRef(c.from), rig.DamagedRow)

	refused, err := r.TryRun(request.Request{Command: request.CommandPromote})

	require.Error(r.T, err, "promote missed the damage")
	assert.Equal(r.T, rig.FormatNextSteps(r.RunStatus().Next), rig.FormatNextSteps(refused.Next),
		"promote and status disagree")

	// An abort cannot finish, and must not block the repair.
	_, _ = r.TryRun(request.Request{Command: request.CommandAbort})
	requireRepairedBy(r, "adopt store_damaged", c.from, commits)

	after, err := r.Flow.Goal().Verify(r.Context(), r.StoreRef(c.from), nil, before.End)
	require.NoError(r.T, err, "the rebuilt store does not continue the old history")
	assert.Equal(r.T, before.Format, after.Format, "the rebuilt store has another format")
	assert.Equal(r.T, before.Identity, after.Identity, "the rebuilt store has another identity")
}

func TestStatusAdvisesAbortForADamagedCopy_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	runDamageCases(t, damageCases, func(r *rig.Rig, c damageCase) {
		// The source is frozen.
		commits := r.ListCommits(c.from)
		r.RunThroughCompare(c.to)
		r.DamageRow(c.damage, r.StagedRef(), rig.DamagedRow)
		requireRepairedBy(r, "abort", c.from, commits)

		// The source is live.
		commits = r.ListCommits(c.from)
		r.Run(request.Request{Command: request.CommandImport, To: request.Target{Kind: c.to}})
		r.DamageRow(c.damage, r.StagedRef(), rig.DamagedRow)
		requireRepairedBy(r, "abort", c.from, commits)
	})
}

// killCutoverOnceInstalled ends a cutover to SQLite when the database is in place, but not yet published.
func killCutoverOnceInstalled(r *rig.Rig) {
	r.Helper()
	r.Flow.Watch = func(progress.Report) {
		if installed, _ := storeops.Exists(r.Flow.Place.Database()); installed {
			panic(rig.KillSignal{})
		}
	}
	r.RunUntilKilled(func() { _, _ = r.TryRun(rig.CutoverTo(authority.KindSQLite)) })
	r.Flow.Watch = nil

	// The marker locks name this process, which keeps running, so nothing would take them over.
	err := filepath.WalkDir(r.Flow.Place.Root(), func(path string, _ fs.DirEntry, err error) error {
		if strings.HasSuffix(path, ".ts-effect.lock") {
			return os.Remove(path)
		}
		return err
	})
	require.NoError(r.T, err)
}

func TestResumedCutoverVerifiesItsCopy(t *testing.T) {
	r := rig.NewTiny(t)
	commits := r.ListCommits(authority.KindFile)
	killCutoverOnceInstalled(r)
	r.DamageRow(damagetest.Byte, r.StoreRef(authority.KindSQLite), 2)

	r.RequireRefusal(request.Request{Command: request.CommandResume}, failure.KindUnproved, "store_not_as_bound")

	assert.Nil(t, r.ReadManifest().Promotion, "the damaged copy was published")
	requireRepairedBy(r, "abort", authority.KindFile, commits)
}

// Each store has the row that is damaged in the other, and only the live one has the newest commits.
func TestTwoDamagedStoresFillEachOthersGaps(t *testing.T) {
	r := rig.NewTiny(t)
	r.Run(rig.RequestToSQLite(request.CommandImport))
	r.AppendCommits(authority.KindFile, "since", 2)
	commits := r.ListCommits(authority.KindFile)

	r.DamageRow(damagetest.Byte, r.StoreRef(authority.KindFile), 2)
	r.DamageRow(damagetest.Byte, r.StagedRef(), 4)

	requireRepairedBy(r, "adopt store_damaged", authority.KindFile, commits)
}

func TestOnlyCommitsThatVerifyNowhereAreLost(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	const lastRow = 6 // committed after the publication, so no other store has it
	for name, c := range map[string]struct{ from, to authority.Kind }{
		"journal":  {from: authority.KindSQLite, to: authority.KindFile},
		"database": {from: authority.KindFile, to: authority.KindSQLite},
	} {
		t.Run(name, func(t *testing.T) {
			r := newTinyRigStoredIn(t, c.from)

			commits := damageAfterPublication(r, rig.CutoverTo(c.to), c.to, func() {
				r.DamageRow(damagetest.Byte, r.StoreRef(c.to), lastRow)
			})

			requireRepairedBy(r, "adopt store_damaged commits_lost", c.to, commits[:lastRow-1])
		})
	}
}

// LoopX reads a database's head and not its old rows, so the commits after a damaged one are not given up.
func TestDamagedDatabaseWithoutAnotherCopyIsKept(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := newTinyRigStoredIn(t, authority.KindSQLite)
	r.AppendCommits(authority.KindSQLite, "later", 3)
	r.Run(rig.FreezeToFile())
	r.DamageRow(damagetest.Byte, r.StoreRef(authority.KindSQLite), rig.DamagedRow)
	assert.Contains(t, r.RunStatus().Next[0].Need, "backup", "the first advice is not to restore a backup")

	ran := repairAsStatusAdvises(r)

	assert.Equal(t, "adopt store_damaged", ran, "status printed the wrong commands")
	assert.Equal(t, authority.Cursor(7), r.ReadHead(authority.KindSQLite).Cursor, "the head moved")
	assert.NoError(t, r.TryCommit(authority.KindSQLite), "the database takes no writes")
}

// Status does not usually read a live Goal in full.
func TestStatusChecksForDamageOnceACommandHasFoundSome(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := newTinyRigStoredIn(t, authority.KindSQLite)
	r.AppendCommits(authority.KindSQLite, "later", 2)
	commits := r.ListCommits(authority.KindSQLite)
	rollback := r.PreviewRequest(rig.RollbackRequest(), "back")
	restoreDatabase := r.BackUpFile(r.Flow.Place.Database())

	r.DamageRow(damagetest.Byte, r.StoreRef(authority.KindSQLite), 2)
	r.RequireOutcome(rollback, failure.KindRefused, "provider_protocol_violation")
	require.Equal(t, "store_damaged", r.RunStatus().Position.Row().ID, "status missed the damage")

	restoreDatabase()
	require.Equal(t, "migrated", r.RunStatus().Position.Row().ID, "status missed the restore")

	r.DamageRow(damagetest.Byte, r.StoreRef(authority.KindSQLite), 2)
	requireRepairedBy(r, "adopt store_damaged", authority.KindSQLite, commits)
	r.Run(rig.RollbackRequest())
}

// flipRandomBit may hit any non-zero byte of a file, including one that frames the rows.
func flipRandomBit(t *testing.T, path string, seed uint64) {
	t.Helper()
	random := rand.New(rand.NewPCG(seed, 0))
	damagetest.Edit(t, path, func(file []byte) []byte {
		at := random.IntN(len(file))
		for file[at] == 0 { // most of a small database is free space
			at = random.IntN(len(file))
		}
		t.Logf("byte %d of %d, in %q", at, len(file), file[max(0, at-20):min(len(file), at+20)])
		file[at] ^= 1 << random.IntN(8)
		return file
	})
}

func TestFlippedBitInAFrozenSourceLosesNoCommit_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	for seed := range fixture.Scale(uint64(12), 600) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			t.Parallel()
			from, to := authority.KindFile, authority.KindSQLite
			if seed%2 == 1 {
				from, to = to, from
			}
			r := newTinyRigStoredIn(t, from)
			r.AppendCommits(from, "before", 2)
			commits := r.ListCommits(from)
			r.RunThroughCompare(to)
			flipRandomBit(t, r.StoreRef(from).Path, seed)

			repairAsStatusAdvises(r)

			live := r.RunStatus().Verdict.Kind
			assert.Equal(t, commits, r.ListCommits(live), "the %s store has other commits", live)
		})
	}
}

func TestDamageDuringAPostgreSQLMigrationLosesNoCommit_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	setUp := func(t *testing.T) *rig.Rig {
		r := rig.NewTiny(t)
		r.AddServer()
		r.AppendCommits(authority.KindFile, "before", 3)
		return r
	}

	t.Run("published target", func(t *testing.T) {
		t.Parallel()
		r := setUp(t)
		request := rig.RequestToServer(r, request.CommandCutover)

		commits := damageAfterPublication(r, request, authority.KindPostgreSQL, func() { r.DamageServerRow(rig.DamagedRow) })

		requireRepairedBy(r, "adopt store_damaged", authority.KindFile, commits)
		binding := manifest.Binding{Kind: authority.KindPostgreSQL, Tenant: rig.Tenant}
		server, err := r.Flow.Stores.Glance(t.Context(), r.Flow.Goal().Live(binding, driver.AccessReadOnly))
		require.NoError(t, err)
		assert.False(t, server.Open, "the damaged server takes writes")
	})

	t.Run("copy", func(t *testing.T) {
		t.Parallel()
		r := setUp(t)
		commits := r.ListCommits(authority.KindFile)
		r.RunThroughCompareOnServer()

		r.DamageServerRow(rig.DamagedRow)

		requireRepairedBy(r, "abort", authority.KindFile, commits)
	})

	t.Run("frozen journal", func(t *testing.T) {
		t.Parallel()
		r := setUp(t)
		commits := r.ListCommits(authority.KindFile)
		r.RunThroughCompareOnServer()

		r.DamageRow(damagetest.Byte, r.StoreRef(authority.KindFile), rig.DamagedRow)

		requireRepairedBy(r, "adopt store_damaged", authority.KindFile, commits)
	})

	t.Run("frozen server", func(t *testing.T) {
		t.Parallel()
		r := setUp(t)
		r.MigrateToServer()
		r.AppendCommits(authority.KindPostgreSQL, "moved", 2)
		commits := r.ListCommits(authority.KindPostgreSQL)
		r.RunThroughCompare(authority.KindSQLite)

		r.DamageServerRow(8)

		requireRepairedBy(r, "adopt store_damaged", authority.KindSQLite, commits)
	})
}

// The kill comes between moving the damaged database away and renaming the rebuilt one.
func TestRebuiltDatabaseIsFoundAfterAKill(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := rig.NewTiny(t)
	r.MigrateToSQLite()
	r.AppendCommits(authority.KindSQLite, "late", 2)
	commits := r.ListCommits(authority.KindSQLite)
	database := r.Flow.Place.Database()
	verified := filepath.Join(r.Flow.Folder.Quarantine("adopt-1"), "verified")
	require.NoError(t, os.MkdirAll(verified, 0o700))
	require.NoError(t, os.Rename(database, filepath.Join(verified, filepath.Base(database))))
	require.NoError(t, r.Flow.Folder.BeginAdoption())

	repairAsStatusAdvises(r)

	assert.Equal(t, commits, r.ListCommits(authority.KindSQLite), "the database has other commits")
}
