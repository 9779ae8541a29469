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

// server is a store in a database server: its candidate, authority, retired state and
// quarantine are all in one database, and who may write is a row in it.
type server struct{ file }

// Traits: what a server has taken it keeps.
func (s server) Traits() Traits { return Traits{Follows: true, Fixed: true} }

func (s server) id() string { return "loopx-migrate:" + s.m.MigrationID }

// ours reports whether a fence is one of this migration.
func (s server) ours(fence string) bool { return fence == s.id() || fence == s.id()+":rollback" }

// bound is the head that the record binds: a Goal that was released had this one.
func (s server) bound() authority.Applied {
	return authority.Applied{Cursor: s.b.Cursor, Revision: s.b.Revision}
}

func (s server) ownPlace(access Access) Ref {
	url, err := s.g.server()
	if err != nil {
		url = "" // the opener then says that no server is known
	}
	return Ref{Kind: s.b.Kind, Goal: s.g.Place.GoalID(), Server: url, Tenant: s.b.Tenant, Identity: s.b.Identity,
		CandidateID: s.id(), Lead: leadOf(s.g.Folder, s.m), Access: access}
}

// Ref: the Goal stands in one place, but for a quarantine.
func (s server) Ref(place Place, access Access) (Ref, error) {
	ref := s.ownPlace(access)
	if place == Quarantine {
		return s.quarantined(s.kept()), nil
	}
	return ref, nil
}

// Now is the quarantine after a migration that is over.
func (s server) Now(access Access) (Ref, error) {
	if s.end == Target && (s.m.Phase == manifest.PhaseRolledBack || s.m.Phase == manifest.PhaseAborted) {
		return s.Ref(Quarantine, access)
	}
	return s.Ref(OwnPlace, access)
}

// found asks the server for a quarantine that the record does not name: it was away when the Goal went there.
func (s server) found(ctx context.Context, now Ref) (Ref, error) {
	if s.m.Phase != manifest.PhaseRolledBack || s.end == Source || now.Quarantine != "" {
		return now, nil
	}
	kept, err := Ask(ctx, s.g.Stores, s.ownPlace(AccessUntouched), func(store History, ctx context.Context) (string, error) {
		led, able := store.(Led)
		if !able {
			return "", nil
		}
		return led.Aside(ctx)
	})
	return s.quarantined(kept), err
}

func (s server) with(ctx context.Context, do func(History, Standing) error) error {
	return s.g.withFencer(ctx, s.ownPlace(AccessWrite), func(store History, fencer Fencer) error {
		standing, able := fencer.(Standing)
		if !able {
			return hold.Refuse(hold.KindRefused, "store_cannot_stand", "the %s store has no candidates", s.b.Kind)
		}
		return do(store, standing)
	})
}

// Taken asks the server: a Goal that has a head there already is in the way.
func (s server) Taken(ctx context.Context) (string, error) {
	_, err := Ask(ctx, s.g.Stores, s.ownPlace(AccessUntouched), History.Load)
	if errors.Is(err, authority.ErrMissing) {
		return "", nil
	}
	if err == nil && s.b.Identity != "" { // a plan for a migration whose candidate this is
		return "", nil
	}
	return "tenant " + s.b.Tenant, err
}

// Load of a source that comes back makes the fenced Goal a candidate again, which takes the
// tail from the importer alone.
func (s server) Load(ctx context.Context, rows Rows) (authority.Lineage, error) {
	if s.end == Target {
		access := AccessUntouched
		if len(rows.Proved) == 0 {
			access = AccessCreate // there is probably no candidate to look for
		}
		return s.g.CopyInto(ctx, rows, s.ownPlace(access))
	}
	err := s.with(ctx, func(_ History, standing Standing) error { return standing.RecallCandidate(ctx, s.id(), s.bound()) })
	if err != nil {
		return authority.Lineage{}, err
	}
	return authority.Lineage{}, s.g.appendInto(ctx, s.ownPlace(AccessWrite), rows)
}

