//go:build faultinject

package cutover_test

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/failure/hold"
	"github.com/loopx-project/loopx-migrate/internal/goal/request"
	"github.com/loopx-project/loopx-migrate/internal/status/states"
	"github.com/loopx-project/loopx-migrate/internal/store/driver"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
)

// Each schedule backs up a runtime root, a store or the server after one durable effect, stops everything
// after a later one, and restores the backup. Agents on two hosts may write before anybody notices. Then an
// operator follows docs/recovery.md and the printed commands. A schedule's name is its seed.
//
// The test is not parallel, because faultio.Interpose applies to the whole process.
func TestRestoreSchedules(t *testing.T) {
	tests := []struct {
		name      string
		script    string // see runScript
		markdown  bool   // the Goal starts in Markdown instead of a journal
		local     bool   // the Goal never uses the server, and only its store is restored
		longSeeds int
	}{
		{
			name:      "journal",
			script:    "import:postgresql write freeze import compare promote write rollback write",
			longSeeds: 700,
		},
		{
			name: "sqlite",
			script: "cutover:sqlite write cutover:postgresql write freeze:sqlite abort write " +
				"cutover:sqlite write rollback write",
			longSeeds: 700,
		},
		{
			name:      "legacy",
			script:    "cutover:postgresql write rollback",
			markdown:  true,
			longSeeds: 300,
		},
		{
			name:      "local",
			script:    "cutover:sqlite write write rollback write cutover:sqlite write",
			local:     true,
			longSeeds: 300,
		},
	}
	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			r := newTimelineRig(t, test.markdown)
			r.recordSnapshots(func() { r.runScript(test.script) })
			t.Logf("%d snapshots", len(r.snapshots))

			if test.local {
				t.Run("oldest journal", func(t *testing.T) {
					r := r.in(t)
					for _, current := range r.snapshots {
						r.runOldestJournalSchedule(current)
					}
				})
			}
			for seed := range fixture.Scale(8, test.longSeeds) {
				t.Run(fmt.Sprint(seed), func(t *testing.T) {
					r.in(t).runRandomSchedule(rand.New(rand.NewPCG(uint64(seed), 0)), test.local)
				})
			}
		})
	}
}

// restoreScope says what is restored from the backup.
type restoreScope string

const (
	scopeRoot   restoreScope = "root" // the host's files, which the program recognises as a copy
	scopeDisk   restoreScope = "disk" // the same files, indistinguishable from the originals
	scopeServer restoreScope = "server"
	scopeStore  restoreScope = "store" // only the journal or the SQLite database
)

// runRandomSchedule runs one schedule. Changing the order of its draws from rng changes what every seed does.
func (r *timelineRig) runRandomSchedule(rng *rand.Rand, local bool) {
	i := rng.IntN(len(r.snapshots))
	j := rng.IntN(len(r.snapshots))
	backup := r.snapshots[min(i, j)]
	current := r.snapshots[max(i, j)]
	scope := drawOne(rng, scopeRoot, scopeDisk, scopeServer)
	if local {
		scope = scopeStore
	}

	surviving, seen := r.restoreBackup(scope, backup, current)
	written := r.writeFromTwoHosts(rng)
	if scope == scopeDisk && len(written) > 0 && current.serverHasCandidate() {
		// Only the lost root acknowledged what its import copied, and heads cannot show that the copy differs.
		surviving = backup.acknowledged
	}
	lossReported, recovered := r.recoverAsOperator(rng, scope)
	if !recovered {
		return
	}

	var want []string
	switch {
	case !lossReported:
		want = slices.Concat(surviving, seen, written)
	case len(written) == 0: // nothing diverged, so no hold excuses the loss of a commit that still existed
		want = surviving
	}
	r.requireSoleAuthorityWith(want)
}

// runOldestJournalSchedule restores the first journal, and writes until its cursor hides the missing commits.
func (r *timelineRig) runOldestJournalSchedule(current timelineSnapshot) {
	_, seen := r.restoreBackup(scopeStore, r.snapshots[0], current)
	for n := range 5 {
		r.offerCommit(r.readAuthority(), fmt.Sprint("past-", n))
	}

	lossReported, recovered := r.recoverAsOperator(rand.New(rand.NewPCG(1, 0)), scopeStore)

	if recovered && !lossReported {
		r.requireSoleAuthorityWith(seen)
	}
}

func drawOne[T any](rng *rand.Rand, choices ...T) T { return choices[rng.IntN(len(choices))] }

// restoreBackup takes one scope from backup and everything else from current. It returns the operations
// that must survive this, and those that a surviving file records as seen.
func (r *timelineRig) restoreBackup(scope restoreScope, backup, current timelineSnapshot) (surviving, seen []string) {
	r.Logf("%s of %s restored after %s", scope, backup.label, current.label)
	switch scope {
	case scopeRoot, scopeDisk:
		r.replaceHostFiles(backup.files)
		r.replaceServerRows(current.rows)
		for _, id := range current.acknowledged {
			if slices.Contains(backup.acknowledged, id) || current.serverHasOperation(id) {
				surviving = append(surviving, id)
			}
		}
	case scopeServer:
		r.replaceHostFiles(current.files)
		r.replaceServerRows(backup.rows)
		surviving = backup.acknowledged
		seen = current.seen
	case scopeStore:
		r.replaceHostFiles(r.filesWithOlderStores(current, backup))
		r.replaceServerRows(current.rows)
		seen = current.seen
	}
	if scope != scopeRoot {
		fixture.SamePlace(r, r.Flow.Place.Root())
	}
	return surviving, seen
}

