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

	"github.com/loopx-project/loopx-migrate/internal/format/parts"
	"github.com/loopx-project/loopx-migrate/internal/format/registry"
	"github.com/loopx-project/loopx-migrate/internal/goal/backup"
	"github.com/loopx-project/loopx-migrate/internal/system/pathname"
)

const (
	partEntry = "registry entry"
	nameEntry = "settings"
	entryFile = "registry-entry.json" // the entry's file name in the quarantine
)

// chooseRegistryEntry chooses between this host's registry entry and the backup's, and adapts the chosen one to this
// machine.
func (x *restore) chooseRegistryEntry(ctx context.Context) error {
	here, theirs := x.hostEntry(), x.backupEntry()
	if text, err := x.quarantinedOrBackupVersion(nameEntry, nil); err != nil {
		return err
	} else if earlier, _ := registry.ParseObject(text); earlier != nil {
		theirs = x.relocateEntry(earlier, earlier.Text("repo"))
	}
	if x.here.entry == nil {
		x.recordMissingPart(partEntry)
	} else if !belongsToProject(x.here.entry, x.f.Registration.Project) {
		x.recordMissingPart("paths in the " + partEntry)
	}
	v := compareTexts(partEntry, nameEntry, settingsLines(here), settingsLines(theirs))
	v.absent, v.equal = here == nil, v.equal || theirs == nil
	v.evidence = func() ageEvidence { return x.registryEntryAge(ctx) }
	take := x.chooseVersion(v) || here == nil
	if !take && !v.equal {
		x.unchosen[declinedVersionPath(entryFile)] = theirs.JSON()
	} else if take && here != nil && x.here.entry == nil { // installRegistryEntry quarantines only the project's entry
		x.unchosen[entryFile] = here.JSON()
	}
	switch away := x.here.handedOver; {
	case !take:
		x.entry = here
	case theirs != nil:
		x.entry = theirs
		for _, field := range here { // a restore never installs External keys, so keep this host's
			if group, _ := parts.GroupOf(field.Key); group == parts.External {
				x.entry.Set(field.Key, field.Value)
			}
		}
	case away != nil:
		x.entry, _ = registry.ParseObject([]byte(away.Entry))
	default:
		x.entry = newEntry(x.goal.ID, coordinationFromHead(x.head))
		x.addNote("Agents", "those that the history names are registered; add others with loopx register-agent")
	}
	if x.keepsStore && !take && belongsToProject(x.here.entry, x.f.Registration.Project) {
		x.entry = nil // the project's registry is not written
		return nil
	}
	return x.setEntryPaths()
}

// belongsToProject reports whether an entry, which may be nil, was written for this project and not copied from
// another path.
func belongsToProject(entry registry.Object, project string) bool {
	return pathname.Same(pathname.Resolve(entry.Text("repo"), project), project)
}

// hostEntry returns this host's version of the registry entry, or nil. If the project has lost its entry, the
// machine's registry still has the settings, which may be newer than the backup's.
func (x *restore) hostEntry() registry.Object {
	if x.here.entry != nil {
		return x.relocateEntry(x.here.entry, x.here.entry.Text("repo"))
	}
	if x.here.synced == nil {
		return nil
	}
	return parts.FromGlobal(x.here.synced, x.backupEntry())
}

// backupEntry returns the backup's entry without the keys that stay on their host, or nil.
func (x *restore) backupEntry() registry.Object {
	if x.goal.Entry == nil {
		return nil
	}
	entry, _ := parts.Travelling(x.goal.Entry)
	return x.relocateEntry(entry, x.goal.Project)
}

// registryEntryAge finds out whether this host's entry is older than the backup, from git or from the time at which LoopX
// copied the entry to the machine's registry. The project registry's updated_at is no evidence, since a change to
// any of its Goals updates it.
func (x *restore) registryEntryAge(ctx context.Context) ageEvidence {
	if x.here.entry != nil {
		return x.ageFromGitHistory(ctx, x.f.Registration.Path, settingsLines(x.here.entry), func(text []byte) []byte {
			committed, _ := registry.Parse(text) // a text that cannot be parsed has no settings
			return settingsLines(committed.Entry(x.goal.ID))
		})
	}
	if at, err := time.Parse(time.RFC3339, x.here.synced.Text("synced_at")); err == nil && at.Before(x.backupTime()) {
		return ageEvidence{older: true, reason: "it was copied to the machine's registry before the backup"}
	}
	return ageEvidence{}
}

