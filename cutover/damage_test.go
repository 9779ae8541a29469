package cutover_test

import (
	"bytes"
	"fmt"
	"io/fs"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/cutover"
	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/hold"
	"github.com/loopx-project/loopx-migrate/internal/fixture"
	"github.com/loopx-project/loopx-migrate/internal/fixture/damagetest"
	"github.com/loopx-project/loopx-migrate/manifest"
	"github.com/loopx-project/loopx-migrate/side"
)

var spoilers = map[string]damageFunc{"a byte": damagetest.Byte, "a rewritten row": damagetest.Rewrite}

// followsStatus runs the first printed command that needs nothing of a person, until the Goal is live. Each must
// succeed. It returns the commands, each with the holds that it had to accept.
func (r *rig) followsStatus() string {
	r.Helper()
	var ran []string
	for s := r.runStatus(); !s.Position.Live() || s.State == "planned" && s.Position.B.Damaged; s = r.runStatus() {
		i := slices.IndexFunc(s.Next, func(w cutover.Way) bool { return w.Need == "" })
		if i < 0 || len(ran) == 3 {
			r.Fatalf("after %v: %s; status prints %s", ran, s.Position.Means(), formatNextSteps(s.Next))
		}
		holds, err := r.tryRunAcceptingHolds(s.Next[i].Do)
		if ran = append(ran, strings.Join(append([]string{s.Next[i].Do.Command}, holds...), " ")); err != nil {
			r.Fatalf("%v, printed for %s: %v", ran, s.Position.Row().ID, err)
		}
	}
	return strings.Join(ran, "; ")
}

// recovers fails unless the printed commands are these, and lead to a store of that kind with exactly these commits.
func (r *rig) recovers(commands string, kind authority.Kind, commits []string) {
	r.Helper()
	if s := r.runStatus(); s.Position.Complete() && s.Position.A.Damaged {
		r.Error("status calls a damaged store intact")
	}
	if got := r.followsStatus(); got != commands {
		r.Errorf("the printed commands were %q, want %q", got, commands)
	}
	r.requireAuthority(kind)
	if got := r.listCommits(kind); !slices.Equal(got, commits) {
		r.Errorf("%s has\n%s\nwant\n%s", kind, strings.Join(got, "\n"), strings.Join(commits, "\n"))
	}
	r.appendCommits(kind, fmt.Sprint("recovered", len(commits)), 1)
}

// eachDamage runs a test on a Goal in each local kind of store, for each kind of damage.
func eachDamage(t *testing.T, test func(r *rig, from, to authority.Kind, how damageFunc)) {
	for name, how := range spoilers {
		for from, to := range map[authority.Kind]authority.Kind{authority.KindFile: authority.KindSQLite, authority.KindSQLite: authority.KindFile} {
			t.Run(fmt.Sprintf("%s, from %s", name, from), func(t *testing.T) {
				t.Parallel()
				r := newTinyRig(t)
				if from == authority.KindSQLite {
					r.run(cutoverTo(from))
				}
				r.appendCommits(from, "before", 3)
				test(r, from, to, how)
			})
		}
	}
}

// The damage comes between the comparison and the reading after the publication, and so do two commits.
func (r *rig) publishesDamaged(request cutover.Request, kind authority.Kind, spoil func()) (commits []string) {
	r.Helper()
	r.afterPublication(kind, func() {
		r.appendCommits(kind, "published", 2)
		commits = r.listCommits(kind)
		spoil()
	})
	if _, err := r.tryRun(request); hold.AsRefusal(err).Kind != hold.KindUnproved {
		r.Fatalf("%s: %v", request.Command, err)
	}
	r.requireRefusal(cutover.Request{Command: cutover.CommandResume}, hold.KindUnproved, "incident") // undoing the move would lose the two
	r.requireSelectorState(fence.SelectorFrozen)
	return commits
}

