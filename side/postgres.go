package side

import (
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/hold"
	"github.com/loopx-project/loopx-migrate/internal/damage"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// postgresStore is a store in a database server: its candidate, authority, retired state and
// quarantine are all in one database, and who may write is a row in it.
type postgresStore struct{ baseStore }

// Traits: what a server has taken it keeps.
func (s postgresStore) Traits() Traits { return Traits{Follows: true, Fixed: true} }

func (s postgresStore) fenceID() string { return "loopx-migrate:" + s.m.MigrationID }

// isOwnFence reports whether a fence is one of this migration.
func (s postgresStore) isOwnFence(fence string) bool {
	return fence == s.fenceID() || fence == s.fenceID()+":rollback"
}

// pinnedHead is the head that the record binds: a Goal that was released had this one.
func (s postgresStore) pinnedHead() authority.Applied {
	return authority.Applied{Cursor: s.binding.Cursor, Revision: s.binding.Revision}
}

func (s postgresStore) defaultRef(access Access) Ref {
	url, err := s.g.serverURL()
	if err != nil {
		url = "" // the opener then says that no server is known
	}
	return Ref{Kind: s.binding.Kind, Goal: s.g.Place.GoalID(), Server: url, Tenant: s.binding.Tenant, Identity: s.binding.Identity,
		CandidateID: s.fenceID(), Lead: ownerIdentity(s.g.Folder, s.m), Access: access}
}

// Ref: the Goal stands in one place, but for a quarantine.
func (s postgresStore) Ref(place Place, access Access) (Ref, error) {
	ref := s.defaultRef(access)
	if place == Quarantine {
		return s.quarantineRef(s.lastQuarantineID()), nil
	}
	return ref, nil
}

// Now is the quarantine after a migration that is over.
func (s postgresStore) Now(access Access) (Ref, error) {
	if s.end == Target && (s.m.Phase == manifest.PhaseRolledBack || s.m.Phase == manifest.PhaseAborted) {
		return s.Ref(Quarantine, access)
	}
	return s.Ref(OwnPlace, access)
}

// findQuarantine asks the server for a quarantine that the record does not name: it was away when the Goal went there.
func (s postgresStore) findQuarantine(ctx context.Context, now Ref) (Ref, error) {
	if s.m.Phase != manifest.PhaseRolledBack || s.end == Source || now.Quarantine != "" {
		return now, nil
	}
	id, err := Ask(ctx, s.g.Stores, s.defaultRef(AccessUntouched), func(store History, ctx context.Context) (string, error) {
		owned, able := store.(Led)
		if !able {
			return "", nil
		}
		return owned.Aside(ctx)
	})
	return s.quarantineRef(id), err
}

func (s postgresStore) withServer(ctx context.Context, do func(History, Standing) error) error {
	return s.g.withFencer(ctx, s.defaultRef(AccessWrite), func(store History, fencer Fencer) error {
		server, able := fencer.(Standing)
		if !able {
			return hold.Refuse(hold.KindRefused, "store_cannot_stand", "the %s store has no candidates", s.binding.Kind)
		}
		return do(store, server)
	})
}

// Taken asks the server: a Goal that has a head there already is in the way.
func (s postgresStore) Taken(ctx context.Context) (string, error) {
	_, err := Ask(ctx, s.g.Stores, s.defaultRef(AccessUntouched), History.Load)
	if errors.Is(err, authority.ErrMissing) {
		return "", nil
	}
	if err == nil && s.binding.Identity != "" { // a plan for a migration whose candidate this is
		return "", nil
	}
	return "tenant " + s.binding.Tenant, err
}

// Load of a source that comes back makes the fenced Goal a candidate again, which takes the
// tail from the importer alone.
func (s postgresStore) Load(ctx context.Context, rows Rows) (authority.Lineage, error) {
	if s.end == Target {
		access := AccessUntouched
		if len(rows.Proved) == 0 {
			access = AccessCreate // there is probably no candidate to look for
		}
		return s.g.CopyInto(ctx, rows, s.defaultRef(access))
	}
	err := s.withServer(ctx, func(_ History, server Standing) error {
		return server.RecallCandidate(ctx, s.fenceID(), s.pinnedHead())
	})
	if err != nil {
		return authority.Lineage{}, err
	}
	return authority.Lineage{}, s.g.appendInto(ctx, s.defaultRef(AccessWrite), rows)
}

// Close engages the fence row.
func (s postgresStore) Close(ctx context.Context, fence string, _ func() error) error {
	return s.g.With(ctx, s.defaultRef(AccessWrite), func(store History) error {
		if direct, able := store.(interface {
			EngageFenceAtHead(ctx context.Context, fenceID string) error
		}); able {
			return direct.EngageFenceAtHead(ctx, fence)
		}
		return s.g.engageFence(ctx, s.defaultRef(AccessWrite), fence)
	})
}

// AwaitServer takes and releases the locks that a change of the fence needs, and so waits for transactions
// in flight. It refuses what such a change would be refused for. A store outside a server is not asked.
func AwaitServer(ctx context.Context, store Store) error {
	s, is := store.(postgresStore)
	if !is {
		return nil
	}
	return s.g.With(ctx, s.defaultRef(AccessWrite), func(store History) error {
		if owned, able := store.(Led); able {
			return owned.Leads(ctx)
		}
		return nil
	})
}

// Enter has nothing to move: a candidate stands in its place, and takes no writer before it
// is opened. A source must have come as far as the target.
func (s postgresStore) Enter(ctx context.Context) error {
	if s.end == Target {
		return nil
	}
	return s.withServer(ctx, func(store History, _ Standing) error {
		head, err := store.Load(ctx)
		if err != nil {
			return err
		}
		return checkEndCursor(head.Cursor, s.m.Rollback.RolledBackFrom.Cursor)
	})
}

// Open lifts the fence, or lets everybody write to a candidate that ends where it was bound.
func (s postgresStore) Open(ctx context.Context, fence string) error {
	if fence != "" {
		return s.g.liftFence(ctx, s.defaultRef(AccessWrite), fence)
	}
	end := s.binding.Cursor
	if s.end == Source && s.m.Rollback != nil {
		end = s.m.Rollback.RolledBackFrom.Cursor
	}
	return s.withServer(ctx, func(_ History, server Standing) error {
		// Loaded rows have their cursor as their revision. If this one has another, the refusal names it.
		loaded := authority.Applied{Cursor: end, Revision: authority.Revision(string(s.binding.Identity) + ":" + end.String())}
		err := server.ReleaseCandidate(ctx, s.fenceID(), loaded)
		if found, is := errors.AsType[*authority.Error](err); is && found.Reason == authority.ReasonRevisionMismatch && found.Current.Cursor == end {
			return server.ReleaseCandidate(ctx, s.fenceID(), found.Current)
		}
		return err
	})
}

// Leave: a retired Goal stays where it is, fenced. A candidate stays one. What another
// migration fenced is not this one's: a copy of a runtime root must not take it away.
func (s postgresStore) Leave(ctx context.Context, to Place) error {
	switch {
	case to == Retired:
		return nil
	case to == Staged:
		return s.recallCandidate(ctx)
	case s.end == Source:
		return s.refenceSource(ctx)
	}
	return s.withServer(ctx, func(store History, server Standing) error {
		if s.m.Phase == manifest.PhaseExported && s.m.Intent != nil && s.m.Intent.Command == "rollback" {
			// Writers wait, and the server checks the fence itself. Only another fence or none needs a closer look.
			_, err := server.SetAside(ctx, s.fenceID()+":rollback")
			if err == nil || !errors.Is(err, authority.ErrMissing) && !strings.Contains(err.Error(), authority.FenceMessage) {
				return err
			}
		}
		id, engaged, err := server.Fence(ctx)
		if err != nil {
			return err
		}
		_, err = store.Load(ctx)
		there := err == nil || damage.Is(err)
		if !there && !errors.Is(err, authority.ErrMissing) {
			return err
		}
		if engaged && !s.isOwnFence(id) {
			if !there {
				return nil // an earlier migration's fence over an empty place
			}
			return hold.Refuse(hold.KindConflict, "fence_held",
				"the goal in the server is fenced by %s, not by this migration; its rows were left alone", id)
		}
		if !engaged {
			id = s.fenceID()
		}
		if there && !engaged && s.m.Promotion == nil {
			if err := server.RecallCandidate(ctx, id, s.pinnedHead()); err != nil {
				return err
			}
		}
		kept, err := server.SetAside(ctx, id)
		if errors.Is(err, authority.ErrMissing) && !engaged {
			return nil // there never was a candidate
		}
		if err != nil || engaged {
			return err
		}
		return s.recordQuarantinedRows(ctx, kept) // the place of a candidate is open now, and does not tell where it went
	})
}

// List finds a fenced Goal by the fence that still stands over its empty place.
func (s postgresStore) List(ctx context.Context, place Place) error {
	if s.end == Source || place == Staged {
		return nil
	}
	return s.withServer(ctx, func(store History, server Standing) error {
		id, engaged, err := server.Fence(ctx)
		owned, able := store.(Led)
		if err != nil || !able || !engaged || !s.isOwnFence(id) {
			return err
		}
		kept, err := owned.Aside(ctx)
		if err != nil || kept == "" {
			return err
		}
		return s.recordQuarantinedRows(ctx, kept)
	})
}

// recallCandidate makes the Goal a candidate again. Without a row there is nothing to recall: a
// standing without a Goal would be taken for a candidate to continue with.
func (s postgresStore) recallCandidate(ctx context.Context) error {
	return s.withServer(ctx, func(store History, server Standing) error {
		if _, err := store.Load(ctx); errors.Is(err, authority.ErrMissing) {
			return nil
		}
		return server.RecallCandidate(ctx, s.fenceID(), s.pinnedHead())
	})
}

// refenceSource fences a source that was to come back. The rows it took are the target's and cannot
// be taken out of a history again: it is bound where it stands now.
func (s postgresStore) refenceSource(ctx context.Context) error {
	if s.m.Phase == manifest.PhasePromoted {
		return nil // nothing was loaded yet, and the fence stands as it stood
	}
	err := s.withServer(ctx, func(_ History, server Standing) error {
		return server.FenceCandidateOf(ctx, s.fenceID(), s.m.Rollback.RolledBackFrom.Cursor)
	})
	if err != nil {
		return err
	}
	p, err := s.g.Prove(ctx, s.defaultRef(AccessUntouched), nil, authority.Bookmark{})
	if err != nil {
		return err
	}
	if end := s.m.Rollback.RolledBackFrom.Cursor; p.End.Cursor > end {
		return hold.Refuse(hold.KindUnproved, "source_written",
			"the source was released and ends at cursor %s, the target at %s: it has a commit that the target lacks",
			p.End.Cursor, end)
	}
	s.m.Source = p.Bound(s.m.Source)
	return nil
}

// Return brings the rows back from the quarantine.
func (s postgresStore) Return(ctx context.Context) error {
	if s.end == Source {
		return nil
	}
	return s.withServer(ctx, func(store History, server Standing) error {
		if _, err := store.Load(ctx); !errors.Is(err, authority.ErrMissing) {
			return err // it was brought back, or never was set aside
		}
		kept, err := server.SetAside(ctx, s.fenceID()+":rollback") // set aside already, it says under which id
		if err != nil {
			return err
		}
		_, err = server.BringBack(ctx, kept)
		return err
	})
}

// Settle has nothing to set aside. Of a target that was released it tells the server that this is on
// record. The Goal is live whatever comes of that, so nothing may fail with it.
func (s postgresStore) Settle(ctx context.Context) error {
	if s.end == Source {
		return nil
	}
	_ = s.g.With(ctx, s.defaultRef(AccessWrite), func(store History) error {
		if owned, able := store.(Led); able {
			return owned.Confirm(ctx)
		}
		return nil
	})
	return nil
}

// quarantineRef is what the database keeps under an id.
func (s postgresStore) quarantineRef(id string) Ref {
	ref := s.defaultRef(AccessUntouched)
	ref.CandidateID, ref.Quarantine = "", id
	return ref
}

// lastQuarantineID is the id of the record's last quarantine of this store, empty when there is none.
func (s postgresStore) lastQuarantineID() string {
	for _, q := range slices.Backward(s.m.Quarantine) {
		if id, ours := strings.CutPrefix(q.Where, string(s.binding.Kind)+":"); ours && q.Kind == s.binding.Kind {
			return id
		}
	}
	return ""
}

func (s postgresStore) recordQuarantinedRows(ctx context.Context, kept string) error {
	at, seal, err := lastSeal(ctx, s.g, s.quarantineRef(kept))
	if err != nil {
		return err
	}
	s.recordQuarantined(manifest.Quarantined{Where: string(s.binding.Kind) + ":" + kept, SHA256: seal, Cursor: at})
	return nil
}

// lastSeal opens a store in a server and asks for the end of its chain.
func lastSeal(ctx context.Context, g *Goal, ref Ref) (at authority.Cursor, seal authority.Digest, err error) {
	err = g.With(ctx, ref, func(store History) (err error) {
		sealed, able := store.(Sealed)
		if !able {
			return hold.Refuse(hold.KindRefused, "store_has_no_seals", "the %s store has no checksums", ref.Kind)
		}
		at, seal, err = sealed.LastSeal(ctx)
		return err
	})
	return at, seal, err
}
