// Package hiddenstore finds a Goal's store that is on this host, but not where the registry leads. That happens when
// a home folder or a runtime root is moved, or a registry is edited. Without this search, such a Goal would pass for
// one in Markdown files.
package hiddenstore

import (
	"cmp"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/format/markdown"
	"github.com/loopx-project/loopx-migrate/internal/format/registry"
	"github.com/loopx-project/loopx-migrate/internal/goal/storeops"
	"github.com/loopx-project/loopx-migrate/internal/store/driver"
	"github.com/loopx-project/loopx-migrate/internal/store/storename"
	"github.com/loopx-project/loopx-migrate/internal/system/pathname"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// Store is a store that a registry hides.
type Store struct {
	// Place is where the store is.
	Place authority.Place
	// InStateFile is the revision from which the state file was rendered, if it has one.
	InStateFile authority.Revision
	// Outdated says why the store is only an old copy, as the end of a sentence. It is empty if nothing shows that.
	Outdated string

	named authority.Place // where the registry leads
	entry fence.Registration
}

// Exists reports whether the Goal that a registry entry places at named has a hidden store.
func Exists(named authority.Place, entry fence.Registration) bool {
	return len(listStores(named, entry)) > 0
}

// Find returns that store, or nil. It returns an outdated one only if there is no other.
func Find(stores driver.Drivers, named authority.Place, entry fence.Registration) (found *Store) {
	for _, s := range listStores(named, entry) {
		if s.Outdated = s.explainWhyOutdated(stores); s.Outdated == "" {
			return &s
		}
		found = cmp.Or(found, &s)
	}
	return found
}

func listStores(named authority.Place, entry fence.Registration) (all []Store) {
	if entry.Path == "" || hasLeftMarkdown(named) || wasMigratedHere(named) {
		return nil
	}
	s := Store{named: named, entry: entry}
	s.InStateFile = readShownRevision(s.findStateFile())
	for _, s.Place = range s.listCandidates() {
		if hasLeftMarkdown(s.Place) && s.belongsToGoal(s.Place) {
			all = append(all, s)
		}
	}
	if hasLeftMarkdown(named) { // a cutover has begun meanwhile, and the search may have found its store
		return nil
	}
	return all
}

// Check returns the refusal of a command on a Goal whose store is hidden, or nil.
func Check(g *storeops.Goal) error {
	if s := Find(g.Stores, g.Place, g.Registration); s != nil {
		return s.Refusal()
	}
	return nil
}

// MayBeUnused reports whether the registry leads to Markdown files that show no sign of a store.
func (s *Store) MayBeUnused() bool {
	return s.InStateFile == "" && pathname.Exists(s.named.Root()) && pathname.Exists(s.entry.StateFile)
}

// Refusal returns the error of a command on the Goal.
func (s *Store) Refusal() error {
	code := "two_runtime_roots"
	if !pathname.Exists(s.named.Root()) {
		code = "runtime_root_missing"
	}
	return failure.Refuse(failure.KindRefused, code, "%s", s.Cause()).WithRemedy(s.Remedy())
}

// Cause names the key that hides the store. It contains no path.
func (s *Store) Cause() string {
	switch {
	case s.Outdated != "":
		return "its store is missing, and the copy that this host has elsewhere " + s.Outdated
	case s.isUnderOtherID():
		return "its store is here, but under the id " + s.Place.GoalID() + ", which the registry no longer has"
	case s.MayBeUnused():
		return "it has a store here, unless that is an unused copy, but the registry's common_runtime_root does not lead to it"
	}
	return "its store is here, but the registry's common_runtime_root does not lead to it"
}

// Remedy says how to get to the Goal's store. A missing disk comes first, since it may have later commits.
func (s *Store) Remedy() string {
	remedy := s.adviseRegistryValues()
	if s.Outdated != "" {
		remedy = "set common_runtime_root to the root that has the newest store, or restore a backup; " +
			"do not use the copy in " + s.Place.Root()
	}
	if !pathname.Exists(s.named.Root()) {
		return "mount or restore " + s.named.Root() + ". If it has moved: " + remedy
	}
	if !s.MayBeUnused() {
		return remedy
	}
	if !s.isUnderOtherID() { // it looks the same
		remedy += ". If this is a new Goal in the folder of a deleted project, give it another id instead"
	}
	marks := []string{s.Place.Selector(), s.Place.WriterFence()}
	marks = slices.DeleteFunc(marks, func(path string) bool { return !pathname.Exists(path) })
	return remedy + ". If agents work in the Markdown files and that store is unused, move away " +
		strings.Join(marks, " and ")
}

// adviseRegistryValues gives the values with which the registry leads to the store.
func (s *Store) adviseRegistryValues() string {
	remedy := "in " + s.entry.Path + ", set common_runtime_root to " + s.Place.Root()
	if s.isUnderOtherID() {
		remedy = "in " + s.entry.Path + ", set id back to " + s.Place.GoalID()
	}
	if project := MovedProject(s.entry); project != "" {
		remedy += ", and repo to " + project
	}
	if filepath.Base(s.entry.Path) == registry.Global { // LoopX derives it from the projects' registries
		remedy += ". Correct the project's own registry too, and run `loopx sync-global --replace-state` there"
	}
	return remedy
}

func (s *Store) isUnderOtherID() bool { return s.Place.GoalID() != s.named.GoalID() }

// MovedProject returns the folder of a project's registry, if the entry's repo is gone and this folder has the state
// file in its place. Otherwise it returns "".
func MovedProject(entry fence.Registration) string {
	if pathname.Exists(entry.Project) || !pathname.Exists(stateFileBesideRegistry(entry)) {
		return ""
	}
	return filepath.Dir(filepath.Dir(entry.Path))
}

// stateFileBesideRegistry returns the path that the state file has if the project is where its registry is.
func stateFileBesideRegistry(entry fence.Registration) string {
	inProject, err := filepath.Rel(entry.Project, entry.StateFile)
	if err != nil || !filepath.IsLocal(inProject) {
		return ""
	}
	return filepath.Join(filepath.Dir(filepath.Dir(entry.Path)), inProject)
}

func (s *Store) findStateFile() string {
	if MovedProject(s.entry) != "" {
		return stateFileBesideRegistry(s.entry)
	}
	return s.entry.StateFile
}

func readShownRevision(stateFile string) authority.Revision {
	state, _ := markdown.ReadState(stateFile) // the Goal's health reports an unreadable file
	if !strings.Contains(string(state), " provider_revision=") {
		return "" // most Goals here are in Markdown files, which need not be parsed
	}
	marks, _ := markdown.Watermarks(state) // a file with broken markers still has them
	if len(marks) == 0 {
		return ""
	}
	return marks[0].Revision
}

func hasLeftMarkdown(place authority.Place) bool {
	return pathname.Exists(place.Selector()) || pathname.Exists(place.WriterFence())
}

// wasMigratedHere reports whether a root has a record of its own, as after a rollback. Another root is then only an
// old copy of this one.
func wasMigratedHere(place authority.Place) bool {
	snapshot, err := manifest.Open(place).Load()
	return err == nil && snapshot.Manifest != nil
}

// listCandidates returns the Goal's id in other runtime roots, and then other ids in this root.
func (s *Store) listCandidates() (places []authority.Place) {
	add := func(root, id string) {
		if place, err := authority.NewPlace(root, id); err == nil {
			places = append(places, place)
		}
	}
	for _, root := range s.listOtherRoots() {
		add(root, s.named.GoalID())
	}
	for _, id := range s.listFormerIDs() {
		add(s.named.Root(), id)
	}
	return places
}

// listOtherRoots returns the runtime roots that this host would have: LoopX's defaults, the one of the machine's
// registry, and the named one if it has moved together with the project.
func (s *Store) listOtherRoots() (roots []string) {
	add := func(root string) {
		if pathname.Exists(filepath.Join(root, "authority-transition")) || pathname.Exists(filepath.Join(root, "authority")) {
			roots = append(roots, pathname.Resolve(root, ""))
		}
	}
	defaults := []string{".loopx", filepath.Join(".codex", "loopx")}
	if home, err := os.UserHomeDir(); err == nil {
		for _, name := range defaults {
			add(filepath.Join(home, name))
			if s.entry.RuntimeRoot == filepath.Join(home, name) {
				continue // a list of Goals would read this registry once for each
			}
			machine, _ := registry.Read(filepath.Join(home, name, registry.Global)) // an unreadable one names no root
			if root := machine.Root(); root != "" {
				add(pathname.Resolve(root, home))
			}
		}
	}
	endings := slices.Concat(listPathEndings(s.named.Root()), defaults)
	for folder := filepath.Dir(s.entry.Path); folder != filepath.Dir(folder); folder = filepath.Dir(folder) {
		for _, ending := range endings {
			add(filepath.Join(folder, ending))
		}
	}
	return roots
}

// listPathEndings returns the last one, two and three names of a path.
func listPathEndings(path string) (endings []string) {
	ending := ""
	for ; len(endings) < 3 && path != filepath.Dir(path); path = filepath.Dir(path) {
		ending = filepath.Join(filepath.Base(path), ending)
		endings = append(endings, ending)
	}
	return endings
}

// listFormerIDs returns the ids that the Goal may have had, and that its registry no longer lists. LoopX names the
// state file's folder after the id. The root is searched only if the state file shows a store, because a list of
// Goals in Markdown files would otherwise read it once for each.
func (s *Store) listFormerIDs() []string {
	ids := []string{filepath.Base(filepath.Dir(s.entry.StateFile))}
	if s.InStateFile != "" {
		inRoot, _ := fence.GoalsUnder(s.named.Root()) // an unreadable root shows no store
		ids = append(ids, inRoot...)
	}
	return slices.DeleteFunc(ids, func(id string) bool {
		place, err := authority.NewPlace(s.named.Root(), id)
		if err != nil || !hasLeftMarkdown(place) {
			return true
		}
		entries, _ := registry.Read(s.entry.Path) // the entry was read from it
		return entries.Entry(id) != nil
	})
}

// belongsToGoal reports whether the store at a place is this Goal's. Its id is no proof: projects often share one.
func (s *Store) belongsToGoal(place authority.Place) bool {
	selected := fence.ReadSelector(place).Selection
	if selected != nil && selected.TenantID == storename.ServiceTenant {
		return false // join repairs the registry of a joined host
	}
	host, _ := manifest.Open(place).LoadHost() // without this record, the other evidence decides
	stateFiles := []string{host.StateFile}
	if listed, err := fence.ReadRegistry(filepath.Join(place.Root(), registry.Global), place.GoalID()); err == nil {
		stateFiles = append(stateFiles, listed.StateFile)
	}
	if slices.ContainsFunc(stateFiles, s.isStateFileOfOtherProject) {
		return false
	}
	if slices.ContainsFunc(stateFiles, s.isOwnStateFile) {
		return true
	}
	if selected != nil && selected.StoreIdentity != "" && s.isRenderedFrom(string(selected.StoreIdentity)) {
		return true
	}
	if place.GoalID() != s.named.GoalID() {
		return false
	}
	// A journal's revision does not name its store.
	showsJournal := pathname.Exists(place.Journal()) && s.isRenderedFrom(string(authority.KindFile))
	return showsJournal || pathname.Same(host.RuntimeRoot, s.named.Root())
}

func (s *Store) isRenderedFrom(store string) bool {
	return strings.HasPrefix(string(s.InStateFile), store+":")
}

func (s *Store) isOwnStateFile(path string) bool {
	return path != "" && (pathname.Same(path, s.entry.StateFile) || pathname.Same(path, s.findStateFile()))
}

func (s *Store) isStateFileOfOtherProject(path string) bool {
	return pathname.Exists(path) && !s.isOwnStateFile(path)
}
