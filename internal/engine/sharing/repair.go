package sharing

import (
	"cmp"
	"path/filepath"
	"slices"
	"strings"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/format/parts"
	"github.com/loopx-project/loopx-migrate/internal/format/registry"
	"github.com/loopx-project/loopx-migrate/internal/goal/locate"
	"github.com/loopx-project/loopx-migrate/internal/loopx/decisions"
	"github.com/loopx-project/loopx-migrate/internal/loopx/gateway"
	"github.com/loopx-project/loopx-migrate/internal/system/pathname"
)

// git removes or reverts a project's files on a pull or a checkout. The token and the machine's
// registry are in the runtime root, and a join without an invitation rebuilds the project from them.

// Membership is a Goal that this host has joined and still has a token for.
type Membership struct {
	place   authority.Place
	link    gateway.Link
	project string
	// entry is the project's registry entry, recovered from its copy in the machine's registry, or nil.
	entry registry.Object
}

// FindMemberships returns the joined Goals that a join without an invitation can refer to: those that the flags name,
// or else those of the project around the working directory, or else those in need of repair.
func FindMemberships(c locate.Choice, around fence.Surroundings) []Membership {
	all, named := listMemberships(c, around), pathname.Resolve(cmp.Or(c.Registry, around.Registry), around.Folder)
	if filepath.Base(named) == registry.Global { // it names a runtime root, and no project
		named = ""
	}
	keep := func(list []Membership, wanted func(Membership) bool) []Membership {
		return slices.DeleteFunc(slices.Clone(list), func(m Membership) bool { return !wanted(m) })
	}
	found := keep(all, func(m Membership) bool {
		switch {
		case c.GoalID != "":
			return m.place.GoalID() == c.GoalID
		case named != "":
			return pathname.Same(named, m.link.Registry)
		}
		folder := pathname.Resolve(around.Folder, "")
		return pathname.Same(folder, m.project) || pathname.Within(folder, m.project)
	})
	if len(found) == 0 && c.GoalID == "" && named == "" {
		return keep(all, Membership.needsRepair)
	}
	if broken := keep(found, Membership.needsRepair); len(broken) > 0 {
		return broken
	}
	return found
}

// listMemberships looks in the given runtime root, or else in the registry's and in LoopX's default one.
func listMemberships(c locate.Choice, around fence.Surroundings) (all []Membership) {
	roots := []string{pathname.Resolve(c.RuntimeRoot, around.Folder)}
	if c.RuntimeRoot == "" {
		usual, _ := fence.DefaultRoot(around) // the join reports the error
		roots[0] = pathname.Resolve(usual, "")
		path := pathname.Resolve(cmp.Or(c.Registry, around.Registry, registry.Enclosing(around.Folder)), around.Folder)
		if r, err := fence.OpenRegistry(path); err == nil && !pathname.Same(r.RuntimeRoot(""), roots[0]) {
			roots = append(roots, r.RuntimeRoot(""))
		}
	}
	for _, root := range slices.DeleteFunc(roots, func(root string) bool { return root == "" }) {
		global, _ := registry.Read(filepath.Join(root, registry.Global)) // if it is unreadable, LoopX's defaults are used
		for _, place := range gateway.JoinedGoals(root) {
			link, err := gateway.LoadLink(place)
			listed := slices.ContainsFunc(all, func(m Membership) bool { return m.place.GoalID() == place.GoalID() })
			if err == nil && !listed {
				all = append(all, newMembership(place, link, global.Entry(place.GoalID())))
			}
		}
	}
	return all
}

func newMembership(place authority.Place, link gateway.Link, copied registry.Object) Membership {
	m := Membership{place: place, link: link, project: filepath.Dir(filepath.Dir(link.Registry))}
	if repo := copied.Text("repo"); filepath.IsAbs(repo) && pathname.Same(cmp.Or(copied.Text("source_registry"), link.Registry), link.Registry) {
		m.project = pathname.Resolve(repo, "")
		host := decisions.Host{Place: place, Dir: filepath.Dir(gateway.LinkPath(place))}
		// Restore the summarized keys, or their reinstallation would be reported as an undone local change.
		m.entry = parts.FromGlobal(copied, host.LastPolicy())
	}
	return m
}

// needsRepair reports whether the project's registry entry or state file is missing or wrong. It is false for a
// deleted project.
func (m Membership) needsRepair() bool {
	at, err := fence.ReadRegistry(m.link.Registry, m.place.GoalID())
	return pathname.Exists(m.project) && (err != nil || !pathname.Same(at.Project, m.project) || !pathname.Exists(at.StateFile) ||
		!pathname.Same(cmp.Or(at.RuntimeRoot, m.place.Root()), m.place.Root()))
}

// UseToken turns the join into a repair, which uses the stored token instead of an invitation. found must have
// exactly one Goal.
func (j *Join) UseToken(found []Membership) error {
	if len(found) != 1 {
		var ids []string
		for _, m := range found {
			ids = append(ids, m.place.GoalID())
		}
		return failure.Refuse(failure.KindUsage, locate.GoalOpen, "this host has joined %s; run join with --goal-id for each", strings.Join(ids, ", "))
	}
	m := found[0]
	j.member, j.Invitation = &m, gateway.Invitation{Endpoint: m.link.Endpoint, GoalID: m.place.GoalID()}
	if pathname.Exists(m.project) { // otherwise it was cloned again, into the working directory
		j.Choice.Registry, j.Around.Folder = m.link.Registry, m.project
	}
	return nil
}

// recoverEntry recovers the project's own registry entry, with the path of its state file, if git has removed the
// entry or replaced it with another host's.
func (p *project) recoverEntry(m *Membership) error {
	if !pathname.Same(p.Place.Root(), m.place.Root()) {
		return failure.Refuse(failure.KindRefused, "two_runtime_roots", "this host joined %s in the runtime root %s, and the project uses %s",
			m.place.GoalID(), m.place.Root(), p.Place.Root()).
			WithRemedy("give --runtime-root")
	}
	if p.ownsEntry(p.entry) && !p.changesRoot() || !p.ownsEntry(m.entry) {
		return nil
	}
	p.recoveredEntry = m.entry
	return p.readStateFile(m.entry)
}
