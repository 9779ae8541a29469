package storeops

import (
	"context"
	"encoding/base64"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/failure/hold"
	"github.com/loopx-project/loopx-migrate/internal/store/diagnosis"
	"github.com/loopx-project/loopx-migrate/internal/store/driver"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// TargetHolds returns the holds for what a target lacks: disk space, a suitable file system, or a LoopX
// that can open it.
func (g *Goal) TargetHolds(target manifest.Binding, source authority.Lineage) ([]hold.Hold, error) {
	size := source.Bytes
	if info, err := os.Stat(g.Registration.StateFile); err == nil && strings.HasPrefix(string(source.Identity), string(authority.KindLegacy)) {
		size += info.Size() // the saved copy includes the prose
	}
	holds, err := g.checkDiskSpace(SpaceForMigration(size), "the migration and a rollback")
	if err != nil {
		return nil, err
	}
	folder := g.Folder.Dir()
	if err := g.Stores.Suits(NearestExistingDir(folder)); err != nil {
		holds = append(holds, hold.Hold{Code: "file_system_unsuitable", Record: g.Place.Rel(folder), Local: folder, Detail: diagnosis.Describe(err)})
	}
	if target.Kind == authority.KindPostgreSQL {
		holds = append(holds, hold.Hold{Code: "needs_service_runtime", Record: target.Tenant, Acceptable: true,
			Detail: "plain LoopX cannot open PostgreSQL, so agents would stop after the move"})
	}
	return holds, nil
}

// checkRollbackSpace returns a hold if a rollback to Markdown files would fill the disk while the
// Goal is frozen. It counts only what is certain to be written: the archive, and copies
// of the old and the new files.
func (g *Goal) checkRollbackSpace(rollback rollbackFiles, head authority.Canonical) ([]hold.Hold, error) {
	const records = 64 << 10 // the selector, the manifest and the outcome
	size := len(rollback.live.State) + len(rollback.result.State)
	for _, lease := range slices.Concat(rollback.live.Leases, rollback.result.Leases) {
		size += len(lease.Bytes)
	}
	return g.checkDiskSpace(uint64(base64.StdEncoding.EncodedLen(size)+max(g.archiveBytes, len(head))+records), "the rollback")
}

func (g *Goal) checkDiskSpace(needed uint64, purpose string) ([]hold.Hold, error) {
	space, err := CheckDiskSpace(NearestExistingDir(g.Folder.Dir()), needed)
	if err != nil || !space.Short() {
		return nil, err
	}
	return []hold.Hold{{Code: "no_space", Record: g.Place.Rel(g.Folder.Dir()), Detail: "the disk is too full for " + purpose + ": " + space.String()}}, nil
}

// commitCheckerForTarget returns a function that reports the parts of a commit which the target
// cannot represent exactly. The function must see all commits in order, because some stores limit the
// total size.
func (g *Goal) commitCheckerForTarget(target manifest.Binding, goal string) func(authority.Row) []hold.Hold {
	switch target.Kind {
	case authority.KindSQLite:
		return hold.UnholdableInSQLite
	case authority.KindNoKV:
		return hold.UnholdableInNoKV(authority.NoKVDocument{Tenant: target.Tenant, Goal: goal, Identity: target.Identity})
	}
	return func(row authority.Row) (holds []hold.Hold) {
		for _, found := range g.Stores.Unholdable(driver.Ref{Kind: target.Kind, Goal: goal, Tenant: target.Tenant}, row) {
			holds = append(holds, hold.Hold{Code: found.Code, Record: row.OperationID, Cursor: found.Cursor,
				Detail: found.Field + ": " + found.Detail})
		}
		return holds
	}
}

// CheckCopyTarget returns an error if a standalone copy, which is no part of a migration, cannot be made
// in this kind of store or on its file system.
func (g *Goal) CheckCopyTarget(to driver.Ref) error {
	switch to.Kind {
	case authority.KindNoKV:
		return nil
	case authority.KindSQLite, authority.KindFile:
		return g.Stores.Suits(NearestExistingDir(filepath.Dir(to.Path)))
	}
	return failure.Refuse(failure.KindRefused, "pair_not_supported",
		"this build copies into sqlite, journal and nokv stores, not %s", to.Kind).
		WithRemedy("give --to sqlite:FILE, journal:FILE.json or nokv:WORKBENCH")
}

// CopyIdentity returns the identity of a standalone copy. A NoKV workbench already has one; a file
// gets one derived from the operation id.
func (g *Goal) CopyIdentity(ctx context.Context, to driver.Ref, operation string) (authority.Identity, error) {
	if to.Kind == authority.KindNoKV {
		return Query(ctx, g.Stores, to, authority.History.Identity)
	}
	return MintIdentity(to.Kind, to.Goal, "standalone "+operation), nil
}

// TargetOf returns a kind of store to which a Goal can be migrated from the given kind. A migration
// always changes the kind.
func TargetOf(live authority.Kind) authority.Kind {
	if live == authority.KindSQLite {
		return authority.KindFile
	}
	return authority.KindSQLite
}

// MintIdentity returns the identity of a new store. It is derived from the migration id, so that
// repeating a command creates the same store.
func MintIdentity(kind authority.Kind, goal, migration string) authority.Identity {
	sum := authority.DigestOf(fmt.Appendf(nil, "loopx-migrate target\n%d:%s\n%s\n%s", len(goal), goal, kind, migration))
	return authority.Identity(string(kind) + ":" + sum.String()[:32])
}
