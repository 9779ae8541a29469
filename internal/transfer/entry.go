package transfer

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"maps"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/loopx-project/loopx-migrate/internal/backup"
	"github.com/loopx-project/loopx-migrate/internal/parts"
	"github.com/loopx-project/loopx-migrate/internal/pathname"
	"github.com/loopx-project/loopx-migrate/internal/registry"
)

const (
	partEntry = "registry entry"
	// entryName is the name of a registry entry in the quarantine.
	entryName = "registry-entry.json"
)

// chooseEntry judges the registry entry, and adapts the chosen one to this machine.
func (x *restore) chooseEntry(ctx context.Context) error {
	here, theirs := x.hostEntry(), x.backupEntry()
	if x.here.entry == nil {
		x.found(partEntry, missing, difference{})
	} else if !isOf(x.here.entry, x.f.Registration.Project) {
		x.found("paths in the "+partEntry, missing, difference{})
	}
	take := here == nil
	if here != nil && theirs != nil {
		d := diff(settings(here), settings(theirs))
		o := decide(d, x.entryAge(ctx, d), x.isHandOver())
		if take = x.found(partEntry, o, d); !take && o != equal {
			x.declined[entryName] = theirs.JSON()
		}
	}
	switch away := x.here.handedOver; {
	case !take:
		x.entry = here
	case theirs != nil:
		x.entry = theirs
		for _, field := range here { // a backup never has these, so they cannot be behind
			if group, _ := parts.GroupOf(field.Key); group == parts.External {
				x.entry.Set(field.Key, field.Value)
			}
		}
	case away != nil:
		x.entry, _ = registry.ParseObject([]byte(away.Entry))
	default:
		x.entry = newEntry(x.goal.ID, agentsOf(x.head))
		x.note("Agents", "those that the history names are registered; add others with loopx register-agent")
	}
	if x.keepsStore && !take && isOf(x.here.entry, x.f.Registration.Project) {
		x.entry = nil // the project's registry is not written
		return nil
	}
	return x.placeEntry()
}

// isOf reports whether an entry, which may be nil, was written for a project and not copied from another path.
func isOf(entry registry.Object, project string) bool {
	return pathname.Same(pathname.Resolve(entry.Text("repo"), project), project)
}

// hostEntry is this host's version of the entry, or nil. If the project has lost its own, the
// machine's registry still has the settings, which may be later than the backup's.
func (x *restore) hostEntry() registry.Object {
	if x.here.entry != nil {
		return x.relocated(x.here.entry, x.here.entry.Text("repo"))
	}
	if x.here.synced == nil {
		return nil
	}
	entry := slices.DeleteFunc(slices.Clone(x.here.synced), func(f registry.Field) bool {
		group, _ := parts.GroupOf(f.Key)
		return group == parts.Derived || parts.Summarized(f.Key)
	})
	for _, field := range x.backupEntry() {
		if parts.Summarized(field.Key) {
			entry.Set(field.Key, field.Value)
		}
	}
	return entry
}

// backupEntry is what travels of the backup's entry, or nil.
func (x *restore) backupEntry() registry.Object {
	if x.goal.Entry == nil {
		return nil
	}
	entry, _ := parts.Travelling(x.goal.Entry)
	return x.relocated(entry, x.goal.Project)
}

// entryAge asks the registry when LoopX last changed it, and git whether anybody has since it was committed.
func (x *restore) entryAge(ctx context.Context, d difference) age {
	if len(d.here)+len(d.backup) == 0 {
		return ageUnknown
	}
	changed := x.here.synced.Text("synced_at")
	if x.here.entry != nil {
		fields, _ := registry.ParseObject(x.here.registry.Text()) // it has just been spelled
		changed = fields.Text("updated_at")
	}
	if at, err := time.Parse(time.RFC3339, changed); err == nil && !at.Before(x.written().Truncate(time.Second)) {
		return newerThanBackup
	}
	if x.here.entry == nil {
		return olderThanBackup // only LoopX writes the machine's registry
	}
	return x.committedAge(ctx, x.f.Registration.Path, settings(x.here.entry), func(text []byte) []string {
		committed, _ := registry.Parse(text) // one that is no registry has no settings
		return settings(committed.Entry(x.goal.ID))
	})
}

