package side

import (
	"bytes"
	"context"
	"errors"
	"fmt"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/internal/system"
	"github.com/loopx-project/loopx-migrate/legacy"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// Trip is a write on a store that nobody may write to.
type Trip struct {
	Where       string
	Cursor      authority.Cursor // of the first row that should not be there
	OperationID string
	Detail      string
}

// Tripped looks at the store that nobody may write to now: the source, which a freeze fenced
// and a promotion retired. While a step is unfinished it is at neither place for certain. What
// was changed before its end is seen only where all of it is read.
func (g *Goal) Tripped(ctx context.Context, m *manifest.Manifest, whole bool) ([]Trip, error) {
	if m == nil || m.Intent != nil {
		return nil, nil
	}
	source := g.Store(m, Source)
	if markdown, isMarkdown := source.(markdownStore); isMarkdown {
		return markdown.findForbiddenWrites()
	}
	switch m.Phase {
	case manifest.PhaseFrozen, manifest.PhaseImported, manifest.PhaseVerified, manifest.PhasePromoted:
	default:
		return nil, nil
	}
	ref, err := source.Now(AccessUntouched)
	if err != nil {
		return nil, err
	}
	var trips []Trip
	if !m.Final() || ref.Path == "" { // prune removes no rows of a server
		trips, err = g.TripAt(ctx, m, ref, whole)
	}
	if err != nil || m.Phase != manifest.PhasePromoted || ref.Path == "" {
		return trips, err
	}
	if v := fence.ReadSelector(g.Place).Selection; v != nil && v.Provider == m.Source.Kind && v.StoreIdentity != m.Target.Identity {
		return trips, nil // LoopX's own migration brought the Goal there
	}
	inPlace, err := source.Ref(OwnPlace, AccessUntouched)
	if err != nil {
		return nil, err
	}
	there, err := Exists(inPlace.Path)
	if there {
		trips = append(trips, Trip{Where: g.Where(inPlace),
			Detail: "there is a store at LoopX's place again; this migration had moved it away"})
	}
	return trips, err
}

// findForbiddenWrites: until the promotion the legacy files must say what was kept of them; prose may
// change. Afterwards they are display, and only what was kept is watched.
func (s markdownStore) findForbiddenWrites() ([]Trip, error) {
	if s.m.Kept == nil || s.m.Phase.Closed() || s.m.Phase == manifest.PhasePlanned || s.m.Final() {
		return nil, nil
	}
	kept, err := readSavedCopy(s.frozenCopyPath(), s.m.Kept.SHA256)
	if err != nil {
		return []Trip{{Where: s.m.Kept.Where, Detail: "the copy of the Markdown files is not what was kept"}}, nil //nolint:nilerr // named as a trip
	}
	if s.m.Promotion != nil || s.g.Registration.StateFile == "" {
		return nil, nil
	}
	live, err := s.g.LoadFiles()
	if errors.Is(err, system.ErrTooLong) {
		return []Trip{{Where: "legacy files", Detail: "a file has grown behind the fence until it cannot be read"}}, nil
	}
	if err != nil {
		return nil, err
	}
	live.Mode = kept.Files.Mode
	before, errBefore := legacy.Inspect(kept.Files, s.g.now()).Projection()
	now, errNow := legacy.Inspect(live, s.g.now()).Projection()
	if errBefore == nil && errNow == nil && bytes.Equal(before, now) {
		return nil, nil
	}
	return []Trip{{Where: "legacy files", Detail: "Todos or leases were written behind the fence"}}, nil
}

// TripAt looks at the source, wherever it stands: at all of its rows, or only whether it still
// ends where it was bound. A store that does not is audited from there, to name the write.
func (g *Goal) TripAt(ctx context.Context, m *manifest.Manifest, ref Ref, whole bool) ([]Trip, error) {
	if !whole && g.endsAtPinnedCommit(ctx, ref, m.Source) {
		return nil, nil
	}
	from := &m.Source.End
	if whole {
		if known, ok := g.cachedLineage(ctx, ref, m.Source.Cursor); ok && known.Logical == m.Source.LogicalDigest {
			return nil, nil
		}
		from = nil
	}
	where := g.Where(ref)
	var first *Trip
	lineage, err := g.Reread(ctx, ref, from, func(row authority.Row) error {
		if row.Cursor > m.Source.Cursor && first == nil {
			first = &Trip{Where: where, Cursor: row.Cursor, OperationID: row.OperationID,
				Detail: "a commit on a store that is fenced or retired"}
		}
		return nil
	})
	class, reason := authority.ReasonOf(err)
	switch {
	case ctx.Err() != nil: // whoever stopped the look is no writer
		return nil, ctx.Err()
	case errors.Is(err, authority.ErrMissing) || err == nil && lineage.End.Cursor == 0:
		return []Trip{{Where: where, Detail: "the store that is fenced or retired is gone"}}, nil
	case class == authority.ClassFailed || class == authority.ClassUnavailable:
		return []Trip{{Where: where, Detail: fmt.Sprintf("the retired store no longer verifies (%s)", reason)}}, nil
	case err != nil:
		return nil, err
	case first != nil:
		return []Trip{*first}, nil
	case lineage.End.Cursor != m.Source.Cursor || lineage.Logical != m.Source.LogicalDigest:
		return []Trip{{Where: where, Cursor: lineage.End.Cursor, Detail: "the retired store is not where it was left"}}, nil
	}
	return nil, nil
}
