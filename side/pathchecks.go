package side

import (
	"fmt"
	"path/filepath"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/hold"
	"github.com/loopx-project/loopx-migrate/internal/pathname"
	"github.com/loopx-project/loopx-migrate/internal/system"
	"github.com/loopx-project/loopx-migrate/legacy"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// OtherMount holds a migration whose stores are on another file system than its own folder. They
// move between the two by rename, so that a crash never leaves a store in both.
func OtherMount(g *Goal, m *manifest.Manifest) (holds []hold.Hold) {
	own := Nearest(pathname.Resolve(g.Folder.Dir(), ""))
	for _, kind := range []authority.Kind{m.Source.Kind, m.Target.Kind} {
		store := g.Ref(kind, AccessUntouched).Path
		if store == "" {
			continue
		}
		dir := filepath.Dir(store)
		if real := Nearest(pathname.Resolve(dir, "")); !system.SameMount(real, own) {
			holds = append(holds, hold.Hold{Code: "different_file_systems", Record: g.Place.Rel(dir), Local: real + " and " + own,
				Detail: fmt.Sprintf("%s and %s must be on one file system: move the second one to that disk and link to it",
					g.Place.Rel(dir), g.Place.Rel(filepath.Dir(g.Folder.Dir())))})
		}
	}
	return holds
}

// StateFileOf is the state file that a migration of legacy files continues with: the recorded one, or
// the one named now if the project was renamed. It refuses another project's file, and a folder that is gone.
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
		return named, &hold.Refusal{Kind: hold.KindRefused, Reason: "state_folder_missing", Err: fmt.Errorf("expected %s", named),
			Sentence: "the folder of the state file is gone: if the project was moved or renamed, correct repo in its registry and give --registry"}
	}
	return named, OtherProject(g, m)
}

// OtherProject refuses a state file that the Goal's store was not imported from. m may be nil.
func OtherProject(g *Goal, m *manifest.Manifest) error {
	named := g.Registration.StateFile
	host, err := g.Folder.LoadHost()
	if err != nil || named == "" || host.StateFile == "" || pathname.Same(named, pathname.Resolve(host.StateFile, "")) {
		return err
	}
	// A copy of runtime root and project leaves the recorded file where it was.
	if moved := host.RuntimeRoot != g.Place.Root() || !pathname.Exists(host.StateFile); moved && g.descendsFromImport(m) {
		return nil
	}
	return &hold.Refusal{Kind: hold.KindRefused, Reason: "two_state_files", Err: fmt.Errorf("imported: %s\nnamed now: %s", host.StateFile, named),
		Sentence: "the store of this Goal id was made from another project's state file: run the command in that project, or remove that file if it is a leftover copy"}
}

// descendsFromImport reports whether the state file can be a later version of an imported one. It is true
// where there is nothing to compare.
func (g *Goal) descendsFromImport(m *manifest.Manifest) bool {
	state, err := legacy.ReadState(g.Registration.StateFile)
	if err != nil {
		return true
	}
	all := importManifests(g.Folder, m)
	for _, one := range all {
		kept, err := readSavedCopy(filepath.Join(g.Place.Root(), filepath.FromSlash(one.Kept.Where)), one.Kept.SHA256)
		if err != nil || legacy.Related(kept.Files.State, state) {
			return true
		}
	}
	return len(all) == 0
}