// settings spells each value of an entry as a line, except those that tie it to one host.
func settings(entry registry.Object) (lines []string) {
	var add func(path []string, value any)
	add = func(path []string, value any) {
		if group, _ := parts.GroupOf(path...); group == parts.Identity || group.Reach() == parts.Stays {
			return
		}
		object, isObject := value.(map[string]any)
		for _, key := range slices.Sorted(maps.Keys(object)) {
			add(append(slices.Clip(path), key), object[key])
		}
		items, isList := value.([]any)
		if !isObject && !isList && value != nil {
			items = []any{value}
		}
		for _, item := range items {
			var text bytes.Buffer
			encoder := json.NewEncoder(&text)
			encoder.SetEscapeHTML(false)
			_ = encoder.Encode(item) // it was decoded from JSON
			lines = append(lines, strings.Join(path, ".")+": "+strings.TrimSpace(text.String()))
		}
	}
	var fields any
	_ = json.Unmarshal(entry.JSON(), &fields) // it was parsed before
	add(nil, fields)
	return lines
}

// newEntry is the entry of a Goal whose backup has none.
func newEntry(id string, coordination registry.Object) registry.Object {
	entry, _ := registry.ParseObject([]byte(`{"id": "", "domain": "project-goal-control-plane", "status": "active", "role": "controller",
		"repo": "", "state_file": "", "authority_sources": [], "adapter": {"kind": "generic_project_goal_v0", "status": "connected"}}`))
	if entry.SetText("id", id); coordination != nil {
		entry.Set("coordination", coordination.JSON())
	}
	return entry
}

// defaultProbe is the next_probe that loopx bootstrap writes.
var defaultProbe = regexp.MustCompile(`^loopx --registry \S+ check --scan-root (.*)$`)

func (x *restore) ownProbe() string {
	at := x.f.Registration
	rest, _ := backup.Below(at.Project, at.Path)
	return "loopx --registry " + rest + " check --scan-root " + at.Project
}

// relocated moves the paths in an entry, such as those of its documents, from another project to this one.
func (x *restore) relocated(entry registry.Object, from string) registry.Object {
	entry = slices.Clone(entry)
	if probe := defaultProbe.FindStringSubmatch(entry.Text("next_probe")); probe != nil && slices.Contains([]string{from, entry.Text("repo"), x.goal.Project}, probe[1]) {
		entry.SetText("next_probe", x.ownProbe())
	}
	if !strings.HasPrefix(from, "/") { // so that a match can only be the beginning of a string
		return entry
	}
	prefix := func(dir string) []byte { return bytes.TrimSuffix(registry.Quote(dir+"/"), []byte(`"`)) }
	for i, field := range entry {
		entry[i].Value = bytes.ReplaceAll(field.Value, prefix(from), prefix(x.f.Registration.Project))
	}
	return entry
}

// placeEntry gives the chosen entry this project's paths. The receipt of a Goal's creation hashes its
// paths, so loopx connect refuses an entry that names that creation from anywhere else.
func (x *restore) placeEntry() error {
	project, root := x.f.Registration.Project, x.f.Place.Root()
	moved := x.entry.Text("repo") != project || cmp.Or(x.goal.Project, project) != project ||
		cmp.Or(x.goal.Root, x.here.registry.Root(), root) != root
	if moved || x.entry.Text("creation_operation_id") != x.history.first.Text("operation_id") {
		x.entry.Delete("creation_operation_id")
		if coordination, _ := registry.ParseObject(x.entry.Get("coordination")); coordination != nil {
			coordination.Delete("storage_target")
			x.entry.Set("coordination", coordination.JSON())
		}
	}
	state, err := filepath.Rel(project, x.stateFile)
	x.entry.SetText("repo", project)
	x.entry.SetText("state_file", filepath.ToSlash(state))
	return err
}

// documents returns the paths of the documents that an entry tells agents to read.
func documents(entry registry.Object) (paths []string) {
	var sources []json.RawMessage
	_ = json.Unmarshal(entry.Get("authority_sources"), &sources) // anything else names no document
	for _, source := range sources {
		if fields, _ := registry.ParseObject(source); fields.Text("path") != "" {
			paths = append(paths, fields.Text("path"))
		}
	}
	return paths
}
