package fence

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/authority/canonical"
	"github.com/loopx-project/loopx-migrate/internal/system"
	"github.com/loopx-project/loopx-migrate/legacy"
)

// Registration is what LoopX's registry says of one Goal, with paths resolved.
type Registration struct {
	// Path is the registry itself, where LoopX locks it; empty when none was read.
	Path        string
	RuntimeRoot string // common_runtime_root, empty when the registry names none
	StateFile   string // the legacy state file, empty when the Goal names none
	Project     string // the Goal's repo
	// SharedState lists other Goals that name the same state file.
	SharedState []string
	// Remote is set where the registry says that another host has the Goal's authority.
	Remote bool
	// EventLogs are the paths of Todo event logs by the registry key that names them.
	EventLogs map[string]string
	Agents    []string // those that the registry names for the Goal
}

// RegistryError refuses a registry that cannot be used for a Goal.
type RegistryError struct {
	Reason string // registry_unreadable, registry_schema_unknown, goal_not_registered
	Detail string
}

// Error says what is wrong.
func (e *RegistryError) Error() string { return e.Detail + " (" + e.Reason + ")" }

type registryDocument struct {
	CommonRuntimeRoot string `json:"common_runtime_root"`
	Goals             []struct {
		ID        string          `json:"id"`
		Repo      string          `json:"repo"`
		StateFile string          `json:"state_file"`
		Remote    json.RawMessage `json:"remote_authority"`
	} `json:"goals"`
}

// readDocument reads a registry. Newer releases of LoopX can wrap it into an envelope, an array, whose
// Goals are bound to more than this tool knows. An object is read whatever schema it names, as LoopX does.
func readDocument(path string) (doc registryDocument, text []byte, err error) {
	text, err = system.ReadFile(path)
	if err != nil {
		return doc, nil, &RegistryError{Reason: "registry_unreadable", Detail: "the registry cannot be read: " + cause(err)}
	}
	var envelope []struct {
		Schema string `json:"schema_version"`
	}
	if json.Unmarshal(text, &envelope) == nil && len(envelope) > 0 {
		return doc, nil, &RegistryError{Reason: "registry_schema_unknown", Detail: fmt.Sprintf("the registry has schema %q, which this release does not know; "+
			"use --runtime-root and --state-file instead", envelope[0].Schema)}
	}
	if err := json.Unmarshal(text, &doc); err != nil {
		return doc, nil, &RegistryError{Reason: "registry_unreadable", Detail: "the registry is not the JSON that LoopX writes"}
	}
	return doc, text, nil
}

// ReadRegistry reads LoopX's registry (spec: .loopx/registry.json of a project, or
// the shared copy) for one Goal. Keys it does not know are LoopX's own business.
func ReadRegistry(path, goal string) (Registration, error) {
	path, err := filepath.Abs(path)
	if err != nil {
		return Registration{}, err
	}
	doc, text, err := readDocument(path)
	if err != nil {
		return Registration{}, err
	}
	r := Registration{Path: resolve(path, "/"), RuntimeRoot: resolve(doc.CommonRuntimeRoot, filepath.Dir(filepath.Dir(path)))}
	found := false
	for _, g := range doc.Goals {
		if g.ID == goal {
			found = true
			r.Project = resolve(g.Repo, filepath.Dir(path))
			r.StateFile = resolve(g.StateFile, r.Project)
			r.Remote = remoteEnabled(g.Remote)
		}
	}
	if entry, ok := legacy.RegistryEntry(text, goal, r.Project); ok {
		r.EventLogs, r.Agents = entry.EventLogs, entry.Agents
	}
	if !found {
		return Registration{}, &RegistryError{Reason: "goal_not_registered", Detail: fmt.Sprintf("the registry has no goal %q", goal)}
	}
	for _, g := range doc.Goals {
		if g.ID != goal && r.StateFile != "" && resolve(g.StateFile, resolve(g.Repo, filepath.Dir(path))) == r.StateFile {
			r.SharedState = append(r.SharedState, g.ID)
		}
	}
	return r, nil
}

