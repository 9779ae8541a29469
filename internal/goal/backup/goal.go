package backup

import (
	"cmp"
	"encoding/json"
	"path"
	"slices"
	"strings"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/format/registry"
	"github.com/loopx-project/loopx-migrate/internal/system"
)

// Goal is a backup's description of one Goal. Its paths are those of the machine that wrote the backup, and are
// never used as destinations.
type Goal struct {
	ID string
	// Entry is the Goal's registry entry. It is nil for a portable archive and for a Goal that was in no registry.
	Entry                    registry.Object
	ProjectRecord            registry.ProjectRecord
	Counters                 registry.Counters
	Project, Root, StateFile string
	// Home is the home folder of the user who made the backup, or "" if the file does not show it.
	Home string
}

// maxRemovedAgents bounds the counters that a restore copies into its record and the project's registry.
const maxRemovedAgents = 100_000

// registryPatterns match the members that can be registries. A project's registry comes before the machine's,
// whose entries are abridged.
var registryPatterns = []string{"registry-goals/*/source-registry/*", "project/.loopx/registry.json", "authority-source/*",
	"configuration/registry.source.json", "runtime-root/" + registry.Global}

func registryRank(name string) int {
	return slices.IndexFunc(registryPatterns, func(pattern string) bool {
		matches, _ := path.Match(pattern, name)
		return matches
	})
}

// findGoals lists the registries in the file, and their Goals.
func (f *File) findGoals() error {
	own := f.manifest.own
	f.Created, f.OperationID, f.HandOver, f.HandOverID = truncateName(f.manifest.CreatedAt), own.OperationID, own.HandOver, truncateName(own.HandOverID)
	f.ExecuteBits = own.ExecuteBits || f.manifest.OwnText == nil
	if own.Store == authority.KindPostgreSQL {
		f.Tenant = own.Tenant
	}
	f.registries = slices.DeleteFunc(slices.Clone(f.names), func(name string) bool { return registryRank(name) < 0 })
	slices.SortStableFunc(f.registries, func(a, b string) int { return cmp.Compare(registryRank(a), registryRank(b)) })
	var defect error
	for _, name := range f.registries {
		if m := f.members[name]; m.defect != "" {
			defect = cmp.Or(defect, m.refusal(name))
		} else if r, err := registry.Parse(m.text); err == nil {
			f.IDs = append(f.IDs, r.IDs()...)
		} else if m.isFile() && path.Ext(name) == ".json" { // LoopX's import numbers its members, and most are not registries
			defect = cmp.Or(defect, invalidBackupError("its registry %q cannot be read: %s", truncateName(name), truncateName(err.Error())))
		}
	}
	slices.Sort(f.IDs)
	if f.IDs = slices.Compact(f.IDs); len(f.IDs) == 0 {
		return cmp.Or(defect, error(failure.Refuse(failure.KindRefused, "backup_lacks_goal", "the backup has no registry with a Goal").
			WithRemedy("use another backup")))
	}
	return nil
}

// Goal returns the backup's description of the Goal with this id.
func (f *File) Goal(id string) (g Goal, err error) {
	g.ID = id
	if !slices.Contains(f.IDs, id) {
		return g, failure.Refuse(failure.KindRefused, "backup_lacks_goal", "the backup has no Goal %q", id).
			WithRemedy("check --goal-id; verify lists the Goals of a backup")
	}
	if err := checkID(id); err != nil || f.Portable {
		return g, err
	}
	r, err := f.registryOf(id)
	if err != nil {
		return g, err
	}
	if g.Entry = r.Entry(id); len(g.Entry) == 1 { // the entry has only the id
		g.Entry = nil
	}
	g.ProjectRecord = r.ProjectRecord(id, g.Entry.Text("project_id"))
	if len(g.Entry.JSON())+len(g.ProjectRecord.Project)+len(registry.List(g.ProjectRecord.Bindings)) > system.MaxMarker {
		return g, invalidBackupError("the Goal's registry entry exceeds %s", system.MiB(system.MaxMarker))
	}
	if g.Counters = r.Counters(id); len(g.Counters.Removals) > maxRemovedAgents {
		return g, invalidBackupError("its registry lists over %d removed agents of the Goal", maxRemovedAgents)
	}
	if isNameTooLong(g.Entry.Text("repo")) || isNameTooLong(g.Entry.Text("state_file")) {
		return g, invalidBackupError("a path in the Goal's registry entry is too long")
	}
	if g.Project = g.Entry.Text("repo"); !isAbsolute(g.Project) {
		g.Project = f.manifest.Project
	}
	if g.StateFile = g.Entry.Text("state_file"); g.StateFile != "" && !isAbsolute(g.StateFile) {
		g.StateFile = path.Join(cleanSlashes(g.Project), cleanSlashes(g.StateFile))
	}
	g.Root, g.Home = f.runtimeRoot(id), f.homeFolder()
	return g, nil
}

