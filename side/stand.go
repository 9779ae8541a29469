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
	seen := Stand{Name: g.Where(inPlace), Err: err}
	if err != nil {
		return seen
	}
	if legacyFiles, is := store.(files); is {
		return legacyFiles.stand(seen)
	}
	if inPlace.Path == "" {
		seen.At = []Place{OwnPlace}
		return ask(ctx, g, inPlace, seen, m)
	}
	var found []Ref
	for _, place := range whereabouts(m, end) {
		ref, err := store.Ref(place, AccessUntouched)
		there := false
		if err == nil {
			there, err = Exists(ref.Path)
		}
		if err != nil {
			seen.Err = err
			return seen
		}
		if there {
			found, seen.At = append(found, ref), append(seen.At, place)
		}
	}
	// A backup laid over a later root brings a staged copy back beside the quarantined one; LoopX sees neither.
	if len(found) > 1 && end == Target && (!slices.Contains(seen.At, OwnPlace) || displaces(ctx, g, m)) {
		found, seen.At = found[:1], seen.At[:1]
	}
	switch len(found) {
	case 0:
		return seen
	case 1:
		seen.Name = g.Where(found[0])
	}
	return ask(ctx, g, found[0], seen, m)
}

// whereabouts are the places where one end of a migration may be, in the order in which it leaves
// them.
func whereabouts(m *manifest.Manifest, end End) []Place {
	switch {
	case end == Target:
		return []Place{Staged, Quarantine, OwnPlace}
	case m.Phase == manifest.PhaseExported || m.Phase == manifest.PhaseRolledBack:
		return []Place{Staged, OwnPlace}
	}
	return []Place{Retired, OwnPlace}
}

// ask takes what a store answers to one question. Of a server it also compares the last step there with m.
func ask(ctx context.Context, g *Goal, ref Ref, seen Stand, m *manifest.Manifest) Stand {
	known, _ := g.Folder.Seen() // a damaged file is a state of its own, and says nothing against this store
	ref.Marked = known.Cursor
	glance, err := g.Stores.Glance(ctx, ref)
	if seen.Mark = glance.Mark; ref.Kind == authority.KindFile {
		seen.Mark = string(glance.End.Revision)
	}
	if err == nil && seen.At[0] == OwnPlace && glance.Candidate == "" {
		seen.Missing, _, err = Missing(ctx, g, ref, glance, known)
	}
	seen.Other = ref.Kind == authority.KindSQLite && seen.Missing > 0 && glance.End.Cursor >= known.Cursor
	seen.Asked, seen.Err = true, err
	seen.Identity, seen.End, seen.Fence, seen.Lacks = glance.Identity, glance.End, glance.Fence, glance.Lacks
	seen.Lead, seen.LeadName, seen.Went = glance.Lead, glance.LeadName, glance.Went
	if seen.Fence == "" && glance.Candidate != "" {
		seen.Fence = glance.Candidate // only the importer writes
	}
	root, _, err := g.Folder.Root()
	own := err == nil && root.ID != "" && root.ID == glance.Lead
	older := own && m.Lead != nil && glance.LeadEpoch < m.Lead.Epoch
	seen.Ahead = older || own && !m.Lead.Knows(glance.LeadEpoch, glance.LeadStep)
	seen.Rewound = older && glance.LeadStep != "" // after a claim, earlier releases kept the epoch of the lost server
	seen.Superseded = !own && g.Folder.Supersedes(root, glance.Lead)
	return seen
}

// stand: legacy files have no head. Their end is the bound one while they say what was kept of
// them, and one cursor more when they do not.
func (s files) stand(seen Stand) Stand {
	seen.At, seen.Name = []Place{OwnPlace}, "legacy files"
	seen.Asked, seen.Identity, seen.End = true, s.b.Identity, authority.Applied{Cursor: s.b.Cursor, Revision: s.b.Revision}
	if s.g.Registration.StateFile == "" {
		return seen // LoopX knows where they are, and nothing is known against them
	}
	if back := s.m.Rollback; back != nil && (s.m.Phase == manifest.PhaseExported || s.m.Phase == manifest.PhaseRolledBack) {
		seen.End = authority.Applied{Cursor: back.RolledBackFrom.Cursor}
	}
	frozen, load := s.m.Kept != nil && s.m.Promotion == nil, s.g.AdmitFiles
	if frozen {
		load = s.g.LoadFiles
	}
	live, err := load()
	tooLarge := errors.Is(err, system.ErrTooLong) // LoopX has no such limits, so that is no damage
	if err != nil && !tooLarge {
		seen.Err = err
	} else if frozen && (tooLarge || live.Digest() != s.m.Kept.Files) {
		seen.End = authority.Applied{Cursor: s.b.Cursor + 1}
	}
	return seen
}
