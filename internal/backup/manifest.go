package backup

import (
	"archive/tar"
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"maps"
	"path"
	"slices"
	"strings"

	"github.com/loopx-project/loopx-migrate/hold"
	"github.com/loopx-project/loopx-migrate/internal/registry"
)

const (
	manifestName   = "manifest.json"
	manifestSchema = "loopx_state_backup_v0"
	importProfile  = "local_authority_migration_v1"
	// ownSchema versions what this program adds to LoopX's manifest.
	ownSchema = "loopx_migrate_backup_v1"
)

// tarManifest is the part of LoopX's manifest.json that a restore reads and Write writes.
type tarManifest struct {
	SchemaVersion string       `json:"schema_version"`
	Profile       string       `json:"backup_profile,omitempty"`
	Own           *own         `json:"loopx_migrate,omitempty"`
	CreatedAt     string       `json:"created_at"`
	Project       string       `json:"project"`
	RuntimeRoot   string       `json:"runtime_root"`
	Included      list[target] `json:"included"`
	Discovery     struct {
		Roots json.RawMessage `json:"goal_runtime_roots,omitempty"` // member names by Goal
	} `json:"registry_discovery"`
	Execution struct {
		Members list[checksum] `json:"file_members"`
	} `json:"execution"`
}

type own struct {
	SchemaVersion string `json:"schema_version"`
	OperationID   string `json:"operation_id"`
	HandOver      bool   `json:"hand_over"`
}

// target maps a file or folder of the old machine to a member.
type target struct {
	Key    string `json:"key"`
	Source string `json:"source_path"`
	Member string `json:"archive_path"`
}

type checksum struct {
	Member string `json:"archive_path"`
	Size   int64  `json:"size_bytes"`
	SHA256 string `json:"sha256"`
}

// list is a JSON array of at most maxMembers elements.
type list[T any] []T

// UnmarshalJSON counts while it decodes: an element takes far more memory than its shortest text.
func (l *list[T]) UnmarshalJSON(text []byte) error {
	decoder := json.NewDecoder(bytes.NewReader(text))
	if open, err := decoder.Token(); err != nil || open != json.Delim('[') {
		return err
	}
	for decoder.More() {
		if len(*l) == maxMembers {
			return errors.New("a list is too long")
		}
		var element T
		if err := decoder.Decode(&element); err != nil {
			return err
		}
		*l = append(*l, element)
	}
	return nil
}

func (f *File) readManifest() error {
	text, m := f.small[manifestName], &f.manifest
	delete(f.small, manifestName)
	if text == nil {
		return hold.Refuse(hold.KindRefused, "backup_invalid", "the file is not a LoopX backup: it has no %s", manifestName)
	}
	if err := json.Unmarshal(text, m); err != nil {
		return invalid("its manifest cannot be read: %s", clip(err.Error()))
	}
	if m.Own != nil && m.Own.SchemaVersion != ownSchema {
		return hold.Refuse(hold.KindRefused, "format_newer", "the backup has the format %q of a newer release of loopx-migrate", clip(m.Own.SchemaVersion))
	}
	if m.SchemaVersion != manifestSchema {
		return hold.Refuse(hold.KindRefused, "backup_invalid", "the backup has the format %q, which this release does not know", clip(m.SchemaVersion))
	}
	if tooLong(m.Project) || tooLong(m.RuntimeRoot) || slices.ContainsFunc(m.Included, func(t target) bool { return tooLong(t.Source) || tooLong(t.Member) }) {
		return invalid("a path in its manifest is too long")
	}
	if err := f.compareChecksums(); err != nil {
		return err
	}
	if f.Created = clip(m.CreatedAt); m.Own != nil {
		f.OperationID, f.HandOver = m.Own.OperationID, m.Own.HandOver
	}
	for _, r := range f.registries("") {
		f.IDs = append(f.IDs, r.IDs()...)
	}
	slices.Sort(f.IDs)
	if f.IDs = slices.Compact(f.IDs); len(f.IDs) == 0 {
		return hold.Refuse(hold.KindRefused, "backup_lacks_goal", "the backup has no registry with a Goal")
	}
	return nil
}

// compareChecksums passes a manifest without any: LoopX before 2.0 and its import write none.
func (f *File) compareChecksums() error {
	listed := map[string]bool{manifestName: true}
	for _, want := range f.manifest.Execution.Members {
		got := f.members[want.Member]
		if got.kind != tar.TypeReg || got.size != want.Size || got.sha256.String() != want.SHA256 {
			return invalid("its member %q is missing or does not match its checksum", clip(want.Member))
		}
		listed[want.Member] = true
	}
	f.manifest.Execution.Members = nil
	for name, m := range f.members {
		if len(listed) > 1 && m.kind == tar.TypeReg && !listed[name] {
			return invalid("its member %q is not in its manifest", clip(name))
		}
	}
	return nil
}

// registryPatterns are the members that can be registries. A project's own comes before the
// machine's, whose entries are abridged.
var registryPatterns = []string{"registry-goals/*/source-registry/*", "project/.loopx/registry.json", "authority-source/*",
	"configuration/registry.source.json", "runtime-root/" + registry.Global}

func registryRank(name string) int {
	return slices.IndexFunc(registryPatterns, func(pattern string) bool {
		matches, _ := path.Match(pattern, name)
		return matches
	})
}

// registries parses the registries in the file, one at a time, the best one for a Goal first.
func (f *File) registries(id string) func(func(string, registry.Registry) bool) {
	best := f.target("registry_source_registry:" + id).Member
	rank := func(name string) int {
		if name == best {
			return -1
		}
		return registryRank(name)
	}
	names := slices.DeleteFunc(slices.Collect(maps.Keys(f.small)), func(name string) bool { return registryRank(name) < 0 })
	slices.SortFunc(names, func(a, b string) int { return cmp.Or(cmp.Compare(rank(a), rank(b)), strings.Compare(a, b)) })
	return func(yield func(string, registry.Registry) bool) {
		for _, name := range names {
			if r, err := registry.Parse(f.small[name]); err == nil && !yield(name, r) {
				return
			}
		}
	}
}

// target finds an included path by its key. The zero value means none.
func (f *File) target(key string) target {
	for _, t := range f.manifest.Included {
		if t.Key == key {
			return t
		}
	}
	return target{}
}

// Below returns the part of a path of the old machine, which may have run Windows, that lies in
// a folder. It is "." for the folder itself.
func Below(folder, name string) (rest string, inside bool) {
	folder, name = slashed(folder), slashed(name)
	if folder == name {
		return ".", folder != "."
	}
	return strings.CutPrefix(name, strings.TrimSuffix(folder, "/")+"/")
}

func slashed(name string) string { return path.Clean(strings.ReplaceAll(name, `\`, "/")) }

func absolute(name string) bool {
	name = slashed(name)
	return path.IsAbs(name) || len(name) > 2 && name[1:3] == ":/"
}
