package main

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	migrate "github.com/loopx-project/loopx-migrate"
	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/goal/locate"
	"github.com/loopx-project/loopx-migrate/internal/goal/stores"
	"github.com/loopx-project/loopx-migrate/internal/store/driver"
	"github.com/loopx-project/loopx-migrate/internal/store/filestore"
	"github.com/loopx-project/loopx-migrate/internal/store/sqlitestore"
)

// localStoreFiles says, for each kind of local store, how LoopX names its files and how to read a file's Goal id.
var localStoreFiles = map[authority.Kind]struct {
	pattern    string
	nameOf     func(goal string) string
	readGoalID func(ctx context.Context, path string) (string, error)
}{
	authority.KindFile:   {"authority-store-*.json", func(goal string) string { return filestore.DocumentPath("", goal) }, filestore.ReadGoalID},
	authority.KindSQLite: {"authority-*.sqlite", sqlitestore.DatabaseName, sqlitestore.ReadGoalID},
}

// selectGoalOfStores prepares a command that reads the stores at some URLs. If nothing else selects a Goal, it selects
// the only one of a store that is given by its path. It refuses such a store if it lacks the Goal or its identity file.
func (e *env) selectGoalOfStores(ctx context.Context, g globals, urls ...string) (globals, error) {
	var byPath []stores.Location
	selected := g.GoalID != "" || e.isInProject(g.Choice)
	for _, url := range urls {
		at, err := stores.Parse(url)
		switch {
		case err != nil: // resolveStoreURL expands or reports it
		case at.Own():
			selected = true
		case at.Path != "":
			byPath = append(byPath, at)
		}
	}
	if len(byPath) == 0 {
		return g, nil
	}
	if !selected {
		id, err := e.chooseStoredGoal(ctx, g, byPath)
		if err != nil {
			return g, err
		}
		g.GoalID, e.globals.GoalID = id, id
	}
	for _, at := range byPath {
		ref, err := e.resolveStoreURL(g, string(at.Kind)+":"+at.Path)
		if err != nil {
			return g, err
		}
		if err := checkStoreHasGoal(ctx, at, ref); err != nil {
			return g, err
		}
		if err := checkIdentityFile(ref); err != nil {
			return g, err
		}
	}
	return g, nil
}

// isInProject reports whether the flags, the environment or the working directory say where the Goals are.
func (e *env) isInProject(c locate.Choice) bool {
	return c.RuntimeRoot != "" || e.defaultToEnclosingProject(c).Registry != "" || e.getenv("LOOPX_REGISTRY") != ""
}

// chooseStoredGoal returns the Goal of the first store that has exactly one. It returns "" if a store has the machine's
// only Goal, which is then opened as usual, so that its grants apply.
func (e *env) chooseStoredGoal(ctx context.Context, g globals, stores []stores.Location) (string, error) {
	var machines string
	if goal, err := migrate.Open(e.optionsWithLocation(g)); err == nil {
		machines = goal.Found.GoalID
	}
	var ids []string
	for _, at := range stores {
		var err error
		ids, err = readStoredGoalIDs(ctx, at)
		switch {
		case slices.Contains(ids, machines), err != nil && machines != "":
			return "", nil
		case len(ids) == 0:
			return "", explainStoreWithoutGoal(ctx, at, err)
		case len(ids) == 1:
			return ids[0], authority.CheckGoalID(ids[0])
		}
	}
	return "", usageError(locate.GoalOpen, "the folder holds %s; choose one with --goal-id", nameGoals(ids))
}

// explainStoreWithoutGoal returns the error for a path at which no Goal was found. readErr is nil for a folder without
// such stores.
func explainStoreWithoutGoal(ctx context.Context, at stores.Location, readErr error) error {
	other := stores.Location{Kind: authority.KindFile, Path: at.Path}
	if at.Kind == authority.KindFile {
		other.Kind = authority.KindSQLite
	}
	if ids, err := readStoredGoalIDs(ctx, other); err == nil && len(ids) > 0 {
		return usageError("store_url_invalid", "the store is of another kind: name it as %s:PATH", other.Kind)
	}
	if readErr != nil {
		return readErr
	}
	return refuseStoreFile(at.Kind, "store_missing", "path", "the folder has no file named "+localStoreFiles[at.Kind].pattern)
}