func TestCommitsSincePublicationSurviveADamagedTarget(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	eachDamage(t, func(r *rig, _, to authority.Kind, how damageFunc) {
		commits := r.publishesDamaged(cutoverTo(to), to, func() { r.damageRow(how, r.storeRef(to), damagedRow) })
		r.requireRefusal(cutover.Request{Command: cutover.CommandAbort}, hold.KindUnproved, "incident")
		damaged, err := os.ReadFile(r.storeRef(to).Path)
		require.NoError(r.T, err)
		r.recovers("adopt store_damaged", to, commits)
		kept, _ := filepath.Glob(filepath.Join(r.flow.Folder.Quarantine("adopt-*"), filepath.Base(r.storeRef(to).Path)))
		if len(kept) != 1 {
			r.Fatalf("the quarantine has %v", kept)
		}
		if text, err := os.ReadFile(kept[0]); err != nil || to == authority.KindFile && !bytes.Equal(text, damaged) {
			r.Errorf("the damaged store was not kept: %v", err)
		}
	})
}

func TestCommitsSincePublicationSurviveADamagedRollback_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	eachDamage(t, func(r *rig, from, to authority.Kind, how damageFunc) {
		r.run(cutoverTo(to))
		r.appendCommits(to, "moved", 1)
		commits := r.publishesDamaged(rollbackRequest(), from, func() { r.damageRow(how, r.storeRef(from), damagedRow) })
		r.recovers("adopt store_damaged", from, commits)
	})
}

func TestDamagedFrozenSourceIsRebuiltFromItsCopy(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	eachDamage(t, func(r *rig, from, to authority.Kind, how damageFunc) {
		commits := r.listCommits(from)
		before, err := r.flow.Goal().Prove(r.Context(), r.storeRef(from), nil, authority.Bookmark{})
		require.NoError(r.T, err)
		r.runThroughCompare(to)
		r.damageRow(how, r.storeRef(from), damagedRow)
		if result, err := r.tryRun(cutover.Request{Command: cutover.CommandPromote}); err == nil || formatNextSteps(result.Next) != formatNextSteps(r.runStatus().Next) {
			r.Errorf("promote: %v, and prints %s", err, formatNextSteps(result.Next))
		}
		_, _ = r.tryRun(cutover.Request{Command: cutover.CommandAbort}) // it cannot finish, and must not block the recovery
		r.recovers("adopt store_damaged", from, commits)
		after, err := r.flow.Goal().Prove(r.Context(), r.storeRef(from), nil, before.End)
		if err != nil || after.Format != before.Format || after.Identity != before.Identity {
			r.Errorf("the rebuilt store is %s in format %s, and was %s in format %s: %v", after.Identity, after.Format, before.Identity, before.Format, err)
		}
	})
}

func TestDamagedCopyIsGivenUp_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	eachDamage(t, func(r *rig, from, to authority.Kind, how damageFunc) {
		commits := r.listCommits(from)
		r.runThroughCompare(to)
		r.damageRow(how, r.stagedRef(), damagedRow)
		r.recovers("abort", from, commits)
		commits = r.listCommits(from)
		r.run(cutover.Request{Command: cutover.CommandImport, To: cutover.Target{Kind: to}})
		r.damageRow(how, r.stagedRef(), damagedRow)
		r.recovers("abort", from, commits)
	})
}

func TestResumedCutoverVerifiesItsCopy(t *testing.T) {
	r := newTinyRig(t)
	commits := r.listCommits(authority.KindFile)
	r.flow.Watch = func(side.Progress) {
		if there, _ := side.Exists(r.flow.Place.Database()); there {
			panic(killSignal{})
		}
	}
	r.runUntilKilled(func() { _, _ = r.tryRun(cutoverTo(authority.KindSQLite)) })
	r.flow.Watch = nil
	require.NoError(t, filepath.WalkDir(r.flow.Place.Root(), func(path string, _ fs.DirEntry, err error) error {
		if strings.HasSuffix(path, ".ts-effect.lock") { // its holder is this process, which lives on
			return os.Remove(path)
		}
		return err
	}))
	r.damageRow(damagetest.Byte, r.storeRef(authority.KindSQLite), 2)
	r.requireRefusal(cutover.Request{Command: cutover.CommandResume}, hold.KindUnproved, "store_not_as_bound")
	if r.readManifest().Promotion != nil {
		t.Error("the damaged copy was published")
	}
	r.recovers("abort", authority.KindFile, commits)
}

