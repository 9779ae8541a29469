package sharing

import (
	"cmp"
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/failure/hold"
	"github.com/loopx-project/loopx-migrate/internal/format/markdown"
	"github.com/loopx-project/loopx-migrate/internal/format/parts"
	"github.com/loopx-project/loopx-migrate/internal/format/registry"
	"github.com/loopx-project/loopx-migrate/internal/goal/locate"
	"github.com/loopx-project/loopx-migrate/internal/system"
	"github.com/loopx-project/loopx-migrate/internal/system/git"
	"github.com/loopx-project/loopx-migrate/internal/system/pathname"
	"github.com/loopx-project/loopx-migrate/internal/text/cmdline"
)

// project is the project folder as the join found it. A git clone can contain a registry with another machine's paths
// and an outdated state file, so no path in them is trusted.
type project struct {
	locate.Home
	registry       registry.Registry
	entry          registry.Object // the Goal's registry entry, or nil
	recoveredEntry registry.Object // replaces entry in a repair, or nil
	state          []byte          // nil without a state file
}

// findProject locates the project, its registry and its runtime root, and changes nothing. Neither the registry nor
// the runtime root has to exist.
func findProject(goal string, c locate.Choice, around fence.Surroundings) (p project, err error) {
	at := &p.Registration
	at.Project = pathname.Resolve(around.Folder, "")
	at.Path = pathname.Resolve(cmp.Or(c.Registry, around.Registry, filepath.Join(".loopx", "registry.json")), at.Project)
	if enclosing := registry.Enclosing(at.Project); c.Registry == "" && around.Registry == "" && registryListsGoal(enclosing, goal) {
		at.Path = pathname.Resolve(enclosing, "")
	}
	if pathname.Exists(at.Path) {
		if _, err := fence.OpenRegistry(at.Path); err != nil { // its error explains the defect
			return p, err
		}
	}
	if p.registry, err = registry.Read(at.Path); err != nil {
		return p, err
	}
	p.entry = p.registry.Entry(goal)
	if dir := filepath.Dir(at.Path); p.entry != nil && filepath.Base(dir) == ".loopx" && filepath.Base(at.Path) != registry.Global {
		at.Project = filepath.Dir(dir)
	} else if repo := pathname.Resolve(p.entry.Text("repo"), dir); pathname.Exists(repo) {
		at.Project = repo
	}
	root, err := p.chooseRoot(goal, pathname.Resolve(c.RuntimeRoot, around.Folder), around)
	if err != nil {
		return p, err
	}
	if p.Place, err = authority.NewPlace(root, goal); err != nil {
		return p, err
	}
	if other := p.goalStrandedByNewRoot(goal, c.RuntimeRoot != ""); other != "" {
		return p, failure.Refuse(failure.KindRefused, "two_runtime_roots", "this project's Goal %s uses the runtime root %s, and join would point the registry at %s", other, p.registry.Root(), root).
			WithRemedy("make that root available and use it, or join from another folder")
	}
	return p, p.readStateFile(p.entry)
}

// goalStrandedByNewRoot returns another Goal of this user that a new runtime root would separate from its store, or
// "". LoopX would then treat that Goal's state file as the authority. A missing root may be on an unmounted disk, so
// it is replaced only by a root that the user has chosen.
func (p *project) goalStrandedByNewRoot(goal string, rootChosen bool) string {
	if !p.changesRoot() {
		return ""
	}
	old := pathname.Resolve(p.registry.Root(), p.Registration.Project)
	for _, id := range p.registry.IDs() {
		place, err := authority.NewPlace(old, id)
		if id == goal || err != nil {
			continue
		}
		if pathname.Exists(place.WriterFence()) && p.otherProject(old, id) == "" || !rootChosen && p.ownsEntry(p.registry.Entry(id)) {
			return id
		}
	}
	return ""
}

func registryListsGoal(path, goal string) bool {
	r, _ := registry.Read(path) // one that cannot be read lists nothing
	return r.Entry(goal) != nil
}

// ownsEntry reports whether an entry was written for this folder.
func (p *project) ownsEntry(entry registry.Object) bool {
	return entry != nil && pathname.Same(pathname.Resolve(entry.Text("repo"), p.Registration.Project), p.Registration.Project)
}

// isRegistered reports whether LoopX finds the Goal and its state file here already.
func (p *project) isRegistered() bool {
	return p.ownsEntry(p.entry) && p.state != nil && !p.changesRoot()
}

