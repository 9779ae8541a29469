package transfer

import (
	"bytes"
	"cmp"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/loopx-project/loopx-migrate/hold"
	"github.com/loopx-project/loopx-migrate/internal/backup"
	"github.com/loopx-project/loopx-migrate/internal/pathname"
	"github.com/loopx-project/loopx-migrate/internal/registry"
)

// stateFolders are the folders of a project below which LoopX's releases keep state files.
var stateFolders = []string{".loopx", ".codex", ".claude", ".local"}

// chooseStateFile takes the state file that the project's registry names. A backup may name only
// one in a folder that LoopX keeps for this Goal: anything else could be a script or an agent's instructions.
func (x *restore) chooseStateFile() error {
	at, id := x.f.Registration, x.goal.ID
	local, err := readRegistry(at.Path)
	if err != nil {
		return err
	}
	x.here.entry = local.Entry(id)
	known := x.here.entry
	if away := x.here.handedOver; known == nil && away != nil && pathname.Same(away.Registry, at.Path) {
		known, _ = registry.ParseObject([]byte(away.Entry)) // it was parsed before it was recorded
	}
	if named := known.Text("state_file"); named != "" {
		if rest, inside := backup.Below(known.Text("repo"), named); inside {
			named = rest
		}
		if x.stateFile = pathname.Resolve(named, at.Project); !pathname.Within(x.stateFile, at.Project) {
			return hold.Refuse(hold.KindRefused, hold.StateOutside, "the project's registry names a state file outside the project")
		}
		return nil
	}
	rest, _ := backup.Below(x.goal.Project, x.goal.StateFile)
	folder, name := path.Split(rest)
	usual := slices.ContainsFunc(stateFolders, func(top string) bool { return folder == top+"/goals/"+id+"/" })
	if !usual || path.Ext(name) != ".md" || !filepath.IsLocal(name) {
		if rest = ".loopx/goals/" + id + "/ACTIVE_GOAL_STATE.md"; x.goal.StateFile != "" {
			x.note("State file", "moves to "+rest+", since a backup may not choose another place")
		}
	}
	if x.stateFile = filepath.Join(at.Project, filepath.FromSlash(rest)); linked(at.Project, x.stateFile) {
		return hold.Refuse(hold.KindRefused, hold.StateOutside, "a link is in the way of the state file %s", rest)
	}
	return nil
}

// remote reports whether an entry says that another host has the authority.
func remote(entry registry.Object) bool {
	value := entry.Get("remote_authority")
	settings, _ := registry.ParseObject(value)
	return len(value) > 0 && string(value) != "null" && string(settings.Get("enabled")) != "false"
}

// notInstalled are keys of an entry that name a server, an extension or a path that LoopX writes to,
// and those that only the machine's registry has.
var notInstalled = []string{"remote_authority", "external_capability_bindings", "state_event_log", "state_events_file", "event_log",
	"source_registry", "synced_at", "authority_source_count"}

// defaultProbe is the next_probe that loopx bootstrap writes.
var defaultProbe = regexp.MustCompile(`^loopx --registry \S+ check --scan-root (.*)$`)

// chooseEntry keeps the project's own registry entry, or adapts the one in the backup to this machine.
func (x *restore) chooseEntry() error {
	project := x.f.Registration.Project
	switch {
	case remote(x.goal.Entry):
		return hold.Refuse(hold.KindRefused, "backup_lacks_history", "the backup's registry says that another host had the authority of Goal %s", x.goal.ID)
	case x.here.entry != nil && (x.here.handedOver == nil || x.goal.Entry == nil):
		x.entry = slices.Clone(x.here.entry)
	case x.goal.Entry != nil:
		x.entry = rebased(x.goal.Entry, x.goal.Project, project)
		x.entry.Delete(notInstalled...)
	case x.here.handedOver != nil:
		x.entry, _ = registry.ParseObject([]byte(x.here.handedOver.Entry))
	default:
		x.entry, _ = registry.ParseObject([]byte(`{"id": "", "domain": "project-goal-control-plane", "status": "active", "role": "controller",
			"repo": "", "state_file": "", "authority_sources": [], "adapter": {"kind": "generic_project_goal_v0", "status": "connected"}}`))
		x.entry.SetText("id", x.goal.ID)
	}
	if probe := defaultProbe.FindStringSubmatch(x.entry.Text("next_probe")); probe != nil && slices.Contains([]string{x.entry.Text("repo"), x.goal.Project}, probe[1]) {
		x.entry.SetText("next_probe", x.ownProbe())
	}
	state, err := filepath.Rel(project, x.stateFile)
	x.entry.SetText("repo", project)
	x.entry.SetText("state_file", filepath.ToSlash(state))
	return err
}

func (x *restore) ownProbe() string {
	at := x.f.Registration
	rest, _ := backup.Below(at.Project, at.Path)
	return "loopx --registry " + rest + " check --scan-root " + at.Project
}

// rebased moves the paths in an entry, such as those of its documents, to the new project.
func rebased(entry registry.Object, from, to string) registry.Object {
	entry = slices.Clone(entry)
	if !strings.HasPrefix(from, "/") { // so that a match can only be the beginning of a string
		return entry
	}
	prefix := func(dir string) []byte { return bytes.TrimSuffix(registry.Quote(dir+"/"), []byte(`"`)) }
	for i, field := range entry {
		entry[i].Value = bytes.ReplaceAll(field.Value, prefix(from), prefix(to))
	}
	return entry
}

// forgetCreation completes the entry once the history is known. The receipt of a Goal's creation
// hashes its paths, so loopx connect refuses an entry that names that creation from anywhere else.
func (x *restore) forgetCreation() {
	coordination, _ := registry.ParseObject(x.entry.Get("coordination"))
	if x.goal.Entry == nil && x.here.entry == nil && x.here.handedOver == nil {
		coordination = agentsOf(x.history.head)
		x.note("Agents", "those that the history names are registered; add others with loopx register-agent")
	}
	repo, root := x.goal.Project, x.goal.Root
	if x.here.entry != nil {
		local, _ := registry.Read(x.f.Registration.Path) // chooseStateFile has read it
		repo, root = x.here.entry.Text("repo"), cmp.Or(local.Root(), x.f.Place.Root())
	}
	created := x.entry.Text("creation_operation_id")
	if created != x.history.first.Text("operation_id") || repo != x.f.Registration.Project || root != x.f.Place.Root() {
		x.entry.Delete("creation_operation_id")
		coordination.Delete("storage_target")
	}
	if coordination != nil {
		x.entry.Set("coordination", coordination.JSON())
	}
}
