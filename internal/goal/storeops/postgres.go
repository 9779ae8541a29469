package storeops

import (
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/format/fenceid"
	"github.com/loopx-project/loopx-migrate/internal/goal/records"
	"github.com/loopx-project/loopx-migrate/internal/store/diagnosis"
	"github.com/loopx-project/loopx-migrate/internal/store/driver"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// postgresStore is a Goal in a PostgreSQL server. It does not move like a file: a row in the
// database says whether the Goal is a candidate, open or fenced, and the quarantine is in the same
// database.
type postgresStore struct{ baseStore }

// Traits reports that the store can be read while the Goal is live, and that commits appended to it
// cannot be removed.
func (s postgresStore) Traits() StoreTraits { return StoreTraits{CanReadLive: true, InServer: true} }

func (s postgresStore) fenceID() string { return fenceid.Of(s.m.MigrationID) }

// isOwnFence reports whether a fence id belongs to this migration or its rollback.
func (s postgresStore) isOwnFence(fence string) bool {
	return fenceid.BelongsTo(fence, s.m.MigrationID)
}

// recordedHead returns the store's last commit according to the manifest. A candidate had this head
// when it was opened for writes.
func (s postgresStore) recordedHead() authority.Applied {
	return authority.Applied{Cursor: s.binding.Cursor, Revision: s.binding.Revision}
}

func (s postgresStore) defaultLocationRef(access driver.Access) driver.Ref {
	url, err := s.g.serverURL()
	if err != nil {
		url = "" // opening the reference then reports that no server is known
	}
	return driver.Ref{Kind: s.binding.Kind, Goal: s.g.Place.GoalID(), Server: url, Tenant: s.binding.Tenant, Identity: s.binding.Identity,
		CandidateID: s.fenceID(), Lead: runtimeRootIdentity(s.g.Folder, s.m), Access: access}
}

// Ref returns the same reference for every location except Quarantine, because a Goal does not move
// within the server.
func (s postgresStore) Ref(place Location, access driver.Access) (driver.Ref, error) {
	ref := s.defaultLocationRef(access)
	if place == Quarantine {
		return s.quarantineRef(s.lastQuarantineID()), nil
	}
	return ref, nil
}

// CurrentRef returns the quarantine for the target of a migration that was aborted or rolled back, and the
// default location otherwise.
func (s postgresStore) CurrentRef(access driver.Access) (driver.Ref, error) {
	if s.role == Target && (s.m.Phase == manifest.PhaseRolledBack || s.m.Phase == manifest.PhaseAborted) {
		return s.Ref(Quarantine, access)
	}
	return s.Ref(DefaultLocation, access)
}

// findQuarantine asks the server for the target's quarantine id if the manifest lacks it. That
// happens when the server was unreachable at the end of the rollback.
func (s postgresStore) findQuarantine(ctx context.Context, now driver.Ref) (driver.Ref, error) {
	if s.m.Phase != manifest.PhaseRolledBack || s.role == Source || now.Quarantine != "" {
		return now, nil
	}
	var id string
	err := s.g.withOwnedStore(ctx, s.defaultLocationRef(driver.AccessReadOnly), func(owned driver.OwnedStore) (err error) {
		id, err = owned.Aside(ctx)
		return err
	})
	return s.quarantineRef(id), err
}

func (s postgresStore) withServer(ctx context.Context, do func(authority.History, driver.ServerStore) error) error {
	return s.g.withFenceableStore(ctx, s.defaultLocationRef(driver.AccessWrite), func(store authority.History, fencer driver.Fencer) error {
		server, ok := fencer.(driver.ServerStore)
		if !ok {
			return failure.Refuse(failure.KindRefused, "store_cannot_stand", "the %s store has no candidates", s.binding.Kind)
		}
		return do(store, server)
	})
}

// FindOccupant returns the tenant's name if that tenant already has a Goal with this id, other than this
// migration's candidate.
func (s postgresStore) FindOccupant(ctx context.Context) (string, error) {
	_, err := Query(ctx, s.g.Stores, s.defaultLocationRef(driver.AccessReadOnly), authority.History.Load)
	if errors.Is(err, authority.ErrMissing) {
		return "", nil
	}
	if err == nil && s.binding.Identity != "" { // the Goal there is this migration's own candidate
		return "", nil
	}
	return "tenant " + s.binding.Tenant, err
}

// CopyInto copies into the target's candidate. In a rollback it turns the fenced source back into a
// candidate, to which only the importer can write, and appends the newer commits.
func (s postgresStore) CopyInto(ctx context.Context, request CopyRequest) (authority.Lineage, error) {
	if s.role == Target {
		access := driver.AccessReadOnly
		if len(request.Proved) == 0 {
			access = driver.AccessCreate // nothing was copied before, so try to create the candidate without looking for one first
		}
		return s.g.CopyInto(ctx, request, s.defaultLocationRef(access))
	}
	err := s.withServer(ctx, func(_ authority.History, server driver.ServerStore) error {
		return server.RecallCandidate(ctx, s.fenceID(), s.recordedHead())
	})
	if err != nil {
		return authority.Lineage{}, err
	}
	return authority.Lineage{}, s.g.appendCommitsToDatabase(ctx, s.defaultLocationRef(driver.AccessWrite), request)
}

// Fence fences the Goal by changing its fence row.
func (s postgresStore) Fence(ctx context.Context, fence string, _ func() error) error {
	return s.g.With(ctx, s.defaultLocationRef(driver.AccessWrite), func(store authority.History) error {
		if direct, ok := store.(driver.HeadFencer); ok {
			return direct.EngageFenceAtHead(ctx, fence)
		}
		return s.g.engageStoreFence(ctx, s.defaultLocationRef(driver.AccessWrite), fence)
	})
}

// AwaitTransactions waits for transactions in flight, by taking and releasing the locks that a change of
// the fence needs. It returns the error with which such a change would be refused. It does nothing
// for a store outside a server.
func AwaitTransactions(ctx context.Context, store Endpoint) error {
	s, is := store.(postgresStore)
	if !is {
		return nil
	}
	return s.g.withOwnedStore(ctx, s.defaultLocationRef(driver.AccessWrite), func(owned driver.OwnedStore) error {
		return owned.Leads(ctx)
	})
}

// Install moves nothing: a candidate is already in LoopX's tables, and refuses writers until it is
// opened. In a rollback it checks that the source has all commits of the target.
func (s postgresStore) Install(ctx context.Context) error {
	if s.role == Target {
		return nil
	}
	return s.withServer(ctx, func(store authority.History, _ driver.ServerStore) error {
		head, err := store.Load(ctx)
		if err != nil {
			return err
		}
		return checkEndCursor(head.Cursor, s.m.Rollback.RolledBackFrom.Cursor)
	})
}

// Unfence lifts the named fence. Without a fence id it opens the candidate to all writers, provided
// that it ends at the cursor that the manifest records.
func (s postgresStore) Unfence(ctx context.Context, fence string) error {
	if fence != "" {
		return s.g.liftStoreFence(ctx, s.defaultLocationRef(driver.AccessWrite), fence)
	}
	end := s.binding.Cursor
	if s.role == Source && s.m.Rollback != nil {
		end = s.m.Rollback.RolledBackFrom.Cursor
	}
	return s.withServer(ctx, func(_ authority.History, server driver.ServerStore) error {
		// A copied commit's revision is the store's identity followed by the cursor, so try that
		// first. If the last commit has another revision, the server's error contains it, and the
		// second attempt uses it.
		loaded := authority.Applied{Cursor: end, Revision: authority.Revision(string(s.binding.Identity) + ":" + end.String())}
		err := server.ReleaseCandidate(ctx, s.fenceID(), loaded)
		if found, is := errors.AsType[*authority.Error](err); is && found.Reason == authority.ReasonRevisionMismatch && found.Current.Cursor == end {
			return server.ReleaseCandidate(ctx, s.fenceID(), found.Current)
		}
		return err
	})
}

// Retire takes the Goal out of use. For the location Retired, the Goal stays in its tables, fenced.
// For Staged, it becomes a candidate again. For any other location, a target is quarantined, and the
// source of an aborted rollback is fenced again.
//
// Retire refuses a Goal that another migration has fenced, so that a copy of the runtime root cannot
// quarantine it.
func (s postgresStore) Retire(ctx context.Context, to Location) error {
	switch {
	case to == Retired:
		return nil
	case to == Staged:
		return s.demoteToCandidate(ctx)
	case s.role == Source:
		return s.refenceSource(ctx)
	}
	return s.withServer(ctx, func(store authority.History, server driver.ServerStore) error {
		if s.m.Phase == manifest.PhaseExported && records.IsRollingBack(s.m) {
			// Writers are waiting, so try the move first: the server checks the fence itself. Only
			// a missing or different fence needs the checks below.
			_, err := server.SetAside(ctx, fenceid.OfRollback(s.m.MigrationID))
			if err == nil || !errors.Is(err, authority.ErrMissing) && !strings.Contains(err.Error(), authority.FenceMessage) {
				return err
			}
		}
		id, engaged, err := server.Fence(ctx)
		if err != nil {
			return err
		}
		_, err = store.Load(ctx)
		exists := err == nil || diagnosis.IsDamaged(err)
		if !exists && !errors.Is(err, authority.ErrMissing) {
			return err
		}
		if engaged && !s.isOwnFence(id) {
			if !exists {
				return nil // an earlier migration left its fence, but no rows
			}
			return failure.Refuse(failure.KindConflict, "fence_held",
				"the Goal in the server is fenced by %s, not by this migration; its rows were left alone", id)
		}
		if !engaged {
			id = s.fenceID()
		}
		if exists && !engaged && s.m.Promotion == nil {
			if err := server.RecallCandidate(ctx, id, s.recordedHead()); err != nil {
				return err
			}
		}
		quarantineID, err := server.SetAside(ctx, id)
		if errors.Is(err, authority.ErrMissing) && !engaged {
			return nil // no candidate was ever created
		}
		if err != nil || engaged {
			return err
		}
		return s.addQuarantinedGoalToManifest(ctx, quarantineID) // RecordSetAside cannot find a quarantine that has no fence
	})
}

// RecordSetAside records a quarantined target in the manifest. It finds the quarantine by the fence that
// stays engaged after the Goal's rows were moved.
func (s postgresStore) RecordSetAside(ctx context.Context, place Location) error {
	if s.role == Source || place == Staged {
		return nil
	}
	return s.withServer(ctx, func(store authority.History, server driver.ServerStore) error {
		id, engaged, err := server.Fence(ctx)
		owned, ok := store.(driver.OwnedStore)
		if err != nil || !ok || !engaged || !s.isOwnFence(id) {
			return err
		}
		quarantineID, err := owned.Aside(ctx)
		if err != nil || quarantineID == "" {
			return err
		}
		return s.addQuarantinedGoalToManifest(ctx, quarantineID)
	})
}

// demoteToCandidate makes the Goal a candidate again. It does nothing if the Goal has no commits,
// because a fence row without a Goal would be mistaken for a candidate to continue.
func (s postgresStore) demoteToCandidate(ctx context.Context) error {
	return s.withServer(ctx, func(store authority.History, server driver.ServerStore) error {
		if _, err := store.Load(ctx); errors.Is(err, authority.ErrMissing) {
			return nil
		}
		return server.RecallCandidate(ctx, s.fenceID(), s.recordedHead())
	})
}

// refenceSource fences the source again when a rollback is undone. The commits that the source has
// received from the target cannot be removed from its history, so the manifest records the source's
// new last commit.
func (s postgresStore) refenceSource(ctx context.Context) error {
	if s.m.Phase == manifest.PhasePromoted {
		return nil // nothing was copied yet, and the fence is unchanged
	}
	err := s.withServer(ctx, func(_ authority.History, server driver.ServerStore) error {
		return server.FenceCandidateOf(ctx, s.fenceID(), s.m.Rollback.RolledBackFrom.Cursor)
	})
	if err != nil {
		return err
	}
	p, err := s.g.Verify(ctx, s.defaultLocationRef(driver.AccessReadOnly), nil, authority.Bookmark{})
	if err != nil {
		return err
	}
	if end := s.m.Rollback.RolledBackFrom.Cursor; p.End.Cursor > end {
		return failure.Refuse(failure.KindUnproved, "source_written",
			"the source was opened for writes and ends at cursor %s, the target at %s: it has a commit that the target lacks",
			p.End.Cursor, end)
	}
	s.m.Source = p.Binding(s.m.Source)
	return nil
}

// MoveBack brings a target's rows back from the quarantine.
func (s postgresStore) MoveBack(ctx context.Context) error {
	if s.role == Source {
		return nil
	}
	return s.withServer(ctx, func(store authority.History, server driver.ServerStore) error {
		if _, err := store.Load(ctx); !errors.Is(err, authority.ErrMissing) {
			return err // the rows are back already, or were never quarantined
		}
		// Already quarantined, so this only returns the id.
		quarantineID, err := server.SetAside(ctx, fenceid.OfRollback(s.m.MigrationID))
		if err != nil {
			return err
		}
		_, err = server.BringBack(ctx, quarantineID)
		return err
	})
}

// CleanUp tells the server that the manifest has recorded the opening of the target. The Goal is
// live whether or not that succeeds, so errors are ignored.
func (s postgresStore) CleanUp(ctx context.Context) error {
	if s.role == Source {
		return nil
	}
	_ = s.g.withOwnedStore(ctx, s.defaultLocationRef(driver.AccessWrite), func(owned driver.OwnedStore) error {
		return owned.Confirm(ctx)
	})
	return nil
}

// quarantineRef returns a reference to the quarantined Goal with the given id.
func (s postgresStore) quarantineRef(id string) driver.Ref {
	ref := s.defaultLocationRef(driver.AccessReadOnly)
	ref.CandidateID, ref.Quarantine = "", id
	return ref
}

// lastQuarantineID returns the id of this store's latest quarantine in the manifest, or "".
func (s postgresStore) lastQuarantineID() string {
	for _, q := range slices.Backward(s.m.Quarantine) {
		if id, ours := strings.CutPrefix(q.Where, string(s.binding.Kind)+":"); ours && q.Kind == s.binding.Kind {
			return id
		}
	}
	return ""
}

func (s postgresStore) addQuarantinedGoalToManifest(ctx context.Context, quarantineID string) error {
	at, seal, err := readLastChecksum(ctx, s.g, s.quarantineRef(quarantineID))
	if err != nil {
		return err
	}
	s.addQuarantineToManifest(manifest.Quarantined{
		Where: string(s.binding.Kind) + ":" + quarantineID, SHA256: seal, Cursor: at,
	})
	return nil
}

// readLastChecksum opens a store in a server and returns the last checksum of its chain, with the
// cursor.
func readLastChecksum(ctx context.Context, g *Goal, ref driver.Ref) (at authority.Cursor, seal authority.Digest, err error) {
	err = g.With(ctx, ref, func(store authority.History) (err error) {
		sealed, ok := store.(driver.ChecksummedStore)
		if !ok {
			return failure.Refuse(failure.KindRefused, "store_has_no_seals", "the %s store has no checksums", ref.Kind)
		}
		at, seal, err = sealed.LastSeal(ctx)
		return err
	})
	return at, seal, err
}
