package rehearsal

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"

	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/system"
)

// DatabaseIdentity identifies a PostgreSQL database, independently of the address that was used to reach it.
type DatabaseIdentity struct {
	System   string // the cluster's system identifier, which its physical copies share
	Database string // the database's name and OID
}

// Guard keeps a rehearsal away from the source and other production data. It recognizes them by path, by
// inode and by database identity.
type Guard struct {
	// Paths are the production files and folders, including the source's.
	Paths []string
	// Servers are the production databases.
	Servers []DatabaseIdentity

	scannedPaths  []string // Paths at the time of the scan
	resolvedPaths []string // nil until scanProduction has run
	inodes        map[inode]string
}

type inode struct{ device, number uint64 }

// GuardError reports that a rehearsal would work on production data.
type GuardError struct {
	Way    string // how it was detected: path, nested_path, inode, ancestor_inode, overlay or database
	Detail string
}

// Error returns the detail.
func (e *GuardError) Error() string { return e.Detail }

func (e *GuardError) refusal() error {
	return &failure.Refusal{
		Kind:     failure.KindRefused,
		Reason:   "rehearsal_on_production",
		Err:      e,
		Sentence: "a rehearsal must not write to production: " + e.Detail,
	}
}

// scanProduction resolves the production paths, and records the inodes of all files and folders under them.
// A path that does not exist yet is guarded by its name only.
func (g *Guard) scanProduction() error {
	if g.inodes != nil && slices.Equal(g.scannedPaths, g.Paths) {
		return nil
	}
	g.resolvedPaths = nil
	g.inodes = nil
	inodes := map[inode]string{}
	for _, path := range g.Paths {
		real, err := resolveSymlinks(path)
		if err != nil {
			return err
		}
		g.resolvedPaths = append(g.resolvedPaths, real)
		if err := filepath.WalkDir(real, recordInodes(inodes)); err != nil {
			return err
		}
	}
	g.inodes = inodes
	g.scannedPaths = slices.Clone(g.Paths)
	return nil
}

// recordInodes returns a WalkDirFunc that records the inode of each entry, following symbolic links. It
// skips dangling links, and files that disappear during the walk.
func recordInodes(inodes map[inode]string) fs.WalkDirFunc {
	return func(at string, _ fs.DirEntry, err error) error {
		if errors.Is(err, fs.ErrNotExist) {
			return nil
		}
		if err != nil {
			return err
		}
		info, err := os.Stat(at)
		if errors.Is(err, fs.ErrNotExist) || errors.Is(err, syscall.ELOOP) {
			return nil
		}
		if err == nil {
			inodes[inodeOf(at, info)] = filepath.Base(at)
		}
		return err
	}
}

func inodeOf(path string, info fs.FileInfo) inode {
	file := system.Identify(path, info)
	return inode{file.Device, file.Inode}
}

// resolveSymlinks returns the absolute path with all symbolic links resolved. The end of the path need not
// exist.
func resolveSymlinks(path string) (string, error) {
	abs, err := filepath.Abs(path)
	if err != nil {
		return "", err
	}
	rest := ""
	for at := abs; ; at = filepath.Dir(at) {
		real, err := filepath.EvalSymlinks(at)
		if err == nil {
			return filepath.Join(real, rest), nil
		}
		if !errors.Is(err, fs.ErrNotExist) {
			return "", err
		}
		if at == filepath.Dir(at) {
			return abs, nil
		}
		rest = filepath.Join(filepath.Base(at), rest)
	}
}

// Folder refuses a working folder that is a production folder or inside one. It also detects a production
// folder under another name, as with a bind mount, and an overlay mount that writes into production.
func (g *Guard) Folder(path string) error {
	if err := g.scanProduction(); err != nil {
		return err
	}
	real, err := resolveSymlinks(path)
	if err != nil {
		return err
	}
	if err := g.checkResolvedPath(real); err != nil {
		return err
	}
	beneath, err := overlayUpperPath(real)
	if err != nil || beneath == "" {
		return err
	}
	if g.checkResolvedPath(beneath) != nil {
		return (&GuardError{"overlay", "the folder is on an overlay mount that writes into it"}).refusal()
	}
	return nil
}

