package backup

import (
	"archive/tar"
	"bufio"
	"bytes"
	"cmp"
	"crypto/sha256"
	"fmt"
	"io"
	"maps"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/format/parts"
	"github.com/loopx-project/loopx-migrate/internal/system"
)

// Limits of a backup (docs/reference/backup-files.md).
const (
	maxMembers  = 500_000
	maxName     = 4096
	maxDepth    = 64
	maxFolders  = 100_000  // per Goal
	maxNames    = 64 << 20 // all names together
	maxManifest = 128 << 20
	maxRegistry = 32 << 20
	maxSmall    = 96 << 20 // all members that stay in memory, besides the manifest
)

// The defects of a member. Each completes "its member X".
const (
	unsafeName = "has a name that is too long or contains .."
	sparseFile = "is a sparse file"
	otherType  = "is a device or of an unknown type"
	repeated   = "is there twice, with different contents"
	missing    = "is missing"
	altered    = "does not match its checksum"
	unlisted   = "is not in its manifest"
)

// member describes one entry of a backup, as the scan found it.
type member struct {
	kind     byte // tar.TypeReg, tar.TypeDir, or another tar type without content
	size     int64
	sha256   authority.Digest
	modified time.Time
	// stored is the name under which the tar file holds the content. It includes any top folder, and for a hard
	// link it is the target's name.
	stored     string
	hardLink   bool
	executable bool // by its owner
	transient  bool
	// defect is a reason why the member cannot be used, or "".
	defect string
	// text is the content of a member that determines which others are needed, such as a registry.
	text []byte
	// scope is set if the member is a journal of remembered instructions.
	scope *Scope
}

func (m *member) isFile() bool { return m != nil && m.kind == tar.TypeReg }

func (m *member) isLink() bool { return m.kind != tar.TypeReg && m.kind != tar.TypeDir }

// scanner records the members of a backup.
type scanner struct {
	members       map[string]*member
	names, small  int64 // bytes of names and of small members held in memory
	in            *bufio.Reader
	manifestAt    string // the manifest.json that is nearest to the top
	manifest      []byte
	otherManifest string // another manifest at the same depth
}

// scanMembers records every member, and compares them with the manifest, which usually comes last.
func (f *File) scanMembers(each func(memberVisitor) error) error {
	s := scanner{members: map[string]*member{}, in: bufio.NewReaderSize(nil, bufferSize)}
	switch err := each(s.addMember); {
	case err != nil:
		return err
	case s.hasOnlyEvidence():
		return evidenceError("to check it, unpack it and give its folder to `evidence verify`")
	case s.manifestAt == "":
		return s.noManifestError()
	case s.otherManifest != "":
		return wrongFormatError(fmt.Sprintf("the file has several backups, such as %q and %q",
			truncateName(path.Dir(s.manifestAt)), truncateName(path.Dir(s.otherManifest))),
			"unpack it, and give one of these folders")
	case s.members[s.manifestAt].defect != "":
		return s.members[s.manifestAt].refusal(manifestName)
	}
	top := strings.TrimSuffix(s.manifestAt, manifestName)
	f.members = make(map[string]*member, len(s.members))
	for name, m := range s.members {
		if name, inside := strings.CutPrefix(name, top); inside {
			f.members[name] = m
		}
	}
	var err error
	if f.manifest, err = parseManifest(s.manifest); err != nil {
		return err
	}
	f.compareChecksums()
	f.names = slices.Sorted(maps.Keys(f.members))
	return f.findGoals()
}

// hasOnlyEvidence reports whether the members are an evidence bundle. A backup of a project may contain one too.
func (s *scanner) hasOnlyEvidence() bool {
	isBundle := func(folder string) bool {
		return isEvidence(func(name string) bool { return s.members[path.Join(folder, name)] != nil })
	}
	if s.manifestAt != "" {
		return isBundle(path.Dir(s.manifestAt))
	}
	for name := range s.members {
		if isBundle(path.Dir(name)) {
			return true
		}
	}
	return false
}

func (s *scanner) noManifestError() error {
	for _, name := range slices.Sorted(maps.Keys(s.members)) {
		if strings.HasSuffix(name, ".tar.gz") && !isDesktopMetadata(name) {
			return wrongFormatError(fmt.Sprintf("the file has no %s, but it contains %q", manifestName, truncateName(name)),
				"unpack it, and give that file")
		}
	}
	return failure.Refuse(failure.KindRefused, "backup_invalid", "the file is not a LoopX backup: it has no %s", manifestName).
		WithRemedy(giveBackupFile)
}

