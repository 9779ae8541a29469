package backup

import (
	"archive/tar"
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"path"
	"slices"
	"strings"

	"golang.org/x/text/unicode/norm"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/format/versioned"
	"github.com/loopx-project/loopx-migrate/manifest"
)

const (
	manifestName   = "manifest.json"
	manifestFamily = "loopx_state_backup_"
	manifestSchema = manifestFamily + "v0"
	captures       = "authority-captures"
	stateKey       = "registry_active_state:" // followed by the Goal's id, the manifest's key for the state file
	rootMember     = "runtime-root"
)

// ownFormat versions what this program adds to LoopX's layout, so that no reader silently drops a part.
// Version 1 has only the history, the state file, the registry entry and goals/ID. Version 2 lacks
// the kind of store, execute bits, the project's record and offered commands.
// Version 3 lacks the monitors and the registry's counters.
var ownFormat = versioned.Format{Schema: "loopx_migrate_backup_v4", Older: []string{schemaV1, schemaV2, schemaV3}}

const (
	schemaV1 = "loopx_migrate_backup_v1"
	schemaV2 = "loopx_migrate_backup_v2"
	schemaV3 = "loopx_migrate_backup_v3"
)

// tarManifest is the part of LoopX's manifest.json that a restore reads and Write writes.
type tarManifest struct {
	SchemaVersion string                    `json:"schema_version"`
	OwnText       json.RawMessage           `json:"loopx_migrate,omitempty"`
	CreatedAt     string                    `json:"created_at"`
	Project       string                    `json:"project"`
	RuntimeRoot   string                    `json:"runtime_root"`
	CodexHome     string                    `json:"codex_home,omitempty"`
	Included      boundedList[includedPath] `json:"included"`
	Discovery     struct {
		Roots json.RawMessage `json:"goal_runtime_roots,omitempty"` // member names by Goal
	} `json:"registry_discovery"`
	Execution struct {
		Members boundedList[checksum] `json:"file_members"`
	} `json:"execution"`

	own ownSection // OwnText, decoded; it is empty in LoopX's backups
}

// ownSection is the section that this program adds to LoopX's manifest.json.
type ownSection struct {
	SchemaVersion string              `json:"schema_version"`
	OperationID   string              `json:"operation_id"`
	HandOver      bool                `json:"hand_over"`
	Home          string              `json:"home,omitempty"`
	Retained      *manifest.Archive   `json:"retained_history,omitempty"`
	Omitted       boundedList[string] `json:"omitted,omitempty"`
	HandOverID    string              `json:"hand_over_id,omitempty"`
	Store         authority.Kind      `json:"store_kind,omitempty"`
	Tenant        string              `json:"tenant_id,omitempty"`
	ExecuteBits   bool                `json:"execute_bits,omitempty"`
}

// includedPath maps a file or folder of the original machine to a member.
type includedPath struct {
	Key    string `json:"key"`
	Source string `json:"source_path"`
	Member string `json:"archive_path"`
}

type checksum struct {
	Member string `json:"archive_path"`
	Size   int64  `json:"size_bytes"`
	SHA256 string `json:"sha256"`
}

// boundedList is a JSON array of at most maxMembers elements.
type boundedList[T any] []T