// changesRoot reports whether the registry names another runtime root than the one that was chosen.
func (p *project) changesRoot() bool {
	named := pathname.Resolve(p.registry.Root(), p.Registration.Project)
	return named != "" && !pathname.Same(named, p.Place.Root())
}

// chooseRoot selects the runtime root as LoopX does, except that it ignores another user's runtime root in the registry.
func (p *project) chooseRoot(goal, given string, around fence.Surroundings) (string, error) {
	named := p.findUsableRoot(goal, given)
	switch {
	case named != "" && given != "" && !pathname.Same(named, given):
		return "", failure.Refuse(failure.KindRefused, "two_runtime_roots", "--runtime-root differs from the registry's common_runtime_root")
	case named != "" || given != "":
		return cmp.Or(named, given), nil
	case around.Home == "":
		return "", failure.Refuse(failure.KindUsage, locate.RootOpen, "there is no home folder: give --runtime-root")
	}
	root, err := fence.DefaultRoot(around)
	return pathname.Resolve(cmp.Or(root, filepath.Join(around.Home, ".loopx")), ""), err
}

// findUsableRoot returns the runtime root that the registry names, or "" if that has to be ignored.
func (p *project) findUsableRoot(goal, given string) string {
	named := pathname.Resolve(p.registry.Root(), p.Registration.Project)
	isOwn := func(id string) bool { return p.ownsEntry(p.registry.Entry(id)) }
	writtenHere := slices.ContainsFunc(p.registry.IDs(), isOwn)
	info, err := os.Stat(named)
	isNotMadeYet := errors.Is(err, fs.ErrNotExist) && pathname.Exists(filepath.Dir(named))
	isOfAnotherUser := err == nil && system.Foreign(named, info) && os.Geteuid() != 0
	switch {
	case isNotMadeYet && writtenHere && given == "": // LoopX will make it
		return named
	case err != nil, isOfAnotherUser:
		return ""
	case writtenHere:
		return named
	case given != "", p.otherProject(named, goal) != "":
		return ""
	}
	return named
}

// otherProject returns another project folder that has the Goal in the given runtime root, or "". A deleted project
// does not count.
func (p *project) otherProject(root, goal string) string {
	other, err := fence.ReadRegistry(filepath.Join(root, registry.Global), goal)
	if err != nil || pathname.Same(other.Project, p.Registration.Project) || !pathname.Exists(other.StateFile) {
		return ""
	}
	return other.Project
}

// defaultStateFile returns the path that LoopX gives a new state file, or that of earlier releases if only it exists.
func (p *project) defaultStateFile() string {
	name := "/goals/" + p.Place.GoalID() + "/ACTIVE_GOAL_STATE.md"
	current, earlier := ".loopx"+name, ".codex"+name
	if dir := p.Registration.Project; !pathname.Exists(filepath.Join(dir, current)) && pathname.Exists(filepath.Join(dir, earlier)) {
		return earlier
	}
	return current
}

func (p *project) readStateFile(entry registry.Object) (err error) {
	at := &p.Registration
	named := cmp.Or(entry.Text("state_file"), p.defaultStateFile())
	if repo := entry.Text("repo"); repo != "" && !p.ownsEntry(entry) {
		named = strings.TrimPrefix(filepath.ToSlash(named), filepath.ToSlash(repo)+"/")
	}
	at.StateFile = pathname.Resolve(filepath.FromSlash(named), at.Project)
	if at.Outside() {
		return failure.Refuse(failure.KindRefused, hold.StateOutside, "the Goal's state file %s is outside the project, or behind a link that leaves it", named)
	}
	if p.state, err = markdown.ReadState(at.StateFile); errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return err
}

// template is a Goal's registry entry and state file.
type template struct {
	entry registry.Object
	state []byte
}

// prepareTemplate returns the registry entry and the state file to install: the project's own where they are usable,
// and otherwise LoopX's defaults.
func (p *project) prepareTemplate(ctx context.Context, l LoopX, objective string) (t template, err error) {
	if !p.ownsEntry(p.entry) && p.recoveredEntry == nil || p.state == nil {
		if t, err = p.bootstrap(ctx, l, objective); err != nil {
			return t, err
		}
	}
	if p.state != nil {
		t.state = p.state
	}
	if p.recoveredEntry != nil {
		// Drop a stop, because the join discards the list of the owner's stops.
		t.entry = slices.Clone(p.recoveredEntry)
		if p.state == nil {
			t.entry.Delete(activationKeys...)
		}
		return t, nil
	}
	if p.ownsEntry(p.entry) {
		t.entry = p.entry
		return t, nil
	}
	t.entry = p.withClonedPolicy(t.entry)
	state, err := filepath.Rel(p.Registration.Project, p.Registration.StateFile)
	t.entry.SetText("repo", p.Registration.Project)
	t.entry.SetText("state_file", filepath.ToSlash(state))
	return t, err
}

