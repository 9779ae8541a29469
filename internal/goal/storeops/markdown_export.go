package storeops

import (
	"encoding/json"
	"errors"
	"io/fs"
	"path/filepath"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/format/markdown"
	"github.com/loopx-project/loopx-migrate/internal/goal/records"
	"github.com/loopx-project/loopx-migrate/internal/store/diagnosis"
	"github.com/loopx-project/loopx-migrate/internal/system"
	"github.com/loopx-project/loopx-migrate/internal/system/atomicfile"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// An export to Markdown files is a rollback without a migration. This file supplies what that migration would have
// recorded, and removes what LoopX's own moves have left behind.

// loadOriginals returns the Markdown files from before the Goal left them. For an export, these are the saved copy of
// the import that engaged the writer fence, or nil if there is no intact one.
func (s markdownStore) loadOriginals() (*markdown.Files, error) {
	imported := s.findImport()
	if imported.m.Kept == nil {
		return nil, nil
	}
	saved, err := readSavedCopy(imported.frozenCopyPath(), imported.m.Kept.SHA256)
	switch {
	case err == nil:
		return &saved.Files, nil
	case diagnosis.IsUnread(err):
		return nil, err
	case s.m.Export != nil:
		return nil, nil
	}
	return nil, &failure.Refusal{
		Kind:     failure.KindUnproved,
		Reason:   "kept_files_damaged",
		Sentence: "the saved copy of the Markdown files has changed since the freeze",
		Err:      err,
	}
}

// HasLostOriginals reports whether the export m must do without the copy of the Markdown files that their import
// saved, because that copy is damaged or missing.
func (g *Goal) HasLostOriginals(m *manifest.Manifest) bool {
	s, isMarkdown := g.Endpoint(m, Source).(markdownStore)
	if !isMarkdown || s.findImport().m.Kept == nil {
		return false
	}
	originals, err := s.loadOriginals()
	return originals == nil && err == nil
}

// findImport returns the source of the migration that took the Goal out of the files, or s if no other one did.
func (s markdownStore) findImport() markdownStore {
	if s.m.Export == nil {
		return s
	}
	engaged, isImport := fence.EngagedImport(s.g.Place)
	for _, m := range manifestsOfMarkdownImports(s.g.Folder, nil) {
		earlier := markdownStore{baseStore{g: s.g, m: m, binding: m.Source, role: Source}}
		if recorded, _ := earlier.recordedWriterFence(); isImport && recorded == engaged {
			return earlier
		}
	}
	return s
}

// renderIntoDisplay renders a head into the live files of a Goal that has no originals.
func (s markdownStore) renderIntoDisplay(live markdown.Files, head authority.Canonical) (markdown.Returned, error) {
	if live.StateMissing {
		missing := markdown.Finding{
			Code:   markdown.CodeStateMissing,
			Weight: markdown.Blocking,
			Detail: "the state file is missing, and the store has none of its prose",
		}
		return markdown.Returned{}, &markdown.HoldError{Holds: []markdown.Finding{missing}}
	}
	known := knownValidations(live, live)
	live.State = markdown.FromDisplay(live.State, head)
	return markdown.RollBack(live, head, known, s.g.now())
}

// remediesInLiveFiles cure the holds that the live files cause, if an export starts from them.
var remediesInLiveFiles = map[string]string{
	markdown.CodeStateMissing:    "put the state file back, from git or a backup",
	markdown.CodeStateUnreadable: "correct that line of the state file",
	markdown.CodeTodoIDTwice:     "delete one of that Todo's rows from the state file",
	markdown.CodeLeaseVanished:   "move that Todo's lease file away, since the store has no such lease",
	markdown.CodeLeaseBackwards:  "move that Todo's lease file away, since the store has no such lease",
}

// leftover is a file or folder of LoopX's own move that an export sets aside.
type leftover struct{ path, aside string }

// listLeftoversOfLoopX returns nil unless the move is an export. No export begins while one of them has later work.
func (s markdownStore) listLeftoversOfLoopX() []leftover {
	if s.m.Export == nil {
		return nil
	}
	place, frozen := s.g.Place, s.g.Folder.Frozen(s.m.MigrationID)
	// LoopX refuses to import or promote a Goal that has an outbox or a journal of an earlier shadow capture.
	leftovers := []leftover{
		{place.ShadowOutbox(), filepath.Join(frozen, "shadow-outbox")},
		{shadowJournalPath(place), filepath.Join(frozen, "shadow-journal.json")},
	}
	if s.m.Target.Kind == authority.KindFile {
		return leftovers
	}
	// LoopX would write to its former journal between the removal of the selector and that of the writer fence.
	stale := filepath.Join(s.g.Folder.Quarantine(s.m.MigrationID), "stale-"+filepath.Base(place.Journal()))
	return append(leftovers, leftover{place.Journal(), stale})
}

func shadowJournalPath(place authority.Place) string {
	return filepath.Join(place.Root(), "authority-shadow", "file-v0", filepath.Base(place.Journal()))
}

func (s markdownStore) setLeftoversAside() error {
	for _, l := range s.listLeftoversOfLoopX() {
		if err := moveWithoutOverwrite(l.path, l.aside); err != nil {
			return err
		}
	}
	return nil
}

func (s markdownStore) putLeftoversBack() error {
	for _, l := range s.listLeftoversOfLoopX() {
		if err := moveWithoutOverwrite(l.aside, l.path); err != nil {
			return err
		}
	}
	return nil
}

// liftExportedFence removes the writer fence that an export found, whoever engaged it.
func (s markdownStore) liftExportedFence() error {
	recorded := s.m.LastMove().Evidence[records.WriterFenceEvidence]
	if s.m.Export != nil {
		recorded = s.m.Export.WriterFence.String()
	}
	digest, _, err := DigestFile(s.g.Place.WriterFence())
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return nil
	case err != nil:
		return err
	case digest.String() != recorded:
		return fence.ErrForeignFence
	}
	if err := s.endShadowCapture(); err != nil {
		return err
	}
	return atomicfile.Remove(s.g.Place.WriterFence())
}

// endShadowCapture sets aside the state of a shadow capture, which LoopX leaves active after its promotion. Otherwise
// each write to the files would pile up in the capture's outbox, and block the next migration.
func (s markdownStore) endShadowCapture() error {
	path := filepath.Join(s.g.Place.ShadowManagement(), "state.json")
	text, err := system.ReadAtMost(path, system.MaxRecord)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	var state struct{ Status string }
	if err := json.Unmarshal(text, &state); err != nil || state.Status != "active" {
		return err
	}
	saved := filepath.Join(s.g.Folder.Frozen(s.m.MigrationID), "shadow-state.json")
	if err := atomicfile.Replace(saved, 0o600, text); err != nil {
		return err
	}
	return atomicfile.Remove(path)
}
