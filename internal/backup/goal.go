package backup

import (
	"archive/tar"
	"encoding/json"
	"path"
	"slices"

	"github.com/loopx-project/loopx-migrate/hold"
	"github.com/loopx-project/loopx-migrate/internal/registry"
	"github.com/loopx-project/loopx-migrate/internal/system"
)

// Goal is what a backup says of one Goal. Its paths are those of the old machine, and never destinations.
type Goal struct {
	ID string
	// Entry is the Goal's registry entry. It is nil for a portable archive, and the paths are empty.
	Entry                    registry.Object
	Project, Root, StateFile string

	mounts map[string]string // paths below the runtime root, by member
}

// Goal looks a Goal up.
func (f *File) Goal(id string) (Goal, error) {
	g := Goal{ID: id}
	if !slices.Contains(f.IDs, id) {
		return g, hold.Refuse(hold.KindRefused, "backup_lacks_goal", "the backup has no Goal %q", id)
	}
	if err := checkID(id); err != nil || f.Portable {
		return g, err
	}
	for _, r := range f.registries(id) {
		if g.Entry = r.Entry(id); g.Entry != nil {
			break
		}
	}
	if len(g.Entry.JSON()) > system.MaxMarker {
		return g, invalid("the Goal's registry entry exceeds %s", system.MiB(system.MaxMarker))
	}
	if tooLong(g.Entry.Text("repo")) || tooLong(g.Entry.Text("state_file")) {
		return g, invalid("a path in the Goal's registry entry is too long")
	}
	if g.Project = g.Entry.Text("repo"); !absolute(g.Project) {
		g.Project = f.manifest.Project
	}
	if g.StateFile = g.Entry.Text("state_file"); g.StateFile != "" && !absolute(g.StateFile) {
		g.StateFile = path.Join(slashed(g.Project), slashed(g.StateFile))
	}
	g.Root, g.mounts = f.runtimeRoot(id)
	return g, nil
}

// runtimeRoot finds the members that hold the Goal's runtime root, or in an import's backup parts of it.
func (f *File) runtimeRoot(id string) (root string, mounts map[string]string) {
	root, mounts = f.manifest.RuntimeRoot, map[string]string{}
	if f.manifest.Profile == importProfile {
		for _, t := range f.manifest.Included {
			if rest, inside := Below(root, t.Source); inside && local(rest) {
				mounts[t.Member] = rest
			}
		}
		return root, mounts
	}
	member := "runtime-root"
	if len(f.manifest.Discovery.Roots) <= system.MaxMarker {
		var roots map[string]string
		if json.Unmarshal(f.manifest.Discovery.Roots, &roots) == nil && roots[id] != "" {
			member = roots[id]
		}
	}
	for _, t := range f.manifest.Included {
		if t.Member == member {
			root = t.Source
		}
	}
	mounts[member] = "."
	return root, mounts
}

// inRoot is the path of a member below the runtime root, or "".
func (g Goal) inRoot(member string) string {
	for end := len(member); end > 0; end-- {
		if end < len(member) && member[end] != '/' {
			continue
		}
		if at, mounted := g.mounts[member[:end]]; mounted {
			return path.Join(at, member[end:])
		}
	}
	return ""
}

// copiesOf lists the members that hold a file of the old machine.
func (f *File) copiesOf(source string) (members []string) {
	const most = 16 // LoopX writes up to three
	for _, t := range f.manifest.Included {
		if rest, inside := Below(t.Source, source); inside && source != "" && len(members) < most {
			members = append(members, path.Join(t.Member, rest))
		}
	}
	return members
}

// regular returns the first of several members that is a file, or "" if none is there.
// It refuses a link in the place of all of them.
func (f *File) regular(members ...string) (found string, err error) {
	for _, name := range members {
		if f.members[name].kind == tar.TypeReg {
			return name, nil
		}
		if err == nil {
			err = f.notLinked(name)
		}
	}
	return "", err
}

// notLinked refuses a link in the place of a member or of a folder above it.
func (f *File) notLinked(name string) error {
	for ; name != "." && name != "/" && name != ""; name = path.Dir(name) {
		if m, there := f.members[name]; there && m.kind != tar.TypeReg && m.kind != tar.TypeDir {
			return invalid("its member %q, which the Goal needs, is a link or a pipe", clip(name))
		}
	}
	return nil
}
