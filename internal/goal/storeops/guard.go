package storeops

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/internal/canonical"
	"github.com/loopx-project/loopx-migrate/internal/format/head"
	"github.com/loopx-project/loopx-migrate/internal/store/diagnosis"
	"github.com/loopx-project/loopx-migrate/internal/store/driver"
	"github.com/loopx-project/loopx-migrate/internal/system/pathname"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// A server that has lost commits looks healthy, and the next write replaces the state file. So the host that got the
// acknowledgement remembers it, and lets no agent build on a history without it.

// ErrCommitsMissing means that a store is proven to lack the last commit that this host saw in it.
var ErrCommitsMissing = errors.New("the store lacks commits that were acknowledged")

// SeenDatabase says whether a connection reaches the database that seen.json is about. A copy has the same identity.
type SeenDatabase int

// The answers.
const (
	OwnDatabase         SeenDatabase = iota // also for a local store
	UnconfirmedDatabase                     // it must have the seen commit, but its own are not recorded
	CopiedDatabase                          // it is neither checked nor recorded
)

// recordTimeout limits the query that identifies an applied commit, for which its agent waits.
const recordTimeout = 3 * time.Second

// CommitGuard surrounds one commit of an agent. Each of [Admit] and [Guard.Record] costs one round trip.
type CommitGuard struct {
	goal     *Goal
	ref      driver.Ref
	database SeenDatabase
	selector []byte
	before   manifest.Seen
	// identity is the store's, if it is known to have the commit in before.
	identity authority.Identity
	// unchecked says why that could not be found out.
	unchecked error
	// laggingStandby is set if a standby without that commit has answered.
	laggingStandby error
}

// AdmitCommit returns the guard for a commit to the store at ref. Its only error is [ErrCommitsMissing]: a record or a store
// that cannot be read stops no agent.
func AdmitCommit(ctx context.Context, g *Goal, ref driver.Ref, database SeenDatabase) (CommitGuard, error) {
	guard := CommitGuard{goal: g, ref: ref, database: database, selector: fence.ReadSelector(g.Place).Text}
	if !guard.applies() {
		return guard, nil
	}
	if guard.before, guard.unchecked = g.Folder.Seen(); guard.unchecked != nil {
		return guard, nil
	}
	missing, now, err := CheckLastSeen{Goal: g, Seen: guard.before, AllowsNoChecksums: ref.Tenant != ""}.CountMissing(ctx, ref)
	isShorter := missing > 0 && now.End.Cursor < guard.before.Cursor // the first query alone proves that
	switch {
	case err != nil && !isShorter:
		guard.unchecked = err
	case missing == 0:
		guard.identity = now.Identity
	case now.Standby: // it may only be behind
		guard.laggingStandby = diagnosis.StandbyError(now)
	case now.Candidate != "", now.Fence != "": // it refuses commits by itself
	default:
		return guard, ErrCommitsMissing
	}
	return guard, nil
}

// RefuseLaggingStandby fails a commit that was admitted at a standby without the seen commit. The standby would refuse
// it too, unless it is promoted before the commit arrives.
func (g CommitGuard) RefuseLaggingStandby() error {
	if g.laggingStandby == nil {
		return nil
	}
	cause := diagnosis.Of(g.laggingStandby)
	return &authority.Error{
		Kind:   authority.KindPostgreSQL,
		Verb:   "commit",
		Class:  authority.ClassFailed,
		Reason: authority.ReasonTransactionFailed,
		Detail: cause.What,
		Err:    cause,
	}
}

// RefuseReadAtLaggingStandby fails if a standby without the seen commit has answered.
func (g CommitGuard) RefuseReadAtLaggingStandby() error { return g.laggingStandby }

func (g CommitGuard) applies() bool {
	return g.database != CopiedDatabase && pathname.Exists(g.goal.Folder.Dir())
}

// Record remembers a commit before its agent learns of it. applied is zero if the outcome is ambiguous. The error is
// only for the log.
//
// The lease epochs are always recorded, so that a store which continues without the commit can skip them.
func (g CommitGuard) Record(ctx context.Context, commit authority.CommitRequest, applied authority.Applied) error {
	if !g.applies() {
		return nil
	}
	epochs := head.Head{Leases: head.RecordsOf(canonical.Member(commit.Projection, "leases"))}.Epochs()
	var newest manifest.Seen
	// After a failed check, the recorded commit may be the only evidence of a loss.
	if applied.Cursor != 0 && g.identity != "" && g.database == OwnDatabase {
		newest = g.identifyCommit(ctx, commit.OperationID, applied)
	}
	err := g.goal.Folder.UpdateSeen(func(seen manifest.Seen) manifest.Seen {
		if g.mayReplace(seen, newest) {
			seen = newest.WithEpochs(seen.Epochs)
		}
		if seen.Identity == "" && len(seen.Epochs) == 0 && len(epochs) > 0 {
			seen.Identity = cmp.Or(g.identity, g.ref.Identity)
		}
		return seen.WithEpochs(epochs)
	})
	return cmp.Or(err, g.unchecked)
}

// mayReplace reports whether newest is to replace the commit that the record has now.
func (g CommitGuard) mayReplace(seen, newest manifest.Seen) bool {
	hasChangedStore := seen.Identity != "" && seen.Identity != g.before.Identity
	wasReset := seen.Cursor < g.before.Cursor && !hasChangedStore
	// Epochs without an identity are those of a lost store, which the running migration has yet to skip.
	awaitsMigration := seen.Identity == "" && len(seen.Epochs) > 0
	if newest.Cursor == 0 || wasReset || awaitsMigration {
		return false
	}
	isLater := seen.Identity != newest.Identity || seen.Cursor < newest.Cursor
	return isLater && bytes.Equal(fence.ReadSelector(g.goal.Place).Text, g.selector)
}

// identifyCommit returns the record of an applied commit. If the store no longer answers, that has no checksum.
func (g CommitGuard) identifyCommit(ctx context.Context, operation string, applied authority.Applied) manifest.Seen {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), recordTimeout)
	defer cancel()
	newest := manifest.Seen{Identity: g.identity, Cursor: applied.Cursor}
	ref := g.ref
	ref.Access = driver.AccessReadOnly
	ref.Marked = applied.Cursor
	switch {
	case ref.Tenant != "":
		newest.Operations, newest.Mark = g.readRecentCommits(ctx, ref, operation)
	case ref.Kind == authority.KindFile:
		newest.Mark = string(applied.Revision)
	default:
		now, _ := g.goal.Stores.Glance(ctx, ref)
		newest.Mark = now.Marked
	}
	return newest
}

// readRecentCommits returns a server's operation ids up to ref.Marked, where operation was applied, and its checksum.
func (g CommitGuard) readRecentCommits(ctx context.Context, ref driver.Ref, operation string) (recent []string, mark string) {
	err := g.goal.With(ctx, ref, func(store authority.History) (err error) {
		if server, able := store.(driver.RecentCommitLister); able {
			recent, mark, err = server.RecentCommits(ctx, ref.Marked, driver.RememberedOperations)
		}
		return err
	})
	if err == nil && len(recent) > 0 && recent[0] == operation {
		return recent, mark
	}
	// The server has failed since, or another one has answered.
	recent = []string{operation}
	if g.before.Identity == g.identity && g.before.Cursor+driver.RememberedOperations > ref.Marked {
		recent = append(recent, g.before.Operations...)
	}
	return recent[:min(len(recent), driver.RememberedOperations)], ""
}
