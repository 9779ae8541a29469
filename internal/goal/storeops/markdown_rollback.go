package storeops

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"
	"strings"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/canonical"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/failure/hold"
	"github.com/loopx-project/loopx-migrate/internal/format/markdown"
	"github.com/loopx-project/loopx-migrate/internal/system"
	"github.com/loopx-project/loopx-migrate/internal/system/faultio"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// rollbackFiles is the result of rendering the target's head into the Markdown files for a
// rollback.
type rollbackFiles struct {
	live     markdown.Files // the files before the rollback
	result   markdown.Files // the files after the rollback
	rendered markdown.Returned
	holds    []hold.Hold
	// restoredLeases names the lease files that were written despite the fence, and that the
	// rollback replaces.
	restoredLeases []string
	// hasOriginals is false for an export that has no saved copy to compare the lease files with.
	hasOriginals bool
}

// renderFilesForRollback renders the target's head into the Markdown files, in memory. The result's
// holds report what Markdown cannot express and what the operator must accept. If the head cannot be
// rendered at all, the result has no files.
func (s markdownStore) renderFilesForRollback(head authority.Canonical) (r rollbackFiles, err error) {
	originals, err := s.loadOriginals()
	if err != nil {
		return r, err
	}
	r.hasOriginals = originals != nil
	if r.live, err = s.g.LoadFiles(); err != nil {
		return r, err
	}
	if FilesAreNewer(s.g, s.m, authority.DigestOf(head)) {
		r.result = *originals // only for the comparison with the store; nothing is written
		r.holds = []hold.Hold{{Code: NewerFilesKept, Record: "state_file", Acceptable: true,
			Detail: "the Markdown files hold newer work, and the store is as it was imported; if accepted, the files stay as they are"}}
		return r, nil
	}
	r.live.FirstRules = s.findImport().importedByFirstRelease()
	base := r.live
	lost := markdown.RestoreProse(markdown.UndoFormatting(r.live.State, head), s.readStateFileCopies(originals))
	if lost.Restored != nil {
		base.State, base.StateMissing = lost.Restored, false
	}
	var edited []hold.Hold
	savedState := lost.Redundant
	var remedies map[string]string
	if originals == nil {
		remedies = remediesInLiveFiles
		r.rendered, err = s.renderIntoDisplay(base, head)
	} else {
		savedState = slices.Concat(savedState, originals.State)
		base.Mode = originals.Mode
		if !sameLeases(*originals, r.live) {
			names, written := revertLeasesInMemory(&base, *originals)
			r.restoredLeases, r.holds = names, append(r.holds, written)
		}
		r.rendered, edited, err = s.renderIntoBestStateFile(*originals, base, head)
	}
	if err != nil {
		r.holds = append(r.holds, holdsOfFailedRendering(err, s.g.Place.GoalID(), remedies)...)
		return r, nil
	}
	r.holds = append(r.holds, edited...)
	var imported []byte
	if originals != nil {
		imported = originals.State
	}
	for _, finding := range slices.Concat(r.rendered.Findings, markdown.FindEndlessWaits(head, imported)) {
		r.holds = append(r.holds, holdOfRollbackFinding(finding, s.g.Place.GoalID()))
	}
	r.result = base.With(r.rendered)
	if !bytes.Equal(r.result.State, r.live.State) {
		r.holds = append(r.holds, StateFileHolds(s.g)...)
	}
	if !slices.ContainsFunc(r.holds, holdCoversEditedStateFile) {
		r.holds = append(r.holds, holdsOfDroppedLines(r.live.State, r.result.State, savedState, head)...)
	}
	r.result.Mode = canonical.Text(canonical.Member(head, "handoff_mode")) // files and store are compared in the head's mode
	return r, nil
}

