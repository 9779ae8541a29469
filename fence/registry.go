package fence

import (
	"cmp"
	"fmt"
	"path/filepath"
	"strings"
	"sync"

	"github.com/loopx-project/loopx-migrate/internal/format/markdown"
	"github.com/loopx-project/loopx-migrate/internal/format/registry"
	"github.com/loopx-project/loopx-migrate/internal/system/pathname"
)

// Registration is one Goal's entry in LoopX's registry, with its paths resolved.
type Registration struct {
	// Path is the registry's path, which LoopX also uses for its lock; empty if no registry was read.
	Path        string
	RuntimeRoot string // common_runtime_root, empty when the registry names none
	StateFile   string // empty if the entry names no state file
	Project     string // the Goal's repo
	// SharedState lists other Goals that name the same state file.
	SharedState []string
	// Remote is set if the registry says that the Goal's authority is on another host.
	Remote bool
	// EventLogs maps registry keys to the paths of the Todo event logs that they name.
	EventLogs map[string]string
	Agents    []string // the Goal's registered agents
}

// Outside reports whether the state file is outside the Goal's project, after resolving symbolic links.
// LoopX accepts any path, but this program never writes a state file in a folder that may be someone
// else's.
func (r Registration) Outside() bool {
	return r.Project != "" && r.StateFile != "" && !pathname.Within(r.StateFile, r.Project)
}

// RegistryError reports that a registry cannot be used for a Goal.
type RegistryError struct {
	Reason string // a reason code, such as registry_unreadable or goal_not_registered
	Detail string
	Err    error // the cause; unlike Detail it may name paths
}

// Error returns the detail and the reason code.
func (e *RegistryError) Error() string { return e.Detail + " (" + e.Reason + ")" }

// Unwrap returns the cause.
func (e *RegistryError) Unwrap() error { return e.Err }

// Registry is a LoopX registry that has been read into memory. It resolves paths by the rules of LoopX
// 2.1.1 (docs/locations.md) and is safe for concurrent use.
type Registry struct {
	path   string // with symbolic links resolved
	base   string // the directory against which relative paths are resolved
	root   string // common_runtime_root as written
	parsed registry.Registry

	byState           func() map[string][]string // Goal ids by state file
	projectRegistries sync.Map                   // cache of *Registry by path, used by the machine's registry
}

// OpenRegistry reads a project's or a machine's registry. Its error is a *RegistryError.
func OpenRegistry(path string) (*Registry, error) {
	r := &Registry{path: pathname.Resolve(path, "")}
	if r.base = filepath.Dir(r.path); filepath.Base(r.base) == ".loopx" {
		r.base = filepath.Dir(r.base)
	}
	if err := r.read(); err != nil {
		return nil, err
	}
	r.byState = sync.OnceValue(r.groupByStateFile)
	return r, nil
}

// groupByStateFile returns the ids of the Goals that name each state file.
func (r *Registry) groupByStateFile() map[string][]string {
	ids := map[string][]string{}
	seen := map[string]bool{}
	paths := pathname.Resolver{}
	for id, written := range r.parsed.AllPaths {
		if seen[id] {
			continue // LoopX uses the first entry
		}
		seen[id] = true
		found, err := r.resolveEntryPathsWith(paths.Resolve, registryEntry{id: id, Paths: written})
		if err == nil && found.StateFile != "" {
			ids[found.StateFile] = append(ids[found.StateFile], id)
		}
	}
	return ids
}

// ReadRegistry reads a registry for one Goal. For several, use OpenRegistry.
func ReadRegistry(path, goal string) (Registration, error) {
	r, err := OpenRegistry(path)
	if err != nil {
		return Registration{}, err
	}
	return r.Goal(goal)
}

// RegisteredGoals returns the ids of the Goals in a registry, in the registry's order.
func RegisteredGoals(path string) (ids []string, err error) {
	r, err := OpenRegistry(path)
	if err != nil {
		return nil, err
	}
	return r.IDs(), nil
}

// IDs lists each Goal once, in the registry's order.
func (r *Registry) IDs() []string {
	var ids []string
	seen := map[string]bool{}
	for _, id := range r.parsed.IDs() {
		if !seen[id] {
			seen[id] = true
			ids = append(ids, id)
		}
	}
	return ids
}

// RuntimeRoot resolves override, or without one the registry's common_runtime_root, as LoopX does.
// It is empty when there is neither.
func (r *Registry) RuntimeRoot(override string) string {
	return pathname.Resolve(cmp.Or(override, r.root), r.base)
}

