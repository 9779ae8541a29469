package storeops

import (
	"context"
	"errors"
	"io/fs"
	"path/filepath"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/export"
	"github.com/loopx-project/loopx-migrate/internal/store/diagnosis"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// FileCheck is the result of verifying a file that is not a store against its digest in the manifest.
type FileCheck struct {
	// File is "frozen" for the saved Markdown files, "archive" for the history that a rollback to Markdown files
	// retained, or "translation" for the list of the source's revisions.
	File  string
	Where string // relative to the runtime root
	// Problem, Gone, Pruned and Unread mean what they do in a StoreCheck.
	Problem      string
	Gone, Pruned bool
	Unread       error
}

// Describe names the file in a sentence.
func (f FileCheck) Describe() string {
	return map[string]string{
		"frozen":      "the saved copy of the Markdown files",
		"archive":     "the archive of the receipts from before a rollback",
		"translation": "the list of the source's revisions",
	}[f.File]
}

// verifyRecordedFiles checks each file, other than a store, that the manifest has a digest for.
func (g *Goal) verifyRecordedFiles(ctx context.Context, m *manifest.Manifest) (files []FileCheck) {
	digestOfBytes := func(path string) (authority.Digest, error) {
		digest, _, err := DigestFile(path)
		return digest, err
	}
	sealOfArchive := func(path string) (authority.Digest, error) {
		seal, err := export.VerifyFile(ctx, path)
		return seal.SHA256, err
	}
	// Until the freeze has recorded the source, the saved copy may be replaced before the manifest is.
	if m.Kept != nil && m.Fence != nil && m.Source.Cursor != 0 {
		found := g.verifyFile("frozen", m.Kept.Where, m.Kept.SHA256, digestOfBytes)
		if found.Gone && mayLackFrozenCopy(m) {
			found = FileCheck{File: found.File, Where: found.Where, Pruned: true}
		}
		files = append(files, found)
	}
	for _, archive := range recordedArchives(m) {
		files = append(files, g.verifyFile("archive", archive.Where, archive.SHA256, sealOfArchive))
	}
	// A promotion that could not write the list may have recorded its digest already.
	if m.Translation != nil && m.Promotion != nil && m.Promotion.FullReread {
		where := g.Place.Rel(g.Folder.TranslationFile(m.MigrationID))
		files = append(files, g.verifyFile("translation", where, m.Translation.Digest, digestOfBytes))
	}
	return files
}

// recordedArchives returns the archive with which the migration began, and the one that its rollback wrote.
func recordedArchives(m *manifest.Manifest) (archives []*manifest.Archive) {
	if m.Retained != nil {
		archives = append(archives, m.Retained)
	}
	if m.Rollback != nil && m.Rollback.Archive != nil {
		archives = append(archives, m.Rollback.Archive)
	}
	return archives
}

type digestReader func(path string) (authority.Digest, error)

func (g *Goal) verifyFile(name, where string, want authority.Digest, readDigest digestReader) FileCheck {
	found := FileCheck{File: name, Where: where}
	digest, err := readDigest(filepath.Join(g.Place.Root(), filepath.FromSlash(where)))
	switch {
	case errors.Is(err, fs.ErrNotExist):
		found.Gone = true
		found.Problem = problemGone
	case diagnosis.IsUnread(err):
		found.Unread = err
	case err != nil || digest != want:
		found.Problem = "its content is not the one that was recorded"
	}
	return found
}
