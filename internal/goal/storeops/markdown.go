package storeops

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/failure/hold"
	"github.com/loopx-project/loopx-migrate/internal/format/markdown"
	"github.com/loopx-project/loopx-migrate/internal/format/registry"
	"github.com/loopx-project/loopx-migrate/internal/goal/records"
	"github.com/loopx-project/loopx-migrate/internal/store/driver"
	"github.com/loopx-project/loopx-migrate/internal/system"
	"github.com/loopx-project/loopx-migrate/internal/system/atomicfile"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// markdownStore is a Goal's Markdown files, which never move. A freeze saves a copy of them in one
// file and engages the writer fence. From then on the saved copy serves as the source. A rollback
// rewrites the files in place.
type markdownStore struct{ baseStore }

// Traits reports that Markdown files have no history.
func (s markdownStore) Traits() StoreTraits { return StoreTraits{IsMarkdown: true} }

func (s markdownStore) frozenCopyPath() string {
	return filepath.Join(s.g.Folder.Frozen(s.m.MigrationID), "files.json")
}

func (s markdownStore) rollbackCopyPath() string {
	return filepath.Join(s.g.Folder.Staging(s.m.MigrationID), "return", "files.json")
}

// preRollbackCopyPath returns where a rollback saves the files that it replaces.
func (s markdownStore) preRollbackCopyPath() string {
	operation := authority.DigestOf([]byte(s.m.Rollback.OperationID)).String()[:16]
	return filepath.Join(s.g.Folder.Frozen(s.m.MigrationID), "before-rollback-"+operation+".json")
}

// Ref refers to the live files before the freeze. Afterwards it refers to their saved copy, because
// prose in the live files may still be edited. For Staged it refers to the files that a rollback has
// rendered, and leaves Ref.Retained empty because only their head is compared.
func (s markdownStore) Ref(place Location, _ driver.Access) (driver.Ref, error) {
	ref := driver.Ref{Kind: s.binding.Kind, Goal: s.g.Place.GoalID(), Identity: s.binding.Identity}
	ref.Live.FirstRules = s.findImport().importedByFirstRelease()
	if place == Staged {
		ref.Path = s.rollbackCopyPath()
		return ref, nil
	}
	if s.m.Fence == nil || s.m.Kept == nil {
		r := s.g.Registration
		ref.Live = driver.MarkdownFiles{Root: s.g.Place.Root(), StateFile: r.StateFile, EventLogs: r.EventLogs, Mode: targetHandoffMode(s.m)}
	} else {
		ref.Path = s.frozenCopyPath()
	}
	if s.m.Retained != nil {
		ref.Retained = s.retainedArchivePath()
	}
	return ref, nil
}

// targetHandoffMode returns the handoff mode to which the migration switches the Goal, or "" if the
// mode stays.
func targetHandoffMode(m *manifest.Manifest) string {
	if m.Mode == nil {
		return ""
	}
	return m.Mode.To
}

// CurrentRef always returns the default location, because Markdown files do not move.
func (s markdownStore) CurrentRef(access driver.Access) (driver.Ref, error) {
	return s.Ref(DefaultLocation, access)
}

// FindOccupant never reports an obstacle, because Markdown files are rewritten in place.
func (s markdownStore) FindOccupant(context.Context) (string, error) { return "", nil }

// MoveBack does nothing, because Markdown files do not move.
func (s markdownStore) MoveBack(context.Context) error { return nil }

// CleanUp does nothing, because Markdown files leave no retired store to quarantine.
func (s markdownStore) CleanUp(context.Context) error { return nil }

// RecordSetAside does nothing, because Markdown files are never quarantined.
func (s markdownStore) RecordSetAside(context.Context, Location) error { return nil }

func (s markdownStore) recordedWriterFence() (fence.ColdImport, bool) {
	if s.m.Fence == nil || s.m.Fence.Import == nil {
		return fence.ColdImport{}, false
	}
	return fence.ColdImport{OperationID: s.m.Fence.Import.OperationID, Plan: s.m.Fence.Import.PlanDigest}, true
}