func (s *scanner) addMember(h *tar.Header, content io.Reader) error {
	name, safe := normalizeName(h.Name)
	if s.names += int64(len(name)) + 1; len(s.members) == maxMembers || s.names > maxNames {
		return invalidBackupError("it has more than %d members, or their names exceed %s", maxMembers, system.MiB(maxNames))
	}
	m := &member{kind: h.Typeflag, size: h.Size, modified: h.ModTime, stored: name, executable: h.Mode&0o100 != 0}
	switch {
	case !safe:
		m.defect = unsafeName
	case isSparse(h):
		m.defect = sparseFile
	case h.Typeflag == tar.TypeReg:
		if err := s.readMember(m, content); err != nil {
			return err
		}
	case h.Typeflag == tar.TypeLink: // tar stores a file's second name as a hard link; it is extracted as a copy
		if target, _ := normalizeName(h.Linkname); s.members[target].isFile() {
			*m = *s.members[target]
			m.hardLink = true
		}
	case !slices.Contains([]byte{tar.TypeDir, tar.TypeSymlink, tar.TypeFifo}, h.Typeflag):
		m.defect = otherType
	}
	if first := s.members[name]; first == nil {
		s.members[name] = m
	} else if first.kind != m.kind || first.sha256 != m.sha256 || m.defect != "" {
		first.defect = cmp.Or(first.defect, m.defect, repeated)
	}
	return nil
}

// normalizeName removes the empty and "." elements of a name, and so a leading slash, as tar does. An
// unsafe name keeps its "..", so that it is never taken for the name that it would resolve to.
func normalizeName(name string) (normal string, safe bool) {
	safe = !isNameTooLong(name) && !strings.Contains(name, "\x00")
	elements := strings.Split(name[:min(len(name), maxName)], "/")
	elements = slices.DeleteFunc(elements, func(element string) bool { return element == "" || element == "." })
	return strings.Clone(strings.Join(elements[:min(len(elements), maxDepth+1)], "/")), safe && !slices.Contains(elements, "..")
}

func isNameTooLong(name string) bool {
	return len(name) > maxName || strings.Count(name, "/")+strings.Count(name, `\`) > maxDepth
}

func isSparse(h *tar.Header) bool {
	for key := range h.PAXRecords {
		if strings.HasPrefix(key, "GNU.sparse.") {
			return true
		}
	}
	return h.Typeflag == tar.TypeGNUSparse
}

// readMember computes the digest of a regular member, and keeps any content that later decisions need.
func (s *scanner) readMember(m *member, content io.Reader) error {
	name, sum := m.stored, sha256.New()
	s.in.Reset(io.TeeReader(content, sum))
	m.transient = parts.Transient(path.Base(name), func() []byte {
		head, _ := s.in.Peek(parts.MaxLock) // a read error is returned again below
		return head
	})
	manifest := path.Base(name) == manifestName && (s.manifestAt == "" || pathDepth(name) <= pathDepth(s.manifestAt))
	preferences := endsWith(name, parts.Preferences.Path("")+"/*/"+preferenceJournal)
	small := m.size <= inMemoryLimit(name) && s.small+m.size <= maxSmall
	if name == manifestName && m.size > maxManifest {
		return invalidBackupError("its manifest exceeds %s", system.MiB(maxManifest))
	}
	var text bytes.Buffer
	out := io.Discard
	if small || manifest && m.size <= maxManifest || preferences && m.size <= maxRegistry {
		out = &text
	}
	if _, err := s.in.WriteTo(out); err != nil {
		return err
	}
	sum.Sum(m.sha256[:0])
	switch {
	case manifest && (name == manifestName || bytes.Contains(text.Bytes(), []byte("loopx_state_backup_v"))):
		s.otherManifest = ""
		if s.manifestAt != "" && s.manifestAt != name && pathDepth(s.manifestAt) == pathDepth(name) {
			s.otherManifest = s.manifestAt
		}
		s.manifestAt, s.manifest = name, text.Bytes()
	case preferences:
		m.scope = parsePreferencesScope(text.Bytes())
	case small:
		m.text, s.small = text.Bytes(), s.small+m.size
	}
	return nil
}

func pathDepth(name string) int { return strings.Count(name, "/") }

// inMemoryLimit returns the size up to which a member's content is kept in memory, or -1 if it is never kept.
func inMemoryLimit(name string) int64 {
	matches := func(pattern string) bool { return endsWith(name, pattern) }
	switch {
	case slices.ContainsFunc(registryPatterns, matches):
		return maxRegistry
	case matches("provider-*.json"), matches("loopx-migrate/*/manifest.json"), matches("automations/*/" + automationFile):
		return system.MaxMarker
	}
	return -1
}

// endsWith matches the last elements of a name, since a top folder is known only at the end of the scan.
func endsWith(name, pattern string) bool {
	start := len(name)
	for range pathDepth(pattern) + 1 {
		start = strings.LastIndexByte(name[:max(start, 0)], '/')
	}
	matches, _ := path.Match(pattern, name[start+1:])
	return matches
}

// isDesktopMetadata reports whether a name is one that macOS or Windows adds to the folders that it shows or packs.
func isDesktopMetadata(name string) bool {
	base := path.Base(name)
	return strings.HasPrefix(base, "._") || slices.Contains([]string{".DS_Store", "Thumbs.db", "desktop.ini"}, base)
}

func (m *member) refusal(name string) error {
	return invalidBackupError("its member %q %s", truncateName(name), m.defect)
}

// Damaged describes the members that are missing or differ from the manifest, whether or not a Goal needs them.
func (f *File) Damaged() (found []string) {
	for _, name := range f.names {
		if defect := f.members[name].defect; defect == missing || defect == altered {
			found = append(found, quotePath(name)+" "+defect)
		}
	}
	return found
}