// holdsOfDroppedLines returns a hold if the live state file has Todos or prose that the result lacks.
func holdsOfDroppedLines(live, result, saved []byte, head authority.Canonical) []hold.Hold {
	var dropped []string
	if lines := findTodosAddedToStateFile(live, result, head); lines != nil {
		const format = "%d Todo(s) in the state file are not in the store (first at line %d)"
		dropped = append(dropped, fmt.Sprintf(format, len(lines), lines[0]))
	}
	lines := markdown.LostProse(live, result, saved)
	if lines != nil { // most files need no second reading
		lines = markdown.LostProse(markdown.UndoFormatting(live, head), result, saved)
	}
	if lines != nil {
		const format = "%d line(s) of prose among the state file's Todos cannot be kept (first at line %d)"
		dropped = append(dropped, fmt.Sprintf(format, len(lines), lines[0]))
	}
	if dropped == nil {
		return nil
	}
	detail := strings.Join(dropped, ", and ") +
		"; if accepted, they are left out, and the current file is saved in the migration folder"
	return []hold.Hold{{Code: stateFileEdited, Record: "state_file", Acceptable: true, Detail: detail}}
}

// findTodosAddedToStateFile returns the lines of the Todos that only the live state file has.
func findTodosAddedToStateFile(live, result []byte, head authority.Canonical) []int {
	if markdown.Strays(live, result, head) == nil {
		return nil
	}
	return markdown.Strays(markdown.UndoFormatting(live, head), result, head)
}

const stateFileEdited = "state_file_edited"

func holdCoversEditedStateFile(h hold.Hold) bool {
	return h.Code == stateFileEdited || h.Code == NewerFilesKept
}

// addChangedTodos names the Todos whose edits in the state file are lost. The file has only one hold, since one
// acceptance covers all of its edits.
func (r *rollbackFiles) addChangedTodos(ids []string) {
	if len(ids) == 0 {
		return
	}
	changed := describeStrayWork(markdown.Stray{Changed: ids})
	switch i := slices.IndexFunc(r.holds, holdCoversEditedStateFile); {
	case i < 0:
		detail := "an edit of the state file " + changed +
			"; if accepted, the store's version wins, and the current file is saved in the migration folder"
		edited := hold.Hold{Code: stateFileEdited, Record: "state_file", Acceptable: true, Detail: detail}
		r.holds = append(r.holds, edited)
	case r.holds[i].Code == stateFileEdited:
		r.holds[i].Detail += "; the store's version also replaces an edit that " + changed
	}
}

// renderIntoBestStateFile renders the head of a rollback into a state file. It
// prefers the live file, whose prose may have been edited, and strips the Todo sections that were
// rendered into it since the promotion.
//
// It takes the Todo sections of the saved copy in two cases: the live file has lost Todo lines that were never
// imported, or the head cannot be rendered into it. If the prose of the two files differs, that raises a hold. The
// saved copy's prose replaces the live file's only if nothing can be rendered into that.
func (s markdownStore) renderIntoBestStateFile(
	kept, live markdown.Files,
	head authority.Canonical,
) (rendered markdown.Returned, holds []hold.Hold, err error) {
	known := knownValidations(kept, live)
	renderInto := func(state []byte) (markdown.Returned, error) {
		base := live
		base.State, base.StateMissing = state, false
		return markdown.RollBack(base, head, known, s.g.now())
	}
	saved := markdown.WithLineEndsOf(live.State, kept.State)
	if bytes.Equal(live.State, saved) {
		rendered, err = renderInto(saved)
		return rendered, nil, err
	}
	shown := markdown.UndoFormatting(live.State, head)
	state := markdown.Undisplayed(saved, shown)
	if markdown.KeepsOutside(saved, state) {
		if rendered, err = renderInto(state); err == nil {
			return rendered, nil, nil
		}
	}
	if rendered, err = renderInto(saved); err != nil || markdown.SameNarrative(saved, shown) {
		return rendered, nil, err
	}
	edited := hold.Hold{Code: stateFileEdited, Record: "state_file", Acceptable: true}
	withOwnProse, errOwn := renderInto(markdown.WithTodosOf(state, saved))
	if errOwn == nil {
		edited.Detail = "the state file's Todo rows were edited since the freeze in a way that cannot be kept; " +
			"if accepted, they are written anew, its prose stays, and the edited file is saved in the migration folder"
		return withOwnProse, []hold.Hold{edited}, nil
	}
	edited.Detail = "the Todos cannot be written into the state file (" + failure.FirstLine(errOwn) + "); " +
		"if accepted, the copy from the freeze replaces it, so that every later edit of its prose is undone, " +
		"and the edited file is saved in the migration folder"
	edited.Remedy = "correct the state file"
	return rendered, []hold.Hold{edited}, nil
}