// Fence saves a copy of the files, engages the writer fence, and checks that the files still match
// the copy. The caller holds all of LoopX's locks. It must also have frozen the selector, because the
// writer fence alone would send LoopX to an empty store. If an earlier run died before engaging the
// fence, writers may have changed the files since, so Fence refreshes the copy.
func (s markdownStore) Fence(_ context.Context, _ string, save func() error) error {
	writerFence, _ := s.recordedWriterFence()
	engaged, err := writerFence.IsEngaged(s.g.Place)
	if err != nil {
		return err
	}
	if !engaged {
		if err := s.saveCopyIfChanged(writerFence, save); err != nil {
			return err
		}
		engage := writerFence.Engage
		if s.usesOldestFormats() {
			engage = writerFence.EngageOldest
		}
		if err := engage(s.g.Place); err != nil {
			return err
		}
	}
	live, err := s.g.LoadFiles()
	if err != nil {
		return err
	}
	if live.Digest() != s.m.Kept.Files {
		return failure.Refuse(failure.KindUnproved, "source_moved_while_frozen",
			"the Markdown files changed while they were fenced: a program writes without a lock")
	}
	return nil
}

func (s markdownStore) usesOldestFormats() bool { return s.m.Intent != nil && s.m.Intent.OldestFormats }

var _ driver.OriginalsKeeper = markdownStore{}

// KeepAhead saves the copy of the files before the freeze, so that Fence need not write it during
// the downtime unless the files have changed.
func (s markdownStore) KeepAhead() error {
	live, err := s.g.LoadFiles()
	if err != nil {
		return err
	}
	live.Mode = targetHandoffMode(s.m)
	return s.writeFrozenCopy(s.newSavedCopy(live, fence.ColdImport{OperationID: s.m.Intent.OperationID, Plan: s.m.Intent.PlanDigest}))
}

func (s markdownStore) newSavedCopy(live markdown.Files, writerFence fence.ColdImport) markdown.Kept {
	return markdown.Kept{Files: live, OperationID: writerFence.OperationID, Plan: writerFence.Plan, OldestContract: s.usesOldestFormats()}
}

// hasSavedCopy reports whether the manifest records a saved copy with this content. Lock files may
// differ.
func (s markdownStore) hasSavedCopy(want markdown.Kept) bool {
	if s.m.Kept == nil || s.m.Kept.Files != want.Files.Digest() {
		return false
	}
	have, err := readSavedCopy(s.frozenCopyPath(), s.m.Kept.SHA256)
	same := func(a, b markdown.LeaseEntry) bool { return a.Name == b.Name && bytes.Equal(a.Bytes, b.Bytes) }
	return err == nil && have.OperationID == want.OperationID && have.Plan == want.Plan && have.OldestContract == want.OldestContract &&
		have.Files.Mode == want.Files.Mode && slices.EqualFunc(have.Files.Validations, want.Files.Validations, same)
}

// saveCopyIfChanged reads the files under LoopX's locks. Unless the manifest already records a copy
// with that content, it writes one and saves the manifest.
func (s markdownStore) saveCopyIfChanged(writerFence fence.ColdImport, save func() error) error {
	live, err := RecheckMarkdown(s.g, s.m)
	if found := failure.AsRefusal(err); err != nil && len(found.Holds) > 0 {
		refusal := failure.Refuse(failure.KindUnproved, found.Reason, "the Markdown files were written while the selector was frozen, "+
			"before the writer fence was in place, and now have %d hold(s)", len(found.Holds))
		refusal.Holds = found.Holds
		return refusal
	}
	if err != nil {
		return err
	}
	saved := s.newSavedCopy(live, writerFence)
	if s.hasSavedCopy(saved) {
		return nil
	}
	if err := s.writeFrozenCopy(saved); err != nil {
		return err
	}
	return save()
}

func (s markdownStore) writeFrozenCopy(saved markdown.Kept) (err error) {
	s.m.Kept, err = s.g.WriteSavedCopy(s.frozenCopyPath(), saved)
	// Cache that the current import rules apply to this copy, so that importedByFirstRelease need not
	// read the copy during the downtime.
	if err == nil {
		lastImportRules.Store(&importRulesCacheEntry{kept: s.m.Kept.SHA256})
	}
	return err
}

// Unfence lifts the writer fence.
func (s markdownStore) Unfence(context.Context, string) error {
	if records.IsExport(s.m) {
		return s.liftExportedFence()
	}
	if writerFence, engaged := s.recordedWriterFence(); engaged {
		return writerFence.Lift(s.g.Place)
	}
	return nil
}