// Close engages the fence row.
func (s server) Close(ctx context.Context, fence string, _ func() error) error {
	return s.g.With(ctx, s.ownPlace(AccessWrite), func(store History) error {
		if direct, able := store.(interface {
			EngageFenceAtHead(ctx context.Context, fenceID string) error
		}); able {
			return direct.EngageFenceAtHead(ctx, fence)
		}
		return s.g.engage(ctx, s.ownPlace(AccessWrite), fence)
	})
}

// AwaitServer takes and releases the locks that a change of the fence needs, and so waits for transactions
// in flight. It refuses what such a change would be refused for. A store outside a server is not asked.
func AwaitServer(ctx context.Context, store Store) error {
	s, is := store.(server)
	if !is {
		return nil
	}
	return s.g.With(ctx, s.ownPlace(AccessWrite), func(store History) error {
		if led, able := store.(Led); able {
			return led.Leads(ctx)
		}
		return nil
	})
}

// Enter has nothing to move: a candidate stands in its place, and takes no writer before it
// is opened. A source must have come as far as the target.
func (s server) Enter(ctx context.Context) error {
	if s.end == Target {
		return nil
	}
	return s.with(ctx, func(store History, _ Standing) error {
		head, err := store.Load(ctx)
		if err != nil {
			return err
		}
		return endsAt(head.Cursor, s.m.Rollback.RolledBackFrom.Cursor)
	})
}

// Open lifts the fence, or lets everybody write to a candidate that ends where it was bound.
func (s server) Open(ctx context.Context, fence string) error {
	if fence != "" {
		return s.g.lift(ctx, s.ownPlace(AccessWrite), fence)
	}
	end := s.b.Cursor
	if s.end == Source && s.m.Rollback != nil {
		end = s.m.Rollback.RolledBackFrom.Cursor
	}
	return s.with(ctx, func(_ History, standing Standing) error {
		// Loaded rows have their cursor as their revision. If this one has another, the refusal names it.
		loaded := authority.Applied{Cursor: end, Revision: authority.Revision(string(s.b.Identity) + ":" + end.String())}
		err := standing.ReleaseCandidate(ctx, s.id(), loaded)
		if found, is := errors.AsType[*authority.Error](err); is && found.Reason == authority.ReasonRevisionMismatch && found.Current.Cursor == end {
			return standing.ReleaseCandidate(ctx, s.id(), found.Current)
		}
		return err
	})
}

// Leave: a retired Goal stays where it is, fenced. A candidate stays one. What another
// migration fenced is not this one's: a copy of a runtime root must not take it away.
func (s server) Leave(ctx context.Context, to Place) error {
	switch {
	case to == Retired:
		return nil
	case to == Staged:
		return s.recall(ctx)
	case s.end == Source:
		return s.stop(ctx)
	}
	return s.with(ctx, func(store History, standing Standing) error {
		if s.m.Phase == manifest.PhaseExported && s.m.Intent != nil && s.m.Intent.Command == "rollback" {
			// Writers wait, and the server checks the fence itself. Only another fence or none needs a closer look.
			_, err := standing.SetAside(ctx, s.id()+":rollback")
			if err == nil || !errors.Is(err, authority.ErrMissing) && !strings.Contains(err.Error(), authority.FenceMessage) {
				return err
			}
		}
		id, engaged, err := standing.Fence(ctx)
		if err != nil {
			return err
		}
		_, err = store.Load(ctx)
		there := err == nil || damage.Is(err)
		if !there && !errors.Is(err, authority.ErrMissing) {
			return err
		}
		if engaged && !s.ours(id) {
			if !there {
				return nil // an earlier migration's fence over an empty place
			}
			return hold.Refuse(hold.KindConflict, "fence_held",
				"the goal in the server is fenced by %s, not by this migration; its rows were left alone", id)
		}
		if !engaged {
			id = s.id()
		}
		if there && !engaged && s.m.Promotion == nil {
			if err := standing.RecallCandidate(ctx, id, s.bound()); err != nil {
				return err
			}
		}
		kept, err := standing.SetAside(ctx, id)
		if errors.Is(err, authority.ErrMissing) && !engaged {
			return nil // there never was a candidate
		}
		if err != nil || engaged {
			return err
		}
		return s.list(ctx, kept) // the place of a candidate is open now, and does not tell where it went
	})
}

