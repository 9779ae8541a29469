package side

import (
	"context"
	"errors"
	"slices"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/system"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// Stand is where a store was found and what it answers to one question. It is no audit.
type Stand struct {
	// At are the places where something stands that may be the store, in the order in which it
	// leaves them. A store in a server is always at LoopX's place.
	At   []Place
	Name string // where it is, as a hold names it: LoopX's place if it is in two, or nowhere
	// Asked is whether the store was asked; Err is why it did not answer.
	Asked      bool
	Err        error
	Identity   authority.Identity
	End        authority.Applied
	Fence      string // id of the fence inside it, empty for none
	Lacks      string // the right that its server refused
	Mark       string // digest of its newest commit, where it keeps one
	Other      bool   // it has another commit than this host saw there
	Lead       string // id of the runtime root that leads the Goal in a server
	LeadName   string
	Went       authority.Kind   // where that root took a Goal that is fenced there
	Ahead      bool             // the server's last step for this runtime root is not the manifest's
	Missing    authority.Cursor // how many commits it lacks at least, of those that this host saw there
	Rewound    bool             // Ahead, and the server is the older of the two
	Superseded bool             // this runtime root took ownership from the one that Lead names
}

// Stands looks where one end of a migration is, and asks it. A source that comes back is
// looked for where it is built, or at LoopX's place, as soon as the record says that it is complete.
func (g *Goal) Stands(ctx context.Context, m *manifest.Manifest, end End) Stand {
	store := g.Store(m, end)
	inPlace, err := store.Ref(OwnPlace, AccessUntouched)
	result := Stand{Name: g.Where(inPlace), Err: err}
	if err != nil {
		return result
	}
	if markdown, is := store.(markdownStore); is {
		return markdown.locate(result)
	}
	if inPlace.Path == "" {
		result.At = []Place{OwnPlace}
		return queryStore(ctx, g, inPlace, result, m)
	}
	var found []Ref
	for _, place := range possiblePlaces(m, end) {
		ref, err := store.Ref(place, AccessUntouched)
		there := false
		if err == nil {
			there, err = Exists(ref.Path)
		}
		if err != nil {
			result.Err = err
			return result
		}
		if there {
			found, result.At = append(found, ref), append(result.At, place)
		}
	}
	// A backup laid over a later root brings a staged copy back beside the quarantined one; LoopX sees neither.
	if len(found) > 1 && end == Target && (!slices.Contains(result.At, OwnPlace) || canDisplace(ctx, g, m)) {
		found, result.At = found[:1], result.At[:1]
	}
	switch len(found) {
	case 0:
		return result
	case 1:
		result.Name = g.Where(found[0])
	}
	return queryStore(ctx, g, found[0], result, m)
}

// possiblePlaces are the places where one end of a migration may be, in the order in which it leaves
// them.
func possiblePlaces(m *manifest.Manifest, end End) []Place {
	switch {
	case end == Target:
		return []Place{Staged, Quarantine, OwnPlace}
	case m.Phase == manifest.PhaseExported || m.Phase == manifest.PhaseRolledBack:
		return []Place{Staged, OwnPlace}
	}
	return []Place{Retired, OwnPlace}
}

// queryStore takes what a store answers to one question. Of a server it also compares the last step there with m.
func queryStore(ctx context.Context, g *Goal, ref Ref, result Stand, m *manifest.Manifest) Stand {
	known, _ := g.Folder.Seen() // a damaged file is a state of its own, and says nothing against this store
	ref.Marked = known.Cursor
	glance, err := g.Stores.Glance(ctx, ref)
	if result.Mark = glance.Mark; ref.Kind == authority.KindFile {
		result.Mark = string(glance.End.Revision)
	}
	if err == nil && result.At[0] == OwnPlace && glance.Candidate == "" {
		result.Missing, _, err = Missing(ctx, g, ref, glance, known)
	}
	result.Other = ref.Kind == authority.KindSQLite && result.Missing > 0 && glance.End.Cursor >= known.Cursor
	result.Asked, result.Err = true, err
	result.Identity, result.End, result.Fence, result.Lacks = glance.Identity, glance.End, glance.Fence, glance.Lacks
	result.Lead, result.LeadName, result.Went = glance.Lead, glance.LeadName, glance.Went
	if result.Fence == "" && glance.Candidate != "" {
		result.Fence = glance.Candidate // only the importer writes
	}
	root, _, err := g.Folder.Root()
	own := err == nil && root.ID != "" && root.ID == glance.Lead
	older := own && m.Lead != nil && glance.LeadEpoch < m.Lead.Epoch
	result.Ahead = older || own && !m.Lead.Knows(glance.LeadEpoch, glance.LeadStep)
	result.Rewound = older && glance.LeadStep != "" // after a claim, earlier releases kept the epoch of the lost server
	result.Superseded = !own && g.Folder.Supersedes(root, glance.Lead)
	return result
}

// locate: legacy files have no head. Their end is the bound one while they say what was kept of
// them, and one cursor more when they do not.
func (s markdownStore) locate(result Stand) Stand {
	result.At, result.Name = []Place{OwnPlace}, "legacy files"
	result.Asked, result.Identity, result.End = true, s.binding.Identity, authority.Applied{Cursor: s.binding.Cursor, Revision: s.binding.Revision}
	if s.g.Registration.StateFile == "" {
		return result // LoopX knows where they are, and nothing is known against them
	}
	if back := s.m.Rollback; back != nil && (s.m.Phase == manifest.PhaseExported || s.m.Phase == manifest.PhaseRolledBack) {
		result.End = authority.Applied{Cursor: back.RolledBackFrom.Cursor}
	}
	frozen, load := s.m.Kept != nil && s.m.Promotion == nil, s.g.AdmitFiles
	if frozen {
		load = s.g.LoadFiles
	}
	live, err := load()
	tooLarge := errors.Is(err, system.ErrTooLong) // LoopX has no such limits, so that is no damage
	if err != nil && !tooLarge {
		result.Err = err
	} else if frozen && (tooLarge || live.Digest() != s.m.Kept.Files) {
		result.End = authority.Applied{Cursor: s.binding.Cursor + 1}
	}
	return result
}
