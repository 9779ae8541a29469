package storeops

import (
	"fmt"
	"path/filepath"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/internal/format/markdown"
	"github.com/loopx-project/loopx-migrate/internal/format/registry"
	"github.com/loopx-project/loopx-migrate/internal/system/pathname"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// After a loss, the state file may be all that is left of the newest Todos. Agents can still read, and LoopX rewrites
// the file from what they read, so it is saved when the loss is first proved.

// SaveStateFile copies the state file to the quarantine, unless that was done for the same seen commit.
func SaveStateFile(place authority.Place) error {
	folder := manifest.Open(place)
	seen, err := folder.Seen()
	if err != nil {
		return err
	}
	registration, err := fence.ReadRegistry(filepath.Join(place.Root(), registry.Global), place.GoalID())
	if err != nil {
		return err
	}
	// Read first: an agent rewrites the file only after its own call has saved it.
	state, err := markdown.ReadState(registration.StateFile)
	if err != nil || FindSavedStateFile(folder, seen) != "" {
		return err
	}
	return PutFile(savedStateFilePath(folder, seen), state)
}

// FindSavedStateFile returns the file that [SaveStateFile] wrote when the seen commit was missing, or "".
func FindSavedStateFile(folder *manifest.Folder, seen manifest.Seen) string {
	if path := savedStateFilePath(folder, seen); pathname.Exists(path) {
		return path
	}
	return ""
}

// savedStateFilePath tells two losses at one cursor apart. It omits the store's identity, which may be rotated later.
func savedStateFilePath(folder *manifest.Folder, seen manifest.Seen) string {
	commit := authority.DigestOf(fmt.Append(nil, seen.Mark, seen.Operations)).String()
	return filepath.Join(folder.Quarantine("loss-"+seen.Cursor.String()+"-"+commit[:8]), "state.md")
}
