package fence

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/canonical"
	"github.com/loopx-project/loopx-migrate/internal/format/markdown"
	"github.com/loopx-project/loopx-migrate/internal/system"
	"github.com/loopx-project/loopx-migrate/internal/system/pathname"
)

// Remark is a condition in LoopX's other files for a Goal that blocks a migration. It becomes a hold.
type Remark struct {
	Code   string
	Record string
	Detail string
	// Acceptable is set if an operator may accept the remark and migrate anyway.
	Acceptable bool
	// Local contains paths of this host. It is shown on the terminal and never stored.
	Local string
}

// FindOtherActivity checks LoopX's other files for conditions that block a Goal's migration, such as undrained shadow
// capture, an unfinished migration by LoopX itself, or a second state file. registered may be empty if no
// registry was given.
func FindOtherActivity(place authority.Place, registered Registration) ([]Remark, error) {
	if err := checkPlace(place); err != nil {
		return nil, err
	}
	var remarks []Remark
	checks := []func(authority.Place) ([]Remark, error){
		checkShadowOutbox,
		checkShadowManagement,
		checkColdImports,
		checkProviderMigrations,
	}
	for _, look := range checks {
		found, err := look(place)
		if err != nil {
			return nil, err
		}
		remarks = append(remarks, found...)
	}
	for _, other := range registered.SharedState {
		remarks = append(remarks, Remark{
			Code:   "state_file_shared",
			Record: other,
			Detail: "another Goal names the same state file",
			Local:  registered.Path,
		})
	}
	if registered.Remote {
		remarks = append(remarks, Remark{
			Code:   "remote_authority",
			Record: place.GoalID(),
			Detail: "the registry says that another host has this Goal's authority",
			Local:  registered.Path,
		})
	}
	if registered.StateFile != "" && ReadWriterFence(place).State == WriterFenceAbsent {
		remarks = slices.Concat(remarks, checkSharedGoalID(place, registered), checkStateFileWatermarks(registered))
	}
	second, err := checkSecondStateFile(place, registered)
	return append(remarks, second...), err
}

// checkSharedGoalID reports another project that uses the same Goal id. A fence and a store belong to a
// runtime root and an id, so migrating one project's files would take over the other project too.
func checkSharedGoalID(place authority.Place, registered Registration) []Remark {
	machine, err := OpenRegistry(filepath.Join(place.Root(), globalRegistry))
	if err != nil {
		return nil // LoopX works without the machine's registry
	}
	for _, entry := range machine.entriesOf(place.GoalID()) {
		other, err := machine.resolveEntryPaths(entry)
		if err == nil && !pathname.Same(other.StateFile, registered.StateFile) && pathname.Exists(other.StateFile) {
			return []Remark{{
				Code:       "goal_id_shared",
				Record:     place.GoalID(),
				Acceptable: true,
				Detail:     "the machine's registry gives this id to another project, whose Todos LoopX would replace with these: give this Goal another id in its registry first",
				Local:      fmt.Sprintf("this project: %s; the other: %s", registered.StateFile, other.StateFile),
			}}
		}
	}
	return nil
}

// checkStateFileWatermarks reports a state file with watermarks, which means that it was rendered from a
// store. Without a writer fence, the project was cloned or the runtime root was restored from an older
// backup.
func checkStateFileWatermarks(registered Registration) []Remark {
	state, err := markdown.ReadState(registered.StateFile)
	if err != nil {
		return nil // reported when the files are loaded
	}
	if !bytes.Contains(state, []byte(" provider_revision=")) {
		return nil // avoid parsing a file that has no watermark
	}
	marks, err := markdown.Watermarks(state)
	if err != nil || len(marks) == 0 {
		return nil
	}
	return []Remark{{
		Code:       "state_file_shows_store",
		Record:     string(marks[0].Revision),
		Acceptable: true,
		Detail: "the state file was rendered from a store that this runtime root does not have: importing it starts a second authority without that history. " +
			"If another machine has that store, run join instead; accept only if it is gone",
	}}
}

// checkShadowOutbox reports writes that LoopX's shadow capture has recorded but not drained. They would
// build a second history.
func checkShadowOutbox(place authority.Place) ([]Remark, error) {
	var remarks []Remark
	for _, partition := range []string{"todos", "leases"} {
		names, err := listVisibleNames(filepath.Join(place.ShadowOutbox(), partition))
		if err != nil {
			return nil, err
		}
		for _, name := range names {
			if strings.HasSuffix(name, ".prepared.json") || strings.HasSuffix(name, ".committed.json") {
				remarks = append(remarks, Remark{
					Code:   "shadow_outbox_pending",
					Record: partition + "/" + name,
					Detail: "LoopX's shadow capture holds an entry; drain it with LoopX",
				})
			}
		}
	}
	return remarks, nil
}

func checkShadowManagement(place authority.Place) ([]Remark, error) {
	state, found, err := readJSONObject(filepath.Join(place.ShadowManagement(), "state.json"))
	if err != nil || !found {
		return nil, err
	}
	switch status, _ := state["status"].(string); status {
	case "inactive":
		return nil, nil
	case "active":
		return checkActiveShadow(place)
	default:
		return []Remark{{
			Code:   "shadow_management_in_progress",
			Record: "state.json",
			Detail: fmt.Sprintf("LoopX's shadow management is %q", status),
			Local:  filepath.Join(place.ShadowManagement(), "state.json"),
		}}, nil
	}
}