// List finds a fenced Goal by the fence that still stands over its empty place.
func (s server) List(ctx context.Context, place Place) error {
	if s.end == Source || place == Staged {
		return nil
	}
	return s.with(ctx, func(store History, standing Standing) error {
		id, engaged, err := standing.Fence(ctx)
		led, able := store.(Led)
		if err != nil || !able || !engaged || !s.ours(id) {
			return err
		}
		kept, err := led.Aside(ctx)
		if err != nil || kept == "" {
			return err
		}
		return s.list(ctx, kept)
	})
}

// recall makes the Goal a candidate again. Without a row there is nothing to recall: a
// standing without a Goal would be taken for a candidate to continue with.
func (s server) recall(ctx context.Context) error {
	return s.with(ctx, func(store History, standing Standing) error {
		if _, err := store.Load(ctx); errors.Is(err, authority.ErrMissing) {
			return nil
		}
		return standing.RecallCandidate(ctx, s.id(), s.bound())
	})
}

// stop fences a source that was to come back. The rows it took are the target's and cannot
// be taken out of a history again: it is bound where it stands now.
func (s server) stop(ctx context.Context) error {
	if s.m.Phase == manifest.PhasePromoted {
		return nil // nothing was loaded yet, and the fence stands as it stood
	}
	err := s.with(ctx, func(_ History, standing Standing) error {
		return standing.FenceCandidateOf(ctx, s.id(), s.m.Rollback.RolledBackFrom.Cursor)
	})
	if err != nil {
		return err
	}
	p, err := s.g.Prove(ctx, s.ownPlace(AccessUntouched), nil, authority.Bookmark{})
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
func (s server) Return(ctx context.Context) error {
	if s.end == Source {
		return nil
	}
	return s.with(ctx, func(store History, standing Standing) error {
		if _, err := store.Load(ctx); !errors.Is(err, authority.ErrMissing) {
			return err // it was brought back, or never was set aside
		}
		kept, err := standing.SetAside(ctx, s.id()+":rollback") // set aside already, it says under which id
		if err != nil {
			return err
		}
		_, err = standing.BringBack(ctx, kept)
		return err
	})
}

// Settle has nothing to set aside. Of a target that was released it tells the server that this is on
// record. The Goal is live whatever comes of that, so nothing may fail with it.
func (s server) Settle(ctx context.Context) error {
	if s.end == Source {
		return nil
	}
	_ = s.g.With(ctx, s.ownPlace(AccessWrite), func(store History) error {
		if led, able := store.(Led); able {
			return led.Confirm(ctx)
		}
		return nil
	})
	return nil
}

// quarantined is what the database keeps under an id.
func (s server) quarantined(id string) Ref {
	ref := s.ownPlace(AccessUntouched)
	ref.CandidateID, ref.Quarantine = "", id
	return ref
}

// kept is the id of the record's last quarantine of this store, empty when there is none.
func (s server) kept() string {
	for _, q := range slices.Backward(s.m.Quarantine) {
		if id, ours := strings.CutPrefix(q.Where, string(s.b.Kind)+":"); ours && q.Kind == s.b.Kind {
			return id
		}
	}
	return ""
}

func (s server) list(ctx context.Context, kept string) error {
	at, seal, err := lastSeal(ctx, s.g, s.quarantined(kept))
	if err != nil {
		return err
	}
	s.note(manifest.Quarantined{Where: string(s.b.Kind) + ":" + kept, SHA256: seal, Cursor: at})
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