// rewrittenKeys are the keys that setEntryPaths sets or removes.
var rewrittenKeys = []string{"repo", "state_file", "creation_operation_id", "coordination.storage_target"}

// settingsLines formats an entry with one line per value, except the values that a restore rewrites or never
// installs.
func settingsLines(entry registry.Object) []byte {
	return flattenJSON(entry.JSON(), func(path []string) bool {
		group, _ := parts.GroupOf(path...)
		return group.Reach() == parts.Stays || slices.Contains(rewrittenKeys, strings.Join(path, "."))
	})
}

// flattenJSON formats a JSON object with one line per value. Keys are sorted, and lists keep their order.
func flattenJSON(text []byte, skip func(path []string) bool) []byte {
	var lines bytes.Buffer
	encoder := json.NewEncoder(&lines)
	encoder.SetEscapeHTML(false)
	line := func(label string, value any) {
		lines.WriteString(label + ": ")
		_ = encoder.Encode(value) // a decoded value always encodes
	}
	var add func(path []string, value any)
	add = func(path []string, value any) {
		label := strings.Join(path, ".")
		object, isObject := value.(map[string]any)
		items, isList := value.([]any)
		switch {
		case skip(path):
		case isObject && (len(object) > 0 || label == "" || label == "coordination"): // setEntryPaths may leave coordination empty
			for _, key := range slices.Sorted(maps.Keys(object)) {
				add(append(slices.Clip(path), key), object[key])
			}
		case isList:
			lines.WriteString(label + ":\n")
			for _, item := range items {
				line(label+"[]", item)
			}
		default:
			line(label, value)
		}
	}
	var fields any
	decoder := json.NewDecoder(bytes.NewReader(text))
	decoder.UseNumber()
	_ = decoder.Decode(&fields) // the text was parsed before
	add(nil, fields)
	return lines.Bytes()
}

// newEntry returns a default registry entry, for a backup that has none.
func newEntry(id string, coordination registry.Object) registry.Object {
	entry, _ := registry.ParseObject([]byte(`{"id": "", "domain": "project-goal-control-plane", "status": "active", "role": "controller",
		"repo": "", "state_file": "", "authority_sources": [], "adapter": {"kind": "generic_project_goal_v0", "status": "connected"}}`))
	entry.SetText("id", id)
	if coordination != nil {
		entry.Set("coordination", coordination.JSON())
	}
	return entry
}

// defaultProbe is the next_probe that loopx bootstrap writes.
var defaultProbe = regexp.MustCompile(`^loopx --registry \S+ check --scan-root (.*)$`)

func (x *restore) loopxCheckCommand() string {
	at := x.f.Registration
	rest, _ := backup.Below(at.Project, at.Path)
	return "loopx --registry " + rest + " check --scan-root " + at.Project
}

// relocateEntry rewrites the paths in an entry, such as those of its documents, from another project's folder to
// this one's.
func (x *restore) relocateEntry(entry registry.Object, from string) registry.Object {
	entry = slices.Clone(entry)
	if probe := defaultProbe.FindStringSubmatch(entry.Text("next_probe")); probe != nil && slices.Contains([]string{from, entry.Text("repo"), x.goal.Project}, probe[1]) {
		entry.SetText("next_probe", x.loopxCheckCommand())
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

// setEntryPaths gives the chosen entry this project's paths. If the Goal has moved, it also drops the reference to
// the Goal's creation: that receipt hashes the original paths, so loopx connect would refuse the entry.
func (x *restore) setEntryPaths() error {
	project, root := x.f.Registration.Project, x.f.Place.Root()
	moved := x.entry.Text("repo") != project || cmp.Or(x.goal.Project, project) != project ||
		cmp.Or(x.goal.Root, x.here.registry.Root(), root) != root
	if moved || x.entry.Text("creation_operation_id") != x.history.firstEvent.Text("operation_id") {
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

// documentPaths returns the paths of the documents that an entry tells agents to read.
func documentPaths(entry registry.Object) (paths []string) {
	var sources []json.RawMessage
	_ = json.Unmarshal(entry.Get("authority_sources"), &sources) // a value that is not a list names no document
	for _, source := range sources {
		if fields, _ := registry.ParseObject(source); fields.Text("path") != "" {
			paths = append(paths, fields.Text("path"))
		}
	}
	return paths
}