// filesWithOlderStores returns the current files, with the backup's version of each store that both have.
func (r *timelineRig) filesWithOlderStores(current, backup timelineSnapshot) map[string][]byte {
	files := maps.Clone(current.files)
	for _, path := range []string{r.Flow.Place.Journal(), r.Flow.Place.Database()} {
		if current.files[path] == nil || backup.files[path] == nil {
			continue
		}
		files[path] = backup.files[path]
		delete(files, path+"-wal")
		if wal := backup.files[path+"-wal"]; wal != nil {
			files[path+"-wal"] = wal
		}
	}
	return files
}

// writeFromTwoHosts lets this host write to its authority, and another host to the server.
func (r *timelineRig) writeFromTwoHosts(rng *rand.Rand) (acknowledged []string) {
	for host, kind := range []authority.Kind{r.readAuthority(), authority.KindPostgreSQL} {
		for n := range drawOne(rng, 0, 0, 1, 3) {
			if id := fmt.Sprintf("host%d-%d.", host+1, n); r.offerCommit(kind, id) {
				acknowledged = append(acknowledged, id)
			}
		}
	}
	r.Logf("written after the restore: %v", acknowledged)
	return acknowledged
}

// recoverAsOperator runs printed commands that have no prerequisite, until status is healthy. lossReported
// says that a hold named lost commits. recovered is false if status can only ask for the newer store.
func (r *timelineRig) recoverAsOperator(rng *rand.Rand, scope restoreScope) (lossReported, recovered bool) {
	takeOwnership := request.Request{Command: request.CommandAdopt, TakeLead: true}
	killNextAdopt := rng.IntN(4) == 0
	run := func(req request.Request) {
		if killNextAdopt && req.Command == request.CommandAdopt {
			killNextAdopt = false
			stop := failVisibleEffectsAfter(rng.IntN(8))
			defer stop()
		}
		if r.runRecoveryCommand(req) {
			lossReported = true
		}
	}

	// The manual says to adopt a restored root. After a restore of the disk, the operator may omit that.
	if scope == scopeRoot || scope == scopeDisk && rng.IntN(2) == 0 {
		if r.RunStatus().Position.Live() {
			r.requireAtMostOneWritableStore()
		}
		run(takeOwnership)
	}

	for range 10 {
		status := r.RunStatus()
		r.Logf("status: %s", status.Position.Row().Name)
		interrupted := status.Manifest != nil && status.Manifest.Intent != nil
		if status.Position.Live() && !interrupted {
			return lossReported, true
		}

		runnable := slices.DeleteFunc(status.Next, func(next states.NextStep) bool {
			return next.Need != "" || next.Do.Command == "export"
		})
		switch {
		case len(runnable) > 0:
			run(drawOne(rng, runnable...).Do)
		case scope == scopeStore && !status.Position.Live():
			return false, false
		case scope != scopeServer:
			run(takeOwnership)
		}
	}
	r.Fatal("the printed commands do not lead to a healthy Goal")
	return false, false
}

// runRecoveryCommand accepts every hold. The command may fail, but a success must not leave two writable stores.
func (r *timelineRig) runRecoveryCommand(request request.Request) (lossReported bool) {
	accepted, err := r.TryRunAcceptingHolds(request)
	r.Logf("%s, accepting %v: %v", request.Command, accepted, err)
	if err == nil {
		r.requireAtMostOneWritableStore()
	}

	lossHolds := []string{hold.CommitsMissing, hold.OtherCommits, hold.CommitsLost, hold.TargetRewound}
	return slices.ContainsFunc(accepted, func(code string) bool { return slices.Contains(lossHolds, code) })
}

// requireAtMostOneWritableStore checks that no other host can commit to the server while this one uses a local store.
func (r *timelineRig) requireAtMostOneWritableStore() {
	r.Helper()
	kind := r.readAuthority()
	if kind == "" || kind == authority.KindPostgreSQL {
		return
	}
	accepted := r.offerCommit(authority.KindPostgreSQL, "second")
	require.False(r.T, accepted, "the %s store and the server both accept writes", kind)
}

// requireSoleAuthorityWith checks that the authority has the operations, and that it alone accepts a write.
func (r *timelineRig) requireSoleAuthorityWith(operations []string) {
	r.Helper()
	r.requireAtMostOneWritableStore()
	kind := r.readAuthority()
	if kind == authority.KindLegacy { // Markdown keeps no operations
		return
	}

	require.True(r.T, r.offerCommit(kind, "last"), "status is healthy, but the %s store refuses a write", kind)
	stored := r.AuditOperations(kind, driver.AccessLive)
	require.Subset(r.T, stored, operations, "the %s store lacks acknowledged commits", kind)
}