// Each store has the row that is damaged in the other, and only the live one has the newest commits.
func TestTwoDamagedStoresFillEachOthersGaps(t *testing.T) {
	r := newTinyRig(t)
	r.run(cutover.Request{Command: cutover.CommandImport, To: cutover.Target{Kind: authority.KindSQLite}})
	r.appendCommits(authority.KindFile, "since", 2)
	commits := r.listCommits(authority.KindFile)
	r.damageRow(damagetest.Byte, r.storeRef(authority.KindFile), 2)
	r.damageRow(damagetest.Byte, r.stagedRef(), 4)
	r.recovers("adopt store_damaged", authority.KindFile, commits)
}

// The damaged row came after the publication, so no other store has it.
func TestOnlyCommitsThatVerifyNowhereAreLost(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	for name, c := range map[string]struct {
		from, to authority.Kind
		row      int
		commands string
		kept     int
	}{
		"the last of a journal":  {authority.KindSQLite, authority.KindFile, 6, "adopt store_damaged commits_lost", 5},
		"the last of a database": {authority.KindFile, authority.KindSQLite, 6, "adopt store_damaged commits_lost", 5},
	} {
		t.Run(name, func(t *testing.T) {
			r := newTinyRig(t)
			if c.from == authority.KindSQLite {
				r.run(cutoverTo(c.from))
			}
			commits := r.publishesDamaged(cutoverTo(c.to), c.to, func() { r.damageRow(damagetest.Byte, r.storeRef(c.to), c.row) })
			r.recovers(c.commands, c.to, commits[:c.kept])
		})
	}
}

// LoopX reads a database's head and not its old rows, so the commits after a damaged one are not given up.
func TestDatabaseWithoutAnotherCopyIsKeptAsItIs(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := newTinyRig(t)
	r.run(cutoverTo(authority.KindSQLite))
	r.appendCommits(authority.KindSQLite, "later", 3)
	r.run(cutover.Request{Command: cutover.CommandFreeze, To: cutover.Target{Kind: authority.KindFile}})
	r.damageRow(damagetest.Byte, r.storeRef(authority.KindSQLite), damagedRow)
	if need := r.runStatus().Next[0].Need; !strings.Contains(need, "backup") {
		t.Errorf("the first advice needs %q", need)
	}
	if got := r.followsStatus(); got != "adopt store_damaged" {
		t.Errorf("the printed commands were %q", got)
	}
	if head := r.readHead(authority.KindSQLite); head.Cursor != 7 {
		t.Errorf("the head is at cursor %s", head.Cursor)
	}
	require.NoError(t, r.tryCommit(authority.KindSQLite))
}

// Status does not read a live Goal in full unasked, but does after a command has met damage, until it is gone.
func TestStatusRemembersDamage(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := newTinyRig(t)
	r.run(cutoverTo(authority.KindSQLite))
	r.appendCommits(authority.KindSQLite, "later", 2)
	commits, back := r.listCommits(authority.KindSQLite), r.previewRequest(rollbackRequest(), "back")
	restore := r.backUpFile(r.flow.Place.Database())
	r.damageRow(damagetest.Byte, r.storeRef(authority.KindSQLite), 2)
	r.requireOutcome(back, hold.KindRefused, "provider_protocol_violation")
	if row := r.runStatus().Position.Row().ID; row != "store_damaged" {
		t.Fatalf("status says %s", row)
	}
	restore()
	if row := r.runStatus().Position.Row().ID; row != "migrated" {
		t.Fatalf("after the restore status says %s", row)
	}
	r.damageRow(damagetest.Byte, r.storeRef(authority.KindSQLite), 2)
	r.recovers("adopt store_damaged", authority.KindSQLite, commits)
	r.run(rollbackRequest())
}

