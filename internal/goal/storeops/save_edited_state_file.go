package storeops

import (
	"bytes"
	"errors"
	"io/fs"
	"path/filepath"
	"slices"
	"strings"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/format/markdown"
	"github.com/loopx-project/loopx-migrate/internal/system"
	"github.com/loopx-project/loopx-migrate/internal/system/pathname"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// saveEditedStateFile saves a copy of the state file if it is neither the version that the rollback
// found nor the one that the rollback rendered. Someone may have edited the file after the rollback
// was killed, and resume or abort is about to overwrite it.
func (s markdownStore) saveEditedStateFile() error {
	live, err := system.ReadFile(s.g.Registration.StateFile)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	for _, path := range []string{s.preRollbackCopyPath(), s.rollbackCopyPath()} {
		if known, err := readSavedCopy(path, authority.Digest{}); err != nil || bytes.Equal(known.Files.State, live) {
			return err
		}
	}
	path := s.editedCopyPath(authority.DigestOf(live).String()[:16])
	edited := markdown.Kept{Files: markdown.Files{Goal: s.g.Place.GoalID(), State: live}, OperationID: s.m.Rollback.OperationID}
	if _, err := s.g.WriteSavedCopy(path, edited); err != nil {
		return err
	}
	detail := "the state file was edited during the rollback; the edited one is in " + s.g.Place.Rel(path)
	if !slices.ContainsFunc(s.m.Incidents, func(i manifest.Incident) bool { return i.Detail == detail }) {
		s.m.Incidents = append(s.m.Incidents, manifest.Incident{Code: stateFileEdited, Detail: detail, At: s.g.now()})
	}
	return nil
}

func (s markdownStore) editedCopyPath(digest string) string {
	return strings.TrimSuffix(s.preRollbackCopyPath(), ".json") + "-" + digest + ".json"
}

// ListReplacedEdits returns the copies of the state file that the open rollback or export m saved because the file was
// edited meanwhile, unless the file still has that text. They are looked up in the folder, since a killed run may not
// have recorded them.
func (g *Goal) ListReplacedEdits(m *manifest.Manifest) []string {
	s, isMarkdown := g.Endpoint(m, Source).(markdownStore)
	if !isMarkdown || m.Rollback == nil {
		return nil
	}
	copies := pathname.Glob(filepath.Split(s.editedCopyPath("*")))
	if len(copies) == 0 {
		return nil
	}
	live, _ := system.ReadFile(g.Registration.StateFile) // a file that cannot be read does not have the edit
	current := s.editedCopyPath(authority.DigestOf(live).String()[:16])
	return slices.DeleteFunc(copies, func(path string) bool { return path == current })
}