// checkActiveShadow reports a shadow capture that is still running or whose promotion was interrupted. The
// status alone does not tell, because LoopX leaves it at "active" after a promotion. That promotion engages
// the writer fence and then makes the store's first commit, so a fence without a store means that it was
// interrupted. A selected store without a commit is refused later, when it is read.
func checkActiveShadow(place authority.Place) ([]Remark, error) {
	remark := Remark{
		Code:   "shadow_capture_active",
		Record: "state.json",
		Detail: "LoopX's shadow capture of this goal is active",
	}
	if ReadWriterFence(place).State != WriterFenceEngaged {
		return []Remark{remark}, nil
	}
	journal, err := pathExists(place.Journal())
	if err != nil || journal || ReadSelector(place).State != SelectorAbsent {
		return nil, err
	}
	remark.Detail = "LoopX's promotion of its shadow did not finish; run its coordination-shadow promote again"
	return []Remark{remark}, nil
}

// checkColdImports reports an unfinished import by LoopX itself. LoopX fences the Markdown files, fills the
// store, and then writes a completion marker next to the plan. A plan that was prepared but never applied
// has no fence, and blocks nothing.
func checkColdImports(place authority.Place) ([]Remark, error) {
	writers := ReadWriterFence(place)
	operation, imported := strings.CutPrefix(writers.ID, "cold-import:")
	if !imported || writers.Schema != ColdImportFenceSchema {
		return nil, nil
	}
	plan := authority.DigestOf(canonical.AppendString(nil, operation)).String() + ".json"
	names, err := listVisibleNames(filepath.Join(place.ShadowManagement(), "cold-imports"))
	if err != nil || !slices.Contains(names, plan) || slices.Contains(names, plan+".completed.json") {
		return nil, err
	}
	return []Remark{{
		Code:   "cold_import_unfinished",
		Record: plan,
		Detail: "LoopX's own import of this Goal is not completed",
	}}, nil
}

func checkProviderMigrations(place authority.Place) ([]Remark, error) {
	names, err := listVisibleNames(place.LocalProvider())
	if err != nil {
		return nil, err
	}
	var remarks []Remark
	for _, name := range names {
		record, found, err := readJSONObject(filepath.Join(place.LocalProvider(), name, "recovery.json"))
		if err != nil {
			return nil, err
		}
		if !found || record["phase"] == "completed" {
			continue
		}
		if goal, named := record["goal_id"].(string); named && goal != place.GoalID() {
			continue
		}
		if goal := readMigratedGoal(filepath.Join(place.LocalProvider(), name)); goal != "" && goal != place.GoalID() {
			continue
		}
		remarks = append(remarks, Remark{
			Code:   "loopx_migration_unfinished",
			Record: name,
			Detail: "LoopX's own provider migration is not completed",
			Local:  filepath.Join(place.LocalProvider(), name, "recovery.json"),
		})
	}
	return remarks, nil
}

// readMigratedGoal returns the Goal of the provider migration in a folder, or "" if that is unknown. LoopX 2.1.1
// names it only in the header of the archive, which it writes before the recovery record.
func readMigratedGoal(folder string) string {
	archive, err := system.Open(filepath.Join(folder, "source.archive.jsonl"))
	if err != nil {
		return ""
	}
	defer archive.Close()
	var header struct {
		Goal string `json:"goal_id"`
	}
	if err := json.NewDecoder(io.LimitReader(archive, system.MaxMarker)).Decode(&header); err != nil {
		return ""
	}
	return header.Goal
}

// checkSecondStateFile reports a state file that the registry does not name. Newer LoopX releases keep it
// under .loopx/goals and older ones under .codex/goals, and an operator could mistake the unused copy for
// the real one.
func checkSecondStateFile(place authority.Place, registered Registration) ([]Remark, error) {
	if registered.Project == "" || registered.StateFile == "" {
		return nil, nil
	}
	var remarks []Remark
	for _, home := range []string{".loopx", ".codex"} {
		path := filepath.Join(registered.Project, home, "goals", place.GoalID(), "ACTIVE_GOAL_STATE.md")
		if pathname.Same(pathname.Resolve(path, ""), registered.StateFile) {
			continue
		}
		text, err := system.ReadFile(path)
		if errors.Is(err, fs.ErrNotExist) {
			continue
		}
		if err != nil {
			return nil, err
		}
		remarks = append(remarks, Remark{
			Code:   "second_state_file",
			Record: home + "/goals/" + place.GoalID() + "/ACTIVE_GOAL_STATE.md",
			Detail: "a second state file that the registry does not name, sha256 " +
				authority.DigestOf(text).String(),
			Acceptable: true,
			Local:      path,
		})
	}
	return remarks, nil
}

// readJSONObject reads a JSON object and reports whether the file exists. A file that cannot be parsed is
// an error, because it may describe an operation in progress.
func readJSONObject(path string) (map[string]any, bool, error) {
	text, err := system.ReadAtMost(path, system.MaxRecord)
	if errors.Is(err, fs.ErrNotExist) || errors.Is(err, syscall.ENOTDIR) {
		return nil, false, nil
	}
	if err != nil {
		return nil, false, err
	}
	var fields map[string]any
	if err := json.Unmarshal(text, &fields); err != nil {
		return nil, true, fmt.Errorf("%s is not a JSON object: %w", filepath.Base(path), err)
	}
	return fields, true, nil
}

func listVisibleNames(dir string) ([]string, error) {
	entries, err := os.ReadDir(dir)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	names := make([]string, 0, len(entries))
	for _, e := range entries {
		if !strings.HasPrefix(e.Name(), ".") { // left by an editor or the operating system
			names = append(names, e.Name())
		}
	}
	return names, err
}