// maxStoredGoalID keeps a damaged file from filling the screen. A Goal's id names a folder, so a real one is far shorter.
const maxStoredGoalID = 4096

// readStoredGoalIDs returns the Goal of a store's file, or the sorted Goals of a folder of such files.
func readStoredGoalIDs(ctx context.Context, at stores.Location) ([]string, error) {
	paths, err := listStoreFiles(at)
	if err != nil {
		return nil, err
	}
	ids := make([]string, len(paths))
	for i, path := range paths {
		if ids[i], err = localStoreFiles[at.Kind].readGoalID(ctx, path); err != nil {
			return nil, err
		}
		if len(ids[i]) > maxStoredGoalID {
			return nil, refuseStoreFile(at.Kind, "store_missing", "goal_id", "the store's Goal id is longer than any folder name")
		}
	}
	slices.Sort(ids)
	return slices.Compact(ids), nil
}

func listStoreFiles(at stores.Location) (paths []string, err error) {
	info, err := os.Stat(at.Path)
	if err != nil {
		return nil, err
	}
	if !info.IsDir() {
		return []string{at.Path}, nil
	}
	entries, err := os.ReadDir(at.Path)
	for _, entry := range entries {
		if matches, _ := filepath.Match(localStoreFiles[at.Kind].pattern, entry.Name()); matches { // the patterns are valid
			paths = append(paths, filepath.Join(at.Path, entry.Name()))
		}
	}
	return paths, err
}

// checkStoreHasGoal refuses a store of other Goals than ref's. The store itself would report that as damage, as LoopX
// does. That is right only for a file that has this Goal's name.
func checkStoreHasGoal(ctx context.Context, at stores.Location, ref driver.Ref) error {
	if filepath.Base(ref.Path) == localStoreFiles[at.Kind].nameOf(ref.Goal) && !isMissingFile(ref.Path) {
		return nil
	}
	ids, _ := readStoredGoalIDs(ctx, at) // the command reports a store that it cannot read
	if len(ids) == 0 || slices.Contains(ids, ref.Goal) {
		return nil
	}
	return refuseStoreFile(at.Kind, "store_missing", "goal_id", "the store holds "+nameGoals(ids)+", not "+ref.Goal)
}

// checkIdentityFile refuses a journal that was copied without its identity file.
func checkIdentityFile(ref driver.Ref) error {
	info, err := os.Stat(ref.Path)
	isJournal := ref.Kind == authority.KindFile && err == nil && info.Mode().IsRegular()
	if isJournal && isMissingFile(ref.IdentityFile) {
		return refuseStoreFile(ref.Kind, "file_missing", "store_identity",
			"the file store-identity is missing beside the journal").WithRemedy("copy it from the folder that the journal came from")
	}
	return nil
}

// refuseStoreFile returns a refusal that has the same facts in JSON as a store's own error.
func refuseStoreFile(kind authority.Kind, reason, field, sentence string) *failure.Refusal {
	refusal := failure.Refuse(failure.KindRefused, reason, "%s", sentence)
	refusal.Err = &authority.Error{Verb: "open", Kind: kind, Class: authority.ClassMissing, Field: field, Detail: sentence}
	return refusal
}

func isMissingFile(path string) bool {
	_, err := os.Stat(path)
	return errors.Is(err, fs.ErrNotExist)
}

func nameGoals(ids []string) string {
	switch {
	case len(ids) == 1:
		return "the Goal " + ids[0]
	case len(ids) > maxGoalsInRefusal:
		return "the Goals " + strings.Join(ids[:maxGoalsInRefusal], ", ") + " and others"
	}
	return "the Goals " + strings.Join(ids, ", ")
}