// Goal returns one Goal's registration. It refuses an entry whose paths are ambiguous.
func (r *Registry) Goal(id string) (Registration, error) {
	entries := r.entriesOf(id)
	if len(entries) == 0 {
		return Registration{}, &RegistryError{
			Reason: "goal_not_registered",
			Detail: fmt.Sprintf("the registry has no Goal %q", id),
		}
	}
	entry := entries[0] // LoopX uses the first entry
	found, err := r.resolveEntryPaths(entry)
	if err != nil {
		return Registration{}, err
	}
	found.Path = r.path
	found.RuntimeRoot = r.RuntimeRoot("")
	found.Remote = registry.IsRemote(entry.fields)
	for _, twin := range entries[1:] {
		if other, err := r.resolveEntryPaths(twin); err != nil || !pathname.Same(other.StateFile, found.StateFile) {
			const why = "has two entries with different state files: remove one"
			return Registration{}, cmp.Or(err, ambiguousEntryError(id, why, found.StateFile, other.StateFile))
		}
	}
	if err := cmp.Or(r.refusePathsOfOtherOS(entry, found), r.checkAgainstProjectRegistry(entry, found)); err != nil {
		return Registration{}, err
	}
	ownEntry := fmt.Appendf(nil, `{"goals":[%s]}`, entry.fields.JSON())
	if more, ok := markdown.RegistryEntry(ownEntry, id, found.Project); ok {
		found.EventLogs = more.EventLogs
		found.Agents = more.Agents
	}
	for _, other := range r.byState()[found.StateFile] {
		if other != id {
			found.SharedState = append(found.SharedState, other)
		}
	}
	return found, nil
}

// resolveEntryPaths resolves an entry's project and state file. LoopX resolves a relative repo against its working
// directory. For agents that is the registry's project, but this command may run elsewhere, so both are
// tried.
func (r *Registry) resolveEntryPaths(entry registryEntry) (Registration, error) {
	return r.resolveEntryPathsWith(pathname.Resolve, entry)
}

func (r *Registry) resolveEntryPathsWith(
	resolve func(path, base string) string,
	entry registryEntry,
) (Registration, error) {
	from := func(base string) (found Registration) {
		found.Project = resolve(entry.Repo, base)
		if found.Project != "" || !pathname.IsRelative(entry.StateFile) {
			found.StateFile = resolve(entry.StateFile, found.Project)
		}
		return found
	}
	inProject := from(r.base)
	if !pathname.IsRelative(entry.Repo) {
		return inProject, nil
	}
	switch here := from(""); {
	case pathname.Same(here.StateFile, inProject.StateFile) || !pathname.Exists(here.StateFile):
		return inProject, nil
	case pathname.Exists(inProject.StateFile):
		const why = "has a relative repo that names one state file from here and another from its project: make repo absolute"
		return Registration{}, ambiguousEntryError(entry.id, why, here.StateFile, inProject.StateFile)
	default:
		return here, nil
	}
}

// checkAgainstProjectRegistry refuses an entry of the machine's registry that differs from the project's
// registry, which is the one that agents follow.
func (r *Registry) checkAgainstProjectRegistry(entry registryEntry, found Registration) error {
	if entry.source == "" || filepath.Base(r.path) != globalRegistry {
		return nil
	}
	source := r.projectRegistry(pathname.Resolve(entry.source, r.base))
	if source == nil || len(source.entriesOf(entry.id)) == 0 {
		return nil
	}
	const stale = "has another %s in its project's registry than in the machine's: give --registry of the project"
	own, err := source.resolveEntryPaths(source.entriesOf(entry.id)[0])
	switch root := source.RuntimeRoot(""); {
	case err != nil:
		return err
	case !pathname.Same(own.StateFile, found.StateFile):
		return ambiguousEntryError(entry.id, fmt.Sprintf(stale, "state file"), source.path, r.path)
	case root != "" && found.RuntimeRoot != "" && !pathname.Same(root, found.RuntimeRoot):
		return ambiguousEntryError(entry.id, fmt.Sprintf(stale, "runtime root"), source.path, r.path)
	}
	return nil
}

// projectRegistry returns a project's registry, which it reads only once. It returns nil if the registry is
// missing or unreadable.
func (r *Registry) projectRegistry(path string) *Registry {
	known, _ := r.projectRegistries.Load(path)
	source, read := known.(*Registry)
	if !read {
		source, _ = OpenRegistry(path)
		r.projectRegistries.Store(path, source)
	}
	return source
}

func ambiguousEntryError(id, why, first, second string) error {
	return &RegistryError{
		Reason: "registry_ambiguous",
		Detail: fmt.Sprintf("goal %q %s", id, why),
		Err:    fmt.Errorf("%s\n%s", first, second),
	}
}

// refusePathsOfOtherOS refuses a registry with paths of another operating system, as after a checkout of a
// project that was committed there.
func (r *Registry) refusePathsOfOtherOS(entry registryEntry, found Registration) error {
	var keys []string
	var family string
	for _, p := range []struct{ key, written, resolved string }{
		{"common_runtime_root", r.root, found.RuntimeRoot},
		{"repo", entry.Repo, found.Project},
		{"state_file", entry.StateFile, found.StateFile},
	} {
		if foreign := pathname.Foreign(p.written); foreign != "" && !pathname.Exists(p.resolved) {
			keys = append(keys, p.key)
			family = foreign
		}
	}
	if keys == nil {
		return nil
	}
	return &RegistryError{
		Reason: "registry_foreign_paths",
		Err:    fmt.Errorf("in %s", r.path),
		Detail: fmt.Sprintf("the registry has %s paths: correct %s for this machine", family, strings.Join(keys, ", ")),
	}
}