func sameLeases(kept, live markdown.Files) bool {
	bare := func(f markdown.Files) authority.Digest {
		return markdown.Files{Goal: f.Goal, Leases: f.Leases, LifecycleFences: f.LifecycleFences}.Digest()
	}
	return bare(kept) == bare(live)
}

// RollbackHolds returns the holds against a rollback. They always include those of [LiveStoreHolds]. A rollback
// to Markdown files also has holds for the parts of the head that Markdown cannot express, and for
// anything that would be lost.
func (g *Goal) RollbackHolds(ctx context.Context, m *manifest.Manifest, head authority.Head) ([]hold.Hold, error) {
	found := LiveStoreHolds(ctx, g, m, Target, head)
	s, isMarkdown := g.Endpoint(m, Source).(markdownStore)
	if !isMarkdown {
		return found, nil
	}
	rollback, err := s.renderFilesForRollback(head.Projection)
	if err != nil {
		return nil, err
	}
	stray := g.findWorkOnlyInMarkdown(ctx, m.Target, head)
	rollback.addChangedTodos(stray.Changed)
	if !rollback.hasOriginals && len(stray.Leased) > 0 {
		finding := "lease files that the store lacks have " + describeStrayWork(markdown.Stray{Leased: stray.Leased})
		rollback.holds = append(rollback.holds, holdOfWrittenLeases(finding))
	}
	room, err := g.checkRollbackSpace(rollback, head.Projection)
	if err != nil {
		return nil, err
	}
	found = append(found, room...)
	found = append(found, hold.OpenWork(head.Projection, g.now())...)
	holds := append(append(found, rollback.holds...), hold.Hold{Code: "legacy_read_only_in_loopx_2_1", Record: g.Place.GoalID(), Acceptable: true,
		Detail: "LoopX 2.0 and 2.1 only read a Goal in the Markdown files, and later releases refuse it; LoopX 1.4.2 or earlier can write to it"})
	// Only commits made after the import raise this hold. Older receipts come from the archive of an
	// earlier rollback, which has already raised it for them. The plan of an export has no import.
	if head.Cursor > m.Target.Cursor {
		holds = append(holds, hold.Hold{Code: "receipts_not_replayable", Record: g.Place.GoalID(), Acceptable: true,
			Detail: "Markdown holds no receipts: they go to an archive that LoopX does not use for retries; a later migration restores them"})
	}
	return holds, nil
}

// CopyInto archives the target's history and renders its head as Markdown files, in staging.
func (s markdownStore) CopyInto(ctx context.Context, request CopyRequest) (authority.Lineage, error) {
	head, err := s.archiveTargetHistory(ctx, request.From)
	if err != nil {
		return authority.Lineage{}, err
	}
	rollback, err := s.renderFilesForRollback(head.Projection)
	if err != nil {
		return authority.Lineage{}, err
	}
	if left := hold.Unaccepted(rollback.holds, s.m.Accepted, false); len(left) > 0 {
		return authority.Lineage{}, failure.Refuse(failure.KindUnproved, left[0].Code,
			"there is a new hold since the preview, %s: %s; abort undoes the rollback", left[0].Record, left[0].Detail)
	}
	changed := rollback.restoredLeases
	for _, lease := range rollback.rendered.Leases {
		changed = append(changed, lease.Name)
	}
	_, err = s.g.WriteSavedCopy(s.rollbackCopyPath(), markdown.Kept{
		Files: rollback.result, OperationID: s.m.Rollback.OperationID, Over: rollback.live.Digest(), Changed: changed,
	})
	return authority.Lineage{}, err
}

// IsStagedMarkdownStale reports whether the live Markdown files have changed since a rollback staged their
// replacement, which must then be rendered again. It returns false once the replacement has begun.
// The caller holds LoopX's locks.
func (g *Goal) IsStagedMarkdownStale(m *manifest.Manifest) (bool, error) {
	s, isMarkdown := g.Endpoint(m, Source).(markdownStore)
	if !isMarkdown {
		return false, nil
	}
	if begun, err := Exists(s.preRollbackCopyPath()); err != nil || begun {
		return false, err
	}
	staged, err := readSavedCopy(s.rollbackCopyPath(), authority.Digest{})
	if err != nil {
		return false, err
	}
	live, err := g.LoadFiles()
	return live.Digest() != staged.Over, err
}