// registryOf returns the most preferred registry that has a Goal's entry.
func (f *File) registryOf(id string) (registry.Registry, error) {
	for _, name := range append([]string{f.findIncludedPath("registry_source_registry:" + id).Member}, f.registries...) {
		m := f.members[name]
		if m == nil || m.defect != "" {
			continue
		}
		r, err := registry.Parse(m.text)
		entry := r.Entry(id)
		if err != nil || entry == nil {
			continue
		}
		// An entry of the machine's registry is abridged, and must not stand in for a damaged original.
		for _, original := range f.memberNamesForPath(entry.Text("source_registry")) {
			if m := f.members[original]; m != nil && m.defect != "" {
				return r, m.refusal(original)
			}
		}
		return r, nil
	}
	return registry.Registry{}, failure.Refuse(failure.KindRefused, "backup_lacks_goal", "the backup has no Goal %q", id).
		WithRemedy("check --goal-id; verify lists the Goals of a backup")
}

func (f *File) runtimeRoot(id string) string {
	var roots map[string]string
	if len(f.manifest.Discovery.Roots) <= system.MaxMarker {
		_ = json.Unmarshal(f.manifest.Discovery.Roots, &roots) // older releases have one root for all Goals
	}
	for _, t := range f.manifest.Included {
		if t.Member == cmp.Or(roots[id], rootMember) {
			return t.Source
		}
	}
	return f.manifest.RuntimeRoot // the backup made by LoopX's import includes only parts of the root
}

// homeFolder returns the home folder that the manifest states, or derives it from a folder at its default
// location.
func (f *File) homeFolder() string {
	if f.manifest.own.Home != "" {
		return f.manifest.own.Home
	}
	for _, known := range [][2]string{{f.manifest.CodexHome, "/.codex"}, {f.manifest.RuntimeRoot, "/.loopx"}, {f.manifest.RuntimeRoot, "/.codex/loopx"}} {
		if home, is := strings.CutSuffix(cleanSlashes(known[0]), known[1]); is {
			return home
		}
	}
	return ""
}

// memberNamesForPath returns the member names under which a path of the original machine would be stored.
func (f *File) memberNamesForPath(source string) (members []string) {
	const most = 16 // LoopX stores a path up to three times
	for _, t := range f.manifest.Included {
		if rest, inside := Below(t.Source, source); inside && source != "" && len(members) < most {
			members = append(members, path.Join(t.Member, rest))
		}
	}
	return members
}

// membersUnder lists the members in a folder, at any depth.
func (f *File) membersUnder(folder string) []string {
	from, _ := slices.BinarySearch(f.names, folder+"/")
	to, _ := slices.BinarySearch(f.names, folder+"0") // the character after the slash
	return f.names[from:to]
}

// folderMembers returns the members that hold the contents of a folder of the original machine, keyed by their
// paths relative to that folder.
func (f *File) folderMembers(source string) (map[string]string, error) {
	found, budget := map[string]string{}, 20*maxMembers
	add := func(at, name string) {
		// Of several copies, the first usable one counts.
		if first := f.members[found[at]]; first == nil || !first.isFile() || first.defect != "" {
			if m := f.members[name]; m != nil && (first == nil || m.isFile() && m.defect == "") {
				found[at] = name
			}
		}
	}
	addAll := func(prefix, folder string) {
		names := f.membersUnder(folder)
		if budget -= len(names); budget >= 0 {
			for _, name := range names {
				add(prefix+name[len(folder)+1:], name)
			}
		}
	}
	for _, folder := range f.memberNamesForPath(source) {
		addAll("", folder)
	}
	for _, t := range f.manifest.Included { // the backup made by LoopX's import lists single files and subfolders
		if rest, inside := Below(source, t.Source); inside && rest != "." {
			add(rest, t.Member)
			addAll(rest+"/", t.Member)
		}
	}
	if budget < 0 {
		return nil, invalidBackupError("its manifest names the same members too often")
	}
	return found, nil
}

// firstIntactFile returns the first of several copies that is an intact file, or "" if there is none. In that case
// it also returns an error if a copy has a defect, and the name of any link that is in the file's place.
func (f *File) firstIntactFile(copies ...string) (found, link string, err error) {
	for _, name := range copies {
		switch m := f.members[name]; {
		case m != nil && m.defect != "":
			err = cmp.Or(err, m.refusal(name))
		case m.isFile():
			return name, "", nil
		default:
			link = cmp.Or(link, f.linkAt(name))
		}
	}
	return "", link, err
}

// requireIntactFile is like firstIntactFile, but fails if a link is in the file's place.
func (f *File) requireIntactFile(copies ...string) (string, error) {
	found, link, err := f.firstIntactFile(copies...)
	if err == nil && link != "" {
		err = linkRefusal(link)
	}
	return found, err
}

func linkRefusal(link string) error {
	return invalidBackupError("its member %q, which the Goal needs, is only a link or a pipe", truncateName(link))
}

// linkAt returns the link or pipe that is in the place of a member or of a folder above it, or "".
func (f *File) linkAt(name string) string {
	for ; name != "." && name != "/" && name != ""; name = path.Dir(name) {
		if m := f.members[name]; m != nil && m.isLink() {
			return name
		}
	}
	return ""
}