// UnmarshalJSON enforces the limit while it decodes, since a decoded element can take far more memory than its
// text.
func (l *boundedList[T]) UnmarshalJSON(text []byte) error {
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

func parseManifest(text []byte) (m tarManifest, err error) {
	if err := json.Unmarshal(bytes.TrimPrefix(text, []byte("\ufeff")), &m); err != nil {
		return m, invalidBackupError("its manifest cannot be read: %s", truncateName(err.Error()))
	}
	if m.OwnText != nil {
		err := ownFormat.Decode("the backup", m.OwnText, &m.own)
		if newer, is := errors.AsType[*versioned.NewerError](err); is {
			return m, failure.Refuse(failure.KindRefused, "format_newer", "the backup has the format %q of a newer release of loopx-migrate", truncateName(newer.Schema))
		} else if err != nil {
			return m, invalidBackupError("the part loopx_migrate of its manifest cannot be read")
		}
	}
	if !strings.HasPrefix(m.SchemaVersion, manifestFamily) {
		return m, failure.Refuse(failure.KindRefused, "backup_invalid", "its %s is not that of a LoopX backup", manifestName).
			WithRemedy(giveBackupFile)
	}
	if m.SchemaVersion != manifestSchema {
		return m, failure.Refuse(failure.KindRefused, "backup_invalid", "the backup has the format %q, which this release does not know", truncateName(m.SchemaVersion)).
			WithRemedy("upgrade loopx-migrate, or use another backup")
	}
	if slices.ContainsFunc([]string{m.Project, m.RuntimeRoot, m.CodexHome, m.own.Home}, isNameTooLong) ||
		slices.ContainsFunc(m.Included, func(t includedPath) bool { return isNameTooLong(t.Source) || isNameTooLong(t.Member) }) {
		return m, invalidBackupError("a path in its manifest is too long")
	}
	return m, nil
}

// topFolders returns the top-level names in the backup, according to the manifest.
func (m *tarManifest) topFolders() []string {
	tops := []string{manifestName, captures}
	add := func(member string) {
		top, _, _ := strings.Cut(member, "/")
		tops = append(tops, top)
	}
	for _, t := range m.Included {
		add(t.Member)
	}
	for _, c := range m.Execution.Members {
		add(c.Member)
	}
	slices.Sort(tops)
	return slices.Compact(tops)
}

// comparableName normalizes a name for comparison with the manifest. JSON holds only valid UTF-8, and macOS may
// return file names in another Unicode form.
func comparableName(name string) string { return norm.NFC.String(string([]rune(name))) }

// compareChecksums marks the members that differ from the manifest, and adds those that are missing.
// LoopX before 2.0 and its import write no checksums.
func (f *File) compareChecksums() {
	listed := f.manifest.Execution.Members
	f.manifest.Execution.Members = nil
	wanted, digests := make(map[checksum]bool, len(listed)), make(map[string]bool, len(listed))
	absent := make(map[string]string, len(listed)) // member names, keyed by comparableName
	for _, c := range listed {
		name, _ := normalizeName(c.Member)
		wanted[checksum{comparableName(name), c.Size, c.SHA256}], digests[c.SHA256], absent[comparableName(name)] = true, true, name
	}
	var present []string
	for name, m := range f.members {
		found := checksum{comparableName(name), m.size, m.sha256.String()}
		_, isListed := absent[found.Member]
		switch present = append(present, found.Member); {
		case wanted[found] && m.isFile():
		case isDesktopMetadata(name):
			delete(f.members, name)
		case isListed:
			m.defect = cmp.Or(m.defect, altered)
		case m.isFile() && len(listed) > 0 && name != manifestName && (!m.hardLink || !digests[found.SHA256]): // LoopX lists no hard link
			m.defect = cmp.Or(m.defect, unlisted)
		}
	}
	for _, name := range present {
		delete(absent, name)
	}
	for _, name := range absent {
		if !isDesktopMetadata(name) {
			f.members[name] = &member{kind: tar.TypeReg, defect: missing}
		}
	}
}

// findIncludedPath finds an included path by its key. The zero value means none.
func (f *File) findIncludedPath(key string) includedPath {
	for _, t := range f.manifest.Included {
		if t.Key == key {
			return t
		}
	}
	return includedPath{}
}

// Below returns the path of name relative to folder, and whether it is inside that folder. Both are paths of the
// original machine, which may have run Windows. The result is "." for the folder itself.
func Below(folder, name string) (rest string, inside bool) {
	folder, name = cleanSlashes(folder), cleanSlashes(name)
	if folder == name {
		return ".", folder != "."
	}
	return strings.CutPrefix(name, strings.TrimSuffix(folder, "/")+"/")
}

func cleanSlashes(name string) string { return path.Clean(strings.ReplaceAll(name, `\`, "/")) }

func isAbsolute(name string) bool {
	name = cleanSlashes(name)
	return path.IsAbs(name) || len(name) > 2 && name[1:3] == ":/"
}