// remoteEnabled reads a remote_authority key. One of an unknown shape counts as enabled.
func remoteEnabled(value json.RawMessage) bool {
	var remote struct {
		Enabled *bool `json:"enabled"`
	}
	if json.Unmarshal(value, &remote) == nil && remote.Enabled != nil {
		return *remote.Enabled
	}
	return len(value) > 0 && string(value) != "null"
}

// RegisteredGoals are the ids of the Goals in a registry, in its order.
func RegisteredGoals(path string) (ids []string, err error) {
	doc, _, err := readDocument(path)
	if err != nil {
		return nil, err
	}
	for _, g := range doc.Goals {
		ids = append(ids, g.ID)
	}
	return ids, nil
}

// Outside reports whether the state file is outside the Goal's project, links followed. LoopX takes any
// path there; this tool writes no file that belongs to somebody else's folder.
func (r Registration) Outside() bool {
	return r.Project != "" && r.StateFile != "" && !strings.HasPrefix(r.StateFile, strings.TrimSuffix(r.Project, "/")+"/")
}

// resolve makes a path absolute against a folder and follows its links as far as it exists.
func resolve(path, base string) string {
	if path == "" {
		return ""
	}
	if rest, home := strings.CutPrefix(path, "~/"); home {
		if dir, err := os.UserHomeDir(); err == nil {
			path = filepath.Join(dir, rest)
		}
	}
	if !filepath.IsAbs(path) {
		path = filepath.Join(base, path)
	}
	if real, err := filepath.EvalSymlinks(path); err == nil {
		return real
	}
	return filepath.Clean(path)
}

// Remark is something found around a Goal that stands against a migration.
type Remark struct {
	Code   string
	Record string
	Detail string
	// Acceptable is set where an operator may accept the remark and migrate anyway.
	Acceptable bool
}

// Around looks for what else is going on with a Goal: shadow capture that was not
// drained, unfinished migrations of LoopX's own, a second home of its state. The
// registration may be empty when no registry is given.
func Around(place authority.Place, registered Registration) ([]Remark, error) {
	var remarks []Remark
	for _, look := range []func(authority.Place) ([]Remark, error){shadowOutbox, shadowManagement, coldImports, localProvider} {
		found, err := look(place)
		if err != nil {
			return nil, err
		}
		remarks = append(remarks, found...)
	}
	for _, other := range registered.SharedState {
		remarks = append(remarks, Remark{Code: "state_file_shared", Record: other, Detail: "another goal names the same state file"})
	}
	if registered.Remote {
		remarks = append(remarks, Remark{Code: "remote_authority", Record: place.GoalID(), Acceptable: true, Detail: "the registry says that another host has this goal's authority: migrate it there"})
	}
	second, err := secondHome(place, registered)
	return append(remarks, second...), err
}

// shadowOutbox: captured writes that were not drained build a second lineage.
func shadowOutbox(place authority.Place) ([]Remark, error) {
	var remarks []Remark
	for _, partition := range []string{"todos", "leases"} {
		names, err := list(filepath.Join(place.ShadowOutbox(), partition))
		if err != nil {
			return nil, err
		}
		for _, name := range names {
			if strings.HasSuffix(name, ".prepared.json") || strings.HasSuffix(name, ".committed.json") {
				remarks = append(remarks, Remark{Code: "shadow_outbox_pending", Record: partition + "/" + name, Detail: "LoopX's shadow capture holds an entry; drain it with LoopX"})
			}
		}
	}
	return remarks, nil
}

func shadowManagement(place authority.Place) ([]Remark, error) {
	state, found, err := document(filepath.Join(place.ShadowManagement(), "state.json"))
	if err != nil || !found {
		return nil, err
	}
	switch status, _ := state["status"].(string); status {
	case "inactive":
		return nil, nil
	case "active":
		return activeShadow(place)
	default:
		return []Remark{{Code: "shadow_management_in_progress", Record: "state.json", Detail: fmt.Sprintf("LoopX's shadow management is %q", status)}}, nil
	}
}