// Install writes the staged Markdown files in place, lease files first, and reads them back. Before
// the first write it saves a copy of the files that it replaces.
func (s markdownStore) Install(context.Context) error {
	staged, err := readSavedCopy(s.rollbackCopyPath(), authority.Digest{})
	if err != nil || s.keepsNewerFiles(staged) {
		return err
	}
	if err := s.setLeftoversAside(); err != nil {
		return err
	}
	if begun, err := Exists(s.preRollbackCopyPath()); err != nil {
		return err
	} else if !begun {
		live, err := s.g.LoadFiles()
		if err != nil {
			return err
		}
		replaced := markdown.Kept{Files: live, OperationID: s.m.Rollback.OperationID}
		if _, err := s.g.WriteSavedCopy(s.preRollbackCopyPath(), replaced); err != nil {
			return err
		}
	}
	if _, err := s.writeLeases(staged.Files, staged.Changed); err != nil {
		return err
	}
	// Sync even if this run wrote no lease file: an earlier run may have written them all and died
	// before this sync.
	if len(staged.Changed) > 0 {
		if err := faultio.SyncDir(s.g.Place.LeaseDir()); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	if err := PutFile(s.g.Registration.StateFile, staged.Files.State); err != nil {
		return err
	}
	live, err := s.g.LoadFiles()
	if err != nil {
		return err
	}
	if live.Digest() != staged.Files.Digest() {
		return failure.Refuse(failure.KindUnproved, "read_back_differs",
			"the written Markdown files differ from those that were compared with the target")
	}
	return nil
}

// writeLeases makes the named lease files on disk match the given set of files: it writes those that
// are in the set, and removes the others. Before that, it saves a copy of the state file if that was
// edited. It reports whether any lease file changed. The caller syncs their folder once for all of
// them.
func (s markdownStore) writeLeases(files markdown.Files, leases []string) (changed bool, err error) {
	if err := s.saveEditedStateFile(); err != nil {
		return false, err
	}
	entries := leasesByName(files)
	for _, name := range leases {
		put := removeWithoutFolderSync
		if entry, exists := entries[name]; exists {
			put = func(path string) (bool, error) { return putFileWithoutFolderSync(path, entry.Bytes) }
		}
		written, err := put(filepath.Join(s.g.Place.LeaseDir(), name))
		if err != nil {
			return false, err
		}
		changed = changed || written
	}
	return changed, nil
}

// removeWithoutFolderSync removes a file if it exists. The caller syncs the folder.
func removeWithoutFolderSync(path string) (removed bool, err error) {
	if exists, err := Exists(path); err != nil || !exists {
		return false, err
	}
	return true, faultio.Remove(path)
}

// Retire restores the files that an undone rollback had replaced. Retiring them does nothing: after
// a promotion LoopX still renders its Todos into them.
func (s markdownStore) Retire(_ context.Context, to Location) error {
	_ = s.removeStagedArchive() // nothing reads it, so it must not keep the Goal frozen
	if to == Retired || s.m.Rollback == nil {
		return nil // retired files stay, and a rollback that is not recorded has written nothing
	}
	if err := s.putLeftoversBack(); err != nil {
		return err
	}
	before, err := readSavedCopy(s.preRollbackCopyPath(), authority.Digest{})
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	staged, err := readSavedCopy(s.rollbackCopyPath(), authority.Digest{})
	if err != nil {
		return err
	}
	changed, err := s.writeLeases(before.Files, staged.Changed)
	if err != nil {
		return err
	}
	// Ignore a failed sync if no lease file changed. The rollback may have failed because it could
	// not write to this folder, and the undo must succeed anyway.
	if len(staged.Changed) > 0 {
		if err := faultio.SyncDir(s.g.Place.LeaseDir()); err != nil && changed {
			return err
		}
	}
	// Keep a state file that was edited after the rollback wrote it, because the edit exists nowhere
	// else. Agents may have worked on the file if an earlier undo failed before this point.
	if live, err := system.ReadFile(s.g.Registration.StateFile); err == nil && !bytes.Equal(live, staged.Files.State) {
		return nil
	}
	return PutFile(s.g.Registration.StateFile, before.Files.State)
}