// checkResolvedPath refuses a resolved path that is in production, by its name or by the inode of an
// ancestor.
func (g *Guard) checkResolvedPath(real string) error {
	for _, production := range g.resolvedPaths {
		switch {
		case production == real:
			return (&GuardError{"path", "the work folder is a production folder"}).refusal()
		case isInside(real, production):
			return (&GuardError{"nested_path", "the work folder lies inside a production folder"}).refusal()
		}
	}
	for at := real; ; at = filepath.Dir(at) {
		if info, err := os.Stat(at); err == nil {
			if err := g.checkInode(at, info, "ancestor_inode", "a folder above"); err != nil {
				return err
			}
		}
		if at == filepath.Dir(at) {
			return nil
		}
	}
}

// checkInode refuses a file or folder that has the inode of one in production. Writers replace files, so an
// inode number may have been reused since the scan; a match is therefore confirmed by a new scan.
func (g *Guard) checkInode(path string, info fs.FileInfo, way, what string) error {
	if _, seen := g.inodes[inodeOf(path, info)]; !seen {
		return nil
	}
	g.inodes = nil
	if err := g.scanProduction(); err != nil {
		return err
	}
	name, same := g.inodes[inodeOf(path, info)]
	if !same {
		return nil
	}
	return (&GuardError{way, fmt.Sprintf("%s is %s of production under another name", what, name)}).refusal()
}

// Copy refuses a copy that shares a path or a file with production. It checks every file in the copy, and
// every ancestor folder.
func (g *Guard) Copy(dir string) error {
	if err := g.Folder(dir); err != nil {
		return err
	}
	return filepath.WalkDir(dir, func(at string, entry fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		info, err := os.Stat(at)
		if err != nil {
			return err
		}
		return g.checkInode(at, info, "inode", filepath.Base(at)+" of a copy")
	})
}

// Output refuses an output file that would be written into production.
func (g *Guard) Output(path string) error {
	if path == "" {
		return nil
	}
	if info, err := os.Stat(path); err == nil {
		if err := g.scanProduction(); err != nil {
			return err
		}
		if err := g.checkInode(path, info, "inode", "the file to write"); err != nil {
			return err
		}
	}
	return g.Folder(filepath.Dir(path))
}

// Server refuses a database that contains production data. Another tenant in it is not safe either: tenants
// share tables, roles and functions, and a production tenant may not have been named.
func (g *Guard) Server(at DatabaseIdentity) error {
	for _, production := range g.Servers {
		if production.System == at.System && production.Database == at.Database {
			const detail = "the server given for copies is the production database, or a physical copy of it"
			return (&GuardError{"database", detail}).refusal()
		}
	}
	return nil
}

func isInside(path, folder string) bool {
	return strings.HasPrefix(filepath.ToSlash(path), strings.TrimSuffix(filepath.ToSlash(folder), "/")+"/")
}

// mountTable is Linux's list of mounts; see mountinfo in proc(5).
const mountTable = "/proc/self/mountinfo"

// overlayUpperPath returns the path in an overlay's upper directory to which writes to a path go. Inodes do
// not reveal this, because the overlay has another device number. It returns "" if the path is not on an
// overlay, or if there is no mount table.
func overlayUpperPath(real string) (string, error) {
	text, err := system.ReadFile(mountTable)
	if errors.Is(err, fs.ErrNotExist) {
		return "", nil
	}
	if err != nil {
		return "", err
	}
	return findOverlayUpperPath(string(text), real), nil
}

// findOverlayUpperPath is overlayUpperPath for a given mount table. The innermost mount above the path
// applies, and of several at the same mount point, the last.
func findOverlayUpperPath(table, real string) string {
	innermost, found := "", ""
	for line := range strings.Lines(table) {
		front, behind, whole := strings.Cut(strings.TrimSpace(line), " - ")
		at, kind := strings.Fields(front), strings.Fields(behind)
		if !whole || len(at) < 5 || len(kind) < 3 {
			continue
		}
		root, point := unescapeMountPath(at[3]), unescapeMountPath(at[4])
		if point != real && !isInside(real, point) || len(point) < len(innermost) {
			continue
		}
		innermost = point
		found = ""
		for _, option := range strings.Split(kind[2], ",") {
			if dir, is := strings.CutPrefix(option, "upperdir="); is && kind[0] == "overlay" {
				found = filepath.Join(unescapeMountPath(dir), root, strings.TrimPrefix(real, point))
			}
		}
	}
	return found
}

// unescapeMountPath decodes the octal escapes of a mount table.
func unescapeMountPath(s string) string {
	return strings.NewReplacer(`\040`, " ", `\011`, "\t", `\012`, "\n", `\134`, `\`).Replace(s)
}