// activeShadow tells a running capture from a promoted one: LoopX leaves the status at "active" for good.
// Its promotion engages the writer fence and then makes the store's first commit, so a fence without a
// store is an interrupted promotion. A selected store without a commit is refused when it is read.
func activeShadow(place authority.Place) ([]Remark, error) {
	remark := Remark{Code: "shadow_capture_active", Record: "state.json", Detail: "LoopX's shadow capture of this goal is active"}
	if ReadWriterFence(place).State != WriterFenceEngaged {
		return []Remark{remark}, nil
	}
	if journal, err := present(place.Journal()); err != nil || journal || ReadSelector(place).State != SelectorAbsent {
		return nil, err
	}
	remark.Detail = "LoopX's promotion of its shadow did not finish; run its coordination-shadow promote again"
	return []Remark{remark}, nil
}

// coldImports: LoopX fences the files for an import, fills the store, and then puts a marker beside
// the plan. A plan that was prepared and never applied has no fence, and holds nothing up.
func coldImports(place authority.Place) ([]Remark, error) {
	writers := ReadWriterFence(place)
	operation, imported := strings.CutPrefix(writers.ID, "cold-import:")
	if !imported || writers.Schema != ColdImportFenceSchema {
		return nil, nil
	}
	plan := authority.DigestOf(canonical.AppendString(nil, operation)).String() + ".json"
	names, err := list(filepath.Join(place.ShadowManagement(), "cold-imports"))
	if err != nil || !slices.Contains(names, plan) || slices.Contains(names, plan+".completed.json") {
		return nil, err
	}
	return []Remark{{Code: "cold_import_unfinished", Record: plan,
		Detail: "LoopX's own import of this goal is not completed; finish it with its coordination-shadow recover-import"}}, nil
}

func localProvider(place authority.Place) ([]Remark, error) {
	names, err := list(place.LocalProvider())
	if err != nil {
		return nil, err
	}
	var remarks []Remark
	for _, name := range names {
		record, found, err := document(filepath.Join(place.LocalProvider(), name, "recovery.json"))
		if err != nil {
			return nil, err
		}
		if !found || record["phase"] == "completed" {
			continue
		}
		if goal, named := record["goal_id"].(string); named && goal != place.GoalID() {
			continue
		}
		remarks = append(remarks, Remark{Code: "loopx_migration_unfinished", Record: name, Detail: "LoopX's own provider migration is not completed; finish it with LoopX"})
	}
	return remarks, nil
}

// secondHome: newer LoopX keeps state under .loopx/goals, older under .codex/goals.
// Only the registry's file counts; another copy is a trap.
func secondHome(place authority.Place, registered Registration) ([]Remark, error) {
	if registered.Project == "" || registered.StateFile == "" {
		return nil, nil
	}
	var remarks []Remark
	for _, home := range []string{".loopx", ".codex"} {
		path := filepath.Join(registered.Project, home, "goals", place.GoalID(), "ACTIVE_GOAL_STATE.md")
		if resolve(path, "/") == registered.StateFile {
			continue
		}
		text, err := system.ReadFile(path)
		if errors.Is(err, fs.ErrNotExist) {
			continue
		}
		if err != nil {
			return nil, err
		}
		remarks = append(remarks, Remark{Code: "second_state_file", Record: home + "/goals/" + place.GoalID() + "/ACTIVE_GOAL_STATE.md",
			Detail: "a second state file that the registry does not name, sha256 " + authority.DigestOf(text).String()})
	}
	return remarks, nil
}

// document reads a JSON object. One that is there and cannot be understood is an
// error: it may say that something is going on.
func document(path string) (map[string]any, bool, error) {
	text, err := system.ReadFile(path)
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

func list(dir string) ([]string, error) {
	entries, err := os.ReadDir(dir)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	names := make([]string, 0, len(entries))
	for _, e := range entries {
		names = append(names, e.Name())
	}
	return names, err
}
