package reconcile

import (
	"context"
	"slices"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/failure/hold"
	"github.com/loopx-project/loopx-migrate/internal/goal/records"
	"github.com/loopx-project/loopx-migrate/internal/goal/storeops"
	"github.com/loopx-project/loopx-migrate/internal/goal/transferlog"
	"github.com/loopx-project/loopx-migrate/internal/store/driver"
	"github.com/loopx-project/loopx-migrate/internal/text/reason"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// ReadOperation returns the operation id of a store's commit, or "" if the store ends before it.
func ReadOperation(ctx context.Context, g *storeops.Goal, ref driver.Ref, at authority.Cursor) (id string, err error) {
	err = g.With(ctx, ref, func(store authority.History) error {
		page, err := store.Scan(ctx, at-1, 1)
		for _, commit := range page.Transactions {
			id = commit.OperationID
		}
		return err
	})
	return id, err
}

// FindLastKeptCommit returns the cursor up to which a file cannot have been given up. operations are the ids of its
// commits, and the server has those up to shared. Accepting a loss makes the host forget its commits, so one that it
// remembers was kept. That says nothing about those after it.
func FindLastKeptCommit(operations []string, shared authority.Cursor, seen manifest.Seen) authority.Cursor {
	cursor := authority.Cursor(len(operations))
	for cursor > shared && !slices.Contains(seen.Operations, operations[cursor-1]) {
		cursor--
	}
	return cursor
}

// ListAcceptedHolds returns the holds that were accepted in a Goal's migrations, and in the restores that replaced its
// store. m is the current manifest, and may be nil.
func ListAcceptedHolds(folder *manifest.Folder, m *manifest.Manifest) (accepted []manifest.Accepted) {
	for _, each := range records.Manifests(folder, m) {
		accepted = append(accepted, each.Accepted...)
	}
	for _, earlier := range transferlog.History(folder) {
		if earlier.ReplacedStore() {
			accepted = append(accepted, earlier.Accepted...)
		}
	}
	return accepted
}

// NamesMissingCommits reports whether a hold has given up a file's commits after lastKept, up to end. It matches an
// accepted commits_missing, whose record is the last cursor that was kept.
func NamesMissingCommits(a manifest.Accepted, lastKept, end authority.Cursor) bool {
	kept, err := authority.ParseCursor(a.Record)
	return a.Hold == hold.CommitsMissing && err == nil && lastKept <= kept && kept < end
}

// MayCoverMissingCommits is [NamesMissingCommits] for the holds that do not say which commits were lost, if any.
func MayCoverMissingCommits(a manifest.Accepted, lastKept authority.Cursor, m *manifest.Manifest) bool {
	switch a.Hold {
	case reason.ServerLost, hold.TargetRewound, hold.CommitsLost, hold.OtherCommits, storeops.WorkOutside:
		// The Goal continued in a local store, so any commit since its return to a server parts it from that work.
		return m.UsesServer() && lastKept <= m.Target.Cursor
	}
	return false
}
