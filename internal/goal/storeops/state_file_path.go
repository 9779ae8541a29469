package storeops

import (
	"fmt"
	"path/filepath"

	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/format/markdown"
	"github.com/loopx-project/loopx-migrate/internal/system/pathname"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// StateFileOf returns the path of the state file that a migration of Markdown files continues with.
// That is the path given for this command, or else the one recorded for this host. The two differ if
// the project was renamed. StateFileOf refuses another project's state file, and one whose folder is
// gone.
func StateFileOf(g *Goal, m *manifest.Manifest) (string, error) {
	named := g.Registration.StateFile
	host, err := g.Folder.LoadHost()
	if err != nil {
		return named, err
	}
	if named == "" && host.RuntimeRoot == g.Place.Root() {
		named = pathname.Resolve(host.StateFile, "")
	}
	if named != "" && !pathname.Exists(filepath.Dir(named)) && !pathname.Exists(g.Registration.Project) {
		return named, &failure.Refusal{Kind: failure.KindRefused, Reason: "state_folder_missing", Err: fmt.Errorf("expected %s", named),
			Sentence: "the folder of the state file is gone", Remedy: "if the project was moved or renamed, correct repo in its registry and give --registry"}
	}
	return named, CheckSameProject(g, m)
}

// CheckSameProject returns a refusal if the Goal's store was imported from another project's state file
// than the one named now. m may be nil.
func CheckSameProject(g *Goal, m *manifest.Manifest) error {
	named := g.Registration.StateFile
	host, err := g.Folder.LoadHost()
	if err != nil || named == "" || host.StateFile == "" || pathname.Same(named, pathname.Resolve(host.StateFile, "")) {
		return err
	}
	// The paths differ, but the project may only have been moved, or copied together with the runtime
	// root. In that case the state file's content decides whether it is the same project.
	if moved := host.RuntimeRoot != g.Place.Root() || !pathname.Exists(host.StateFile); moved && g.stateFileMayStemFromImport(m) {
		return nil
	}
	return &failure.Refusal{Kind: failure.KindRefused, Reason: "two_state_files", Err: fmt.Errorf("imported: %s\nnamed now: %s", host.StateFile, named),
		Sentence: "the store of this Goal id was made from another project's state file", Remedy: "run the command in that project, or remove that file if it is a leftover copy"}
}

// stateFileMayStemFromImport reports whether the state file may be a later version of one that was
// imported. It returns true if there is nothing to compare with.
func (g *Goal) stateFileMayStemFromImport(m *manifest.Manifest) bool {
	state, err := markdown.ReadState(g.Registration.StateFile)
	if err != nil {
		return true
	}
	all := manifestsOfMarkdownImports(g.Folder, m)
	for _, one := range all {
		saved, err := readSavedCopy(filepath.Join(g.Place.Root(), filepath.FromSlash(one.Kept.Where)), one.Kept.SHA256)
		if err != nil || markdown.Related(saved.Files.State, state) {
			return true
		}
	}
	return len(all) == 0
}