// activationKeys say whether a Goal is stopped.
var activationKeys = []string{"activation", "activation_state"}

// withClonedPolicy copies the settings from a cloned registry into entry, because a service of 0.4.0 sends none. It
// leaves out a stop, which may be outdated: it would count as this host's own, and the owner's resume would never
// undo it.
func (p *project) withClonedPolicy(entry registry.Object) registry.Object {
	if p.entry == nil {
		return entry
	}
	cloned := slices.Clone(p.entry)
	cloned.Delete(activationKeys...)
	return parts.WithPolicy(entry, cloned)
}

// bootstrap has LoopX create the Goal in a scratch folder. In the project, LoopX would refuse an existing state file,
// and would make a second store that takes writes.
func (p *project) bootstrap(ctx context.Context, l LoopX, objective string) (t template, err error) {
	scratch, err := os.MkdirTemp("", "loopx-join-")
	if err != nil {
		return t, err
	}
	defer func() { _ = os.RemoveAll(scratch) }() // on Windows, LoopX's background process may still have the store open
	scratch = pathname.Resolve(scratch, "")
	path, goal := filepath.Join(scratch, ".loopx", "registry.json"), p.Place.GoalID()
	words := []string{"bootstrap", "--project=" + scratch, "--goal-id=" + goal, "--no-global-sync"}
	if objective != "" {
		words = append(words, "--objective="+objective)
	}
	if err := l.run(ctx, p.Registration.Project, path, filepath.Join(scratch, "runtime"), words...); err != nil {
		return t, err
	}
	made, err := fence.ReadRegistry(path, goal)
	if err != nil {
		return t, err
	}
	if t.state, err = markdown.ReadState(made.StateFile); err != nil {
		return t, err
	}
	r, err := registry.Read(path)
	if t.entry = r.Entry(goal); t.entry.Get("next_probe") != nil {
		t.entry.SetText("next_probe", strings.ReplaceAll(t.entry.Text("next_probe"), scratch, p.Registration.Project))
	}
	return t, err
}

// writeRegistryEntry writes the entry, and points the registry at this host's runtime root.
func (p *project) writeRegistryEntry(ctx context.Context, entry registry.Object, wait time.Duration) error {
	at := p.Registration
	if !p.isRegistered() {
		err := registry.Edit(ctx, at.Path, wait, func(r *registry.Registry) {
			if p.changesRoot() || r.Root() == "" && len(r.IDs()) == 0 {
				r.SetRoot(p.Place.Root())
			}
			r.Put(entry.JSON())
		})
		if err != nil {
			return err
		}
	}
	return registry.DropStorageTarget(ctx, at.Path, p.Place.GoalID(), wait)
}

// displayPath returns a path for messages, relative to the project if it is inside.
func (p *project) displayPath(path string) string {
	if rest, err := filepath.Rel(p.Registration.Project, path); err == nil && filepath.IsLocal(rest) {
		return rest
	}
	return path
}

// warnOfTrackedFiles returns warnings if git tracks the registry or the state file, which git must not copy between hosts.
func (p *project) warnOfTrackedFiles(ctx context.Context) (warnings []string) {
	if path := p.Registration.Path; git.Tracks(ctx, path) {
		warnings = append(warnings, "git tracks "+p.displayPath(path)+", so LoopX gives no turn. Stop tracking it on the serving host. "+
			"If a pull or a checkout then removes or reverts it here, run loopx-migrate join again; it needs no invitation.")
	}
	if path := p.Registration.StateFile; git.Tracks(ctx, path) {
		warnings = append(warnings, "git tracks the state file. Change its prose on the serving host only; changes made here are undone, even committed ones. "+
			"Leave it out of this host's commits: `"+cmdline.Shell([]string{"git", "commit", "--", ":!" + filepath.ToSlash(p.displayPath(path))})+"`.")
	}
	return warnings
}