// WriteSavedCopy saves a copy of Markdown files as one file at path, and returns its entry for the
// manifest.
func (g *Goal) WriteSavedCopy(path string, saved markdown.Kept) (*manifest.SavedCopy, error) {
	text, err := saved.Encode()
	if err == nil {
		err = checkSizeForReadBack(path, text)
	}
	if err != nil {
		return nil, err
	}
	if err := atomicfile.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		return nil, err
	}
	if err := atomicfile.Replace(path, 0o600, text); err != nil {
		return nil, fmt.Errorf("save a copy of the Markdown files: %w", err)
	}
	return &manifest.SavedCopy{Where: g.Place.Rel(path), SHA256: authority.DigestOf(text), Files: saved.Files.Digest(),
		State: authority.DigestOf(saved.Files.State), Leases: len(saved.Files.Leases)}, nil
}

// readSavedCopy reads a saved copy of Markdown files, and checks it against digest unless that is
// zero.
func readSavedCopy(path string, digest authority.Digest) (markdown.Kept, error) {
	text, err := system.ReadFile(path)
	if err != nil {
		return markdown.Kept{}, err
	}
	if !digest.IsZero() && authority.DigestOf(text) != digest {
		return markdown.Kept{}, markdown.ErrKept
	}
	return markdown.DecodeKept(text)
}

// SuggestMode returns the handoff mode to request when the Goal is migrated from its Markdown
// files, or "" if it can keep its mode.
func SuggestMode(g *Goal) string {
	live, err := g.AdmitFiles()
	if err != nil {
		return "" // the preview reports the error
	}
	return hold.SuggestMode(live)
}

// LoadFiles reads the live Markdown files, whatever their size. The result's LockHolder is set only
// if a program other than loopx-migrate holds their lock.
func (g *Goal) LoadFiles() (markdown.Files, error) {
	return g.loadMarkdownFiles(markdown.LoadUnlimited)
}

// AdmitFiles is LoadFiles for a migration that has not begun: it refuses files that exceed the size
// limits.
func (g *Goal) AdmitFiles() (markdown.Files, error) { return g.loadMarkdownFiles(markdown.Load) }

func (g *Goal) loadMarkdownFiles(load func(authority.Place, string, map[string]string) (markdown.Files, error)) (markdown.Files, error) {
	if g.Registration.StateFile == "" && g.Registration.Path != "" {
		return markdown.Files{}, failure.Refuse(failure.KindUsage, "state_file_required", registry.NoStateFile).
			WithRemedy(registry.NoStateFileRemedy)
	}
	if g.Registration.StateFile == "" {
		return markdown.Files{}, failure.Refuse(failure.KindUsage, "state_file_required",
			"the path of the Goal's state file is unknown: give --registry or --state-file")
	}
	live, err := load(g.Place, g.Registration.StateFile, g.Registration.EventLogs)
	live.LockHolder = hold.ForeignHolder(live.LockHolder)
	if errors.Is(err, markdown.ErrMoving) {
		return live, &failure.Refusal{Kind: failure.KindUnreachable, Reason: "source_busy",
			Sentence: "the Markdown files are being written", Err: err}
	}
	return live, err
}

// RecheckMarkdown reads the live Markdown files again, and returns a refusal if they now have a hold
// that the operator has not accepted. The caller holds LoopX's locks.
func RecheckMarkdown(g *Goal, m *manifest.Manifest) (markdown.Files, error) {
	live, err := g.LoadFiles()
	if err != nil {
		return live, err
	}
	live.Mode = targetHandoffMode(m)
	goal := markdown.Inspect(live, g.now())
	holds := hold.Files(goal, g.Place.GoalID(), g.Registration)
	if head, err := goal.Projection(); err == nil {
		holds = hold.OncePerRecord(append(holds, hold.Head(head, g.Place.GoalID(), "")...))
	}
	if holds = hold.Unaccepted(holds, m.Accepted, true); len(holds) == 0 {
		return live, nil
	}
	refusal := failure.Refuse(failure.KindRefused, holds[0].Code, "the Markdown files were changed since the preview, "+
		"and now have %d hold(s); nothing was fenced", len(holds))
	refusal.Holds = holds
	return live, refusal
}