// Any byte of a file may be hit, also one that frames the rows.
func TestAnyDamagedByteOfAFrozenSource_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	for seed := range fixture.Scale(uint64(12), 600) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			t.Parallel()
			rng, r := rand.New(rand.NewPCG(seed, 0)), newTinyRig(t)
			from, to := authority.KindFile, authority.KindSQLite
			if seed%2 == 1 {
				r.run(cutoverTo(to))
				from, to = to, from
			}
			r.appendCommits(from, "before", 2)
			commits := r.listCommits(from)
			r.runThroughCompare(to)
			damagetest.Edit(t, r.storeRef(from).Path, func(file []byte) []byte {
				at := rng.IntN(len(file))
				for file[at] == 0 { // most of a small database is free space
					at = rng.IntN(len(file))
				}
				t.Logf("byte %d of %d, in %q", at, len(file), file[max(0, at-20):min(len(file), at+20)])
				file[at] ^= 1 << rng.IntN(8)
				return file
			})
			r.followsStatus()
			if live := r.runStatus().Verdict.Kind; !slices.Equal(r.listCommits(live), commits) {
				t.Errorf("%s has other commits", live)
			}
		})
	}
}

func TestDamageInPostgreSQL_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	const pg = authority.KindPostgreSQL
	served := func(t *testing.T) *rig {
		t.Parallel()
		r := newTinyRig(t)
		r.addServer()
		r.appendCommits(authority.KindFile, "before", 3)
		return r
	}
	t.Run("the published target", func(t *testing.T) {
		r := served(t)
		request := requestToServer(r, cutover.CommandCutover)
		request.MaxStall = cutoverTo(pg).MaxStall
		commits := r.publishesDamaged(request, pg, func() { r.damageServerRow(damagedRow) })
		r.recovers("adopt store_damaged", authority.KindFile, commits)
		if now, err := r.flow.Stores.Glance(t.Context(), r.flow.Goal().Live(manifest.Binding{Kind: pg, Tenant: tenant}, side.AccessUntouched)); err != nil || now.Open {
			t.Errorf("the damaged server takes writes: %v", err)
		}
	})
	t.Run("the copy", func(t *testing.T) {
		r := served(t)
		commits := r.listCommits(authority.KindFile)
		r.runThroughCompareOnServer()
		r.damageServerRow(damagedRow)
		r.recovers("abort", authority.KindFile, commits)
	})
	t.Run("the frozen journal", func(t *testing.T) {
		r := served(t)
		commits := r.listCommits(authority.KindFile)
		r.runThroughCompareOnServer()
		r.damageRow(damagetest.Byte, r.storeRef(authority.KindFile), damagedRow)
		r.recovers("adopt store_damaged", authority.KindFile, commits)
	})
	t.Run("the frozen server", func(t *testing.T) {
		r := served(t)
		r.migrateToServer()
		r.appendCommits(pg, "moved", 2)
		commits := r.listCommits(pg)
		r.runThroughCompare(authority.KindSQLite)
		r.damageServerRow(8)
		r.recovers("adopt store_damaged", authority.KindSQLite, commits)
	})
}

// The files that were kept at the freeze have the imported commit.
func TestCommitsSincePublicationSurviveADamagedImport(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := newMarkdownRig(t)
	request := freezeMarkdown()
	request.Command, request.MaxStall = cutover.CommandCutover, cutoverTo(authority.KindSQLite).MaxStall
	commits := r.publishesDamaged(request, authority.KindSQLite, func() { r.damageRow(damagetest.Byte, r.storeRef(authority.KindSQLite), 1) })
	r.recovers("adopt store_damaged", authority.KindSQLite, commits)
}

// A kill has come between moving the damaged database away and renaming the rebuilt one.
func TestRebuiltDatabaseIsFoundAfterAKill(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := newTinyRig(t)
	r.migrateToSQLite()
	r.appendCommits(authority.KindSQLite, "late", 2)
	commits, database := r.listCommits(authority.KindSQLite), r.flow.Place.Database()
	verified := filepath.Join(r.flow.Folder.Quarantine("adopt-1"), "verified")
	require.NoError(t, os.MkdirAll(verified, 0o700))
	require.NoError(t, os.Rename(database, filepath.Join(verified, filepath.Base(database))))
	require.NoError(t, r.flow.Folder.BeginAdoption())
	r.followsStatus()
	if got := r.listCommits(authority.KindSQLite); !slices.Equal(got, commits) {
		t.Errorf("commits %q, want %q", got, commits)
	}
}
