package rehearsal

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"syscall"

	"github.com/loopx-project/loopx-migrate/hold"
	"github.com/loopx-project/loopx-migrate/internal/system"
)

// Whereabouts is which database a connection ends in, whatever name it was reached by.
type Whereabouts struct {
	System   string // PostgreSQL's system identifier, of the cluster and all its copies
	Database string // name and oid within it
}

// Guard knows what must never be worked on: the source and everything that is
// production, by path, by inode and by the identity of a database.
type Guard struct {
	// Paths are files and folders of production, the source's among them.
	Paths []string
	// Servers are databases of production.
	Servers []Whereabouts

	resolvedPaths []string // resolved paths; nil until they were looked at
	inodes        map[inode]string
}

type inode struct{ device, number uint64 }

// GuardError refuses a rehearsal that would work on production.
type GuardError struct {
	Way    string // path, nested_path, inode, ancestor_inode, overlay, database
	Detail string
}

// Error says which way.
func (e *GuardError) Error() string { return e.Detail }

func (e *GuardError) refusal() error {
	return &hold.Refusal{Kind: hold.KindRefused, Reason: "rehearsal_on_production", Err: e,
		Sentence: "a copy would be production itself (" + e.Way + "): " + e.Detail}
}

// scanProduction resolves every path and takes the inodes of what is there, files below folders
// included. What does not exist yet keeps its path.
func (g *Guard) scanProduction() error {
	if g.inodes != nil {
		return nil
	}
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
	return nil
}

// recordInodes takes the inode of what a walk meets, a link's own target included. What comes
// and goes while production works, and a link to nowhere, name nothing.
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

// resolveSymlinks follows every link of a path, as far as it exists.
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

// Folder refuses a folder to work in that is production, lies in it, or has it among the
// folders above under another name, as a bind mount has, or that an overlay writes through
// to it.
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
		return (&GuardError{"overlay", "an overlay writes what is written there into it"}).refusal()
	}
	return nil
}

// checkResolvedPath refuses a resolved path.
func (g *Guard) checkResolvedPath(real string) error {
	for _, production := range g.resolvedPaths {
		switch {
		case production == real:
			return (&GuardError{"path", "the folder to work in is the same"}).refusal()
		case isInside(real, production):
			return (&GuardError{"nested_path", "the folder to work in lies inside it"}).refusal()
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

// checkInode refuses what is a file or folder of production under another name. Writers replace files, so that the
// number of an inode may have been freed and used again since it was seen: then production is looked at anew.
func (g *Guard) checkInode(path string, info fs.FileInfo, way, what string) error {
	if _, seen := g.inodes[inodeOf(path, info)]; !seen {
		return nil
	}
	g.resolvedPaths, g.inodes = nil, nil
	if err := g.scanProduction(); err != nil {
		return err
	}
	name, same := g.inodes[inodeOf(path, info)]
	if !same {
		return nil
	}
	return (&GuardError{way, fmt.Sprintf("%s is %s of production under another name", what, name)}).refusal()
}

// Copy refuses a copy that shares a path or a file with production. It looks at every
// file of the copy, and at every folder above it.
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

// Output refuses a file to be written inside production.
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

// Server refuses a database that production is in. Its tenants share tables, roles and
// functions, and one of them may not be named: the whole database is production.
func (g *Guard) Server(at Whereabouts) error {
	for _, production := range g.Servers {
		if production.System == at.System && production.Database == at.Database {
			return (&GuardError{"database", "the server given for copies is the same database, by its system identifier"}).refusal()
		}
	}
	return nil
}

func isInside(path, folder string) bool {
	return strings.HasPrefix(filepath.ToSlash(path), strings.TrimSuffix(filepath.ToSlash(folder), "/")+"/")
}

// mountTable is where Linux says what is mounted where (proc(5), mountinfo).
const mountTable = "/proc/self/mountinfo"

// overlayUpperPath is where writes to a path end when an overlay lies over it: the path in the
// overlay's upper folder, which has another device there, so that no inode tells. It is
// empty for a path on no overlay, and without a mount table.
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

// findOverlayUpperPath reads a mount table: of the mounts above a path the innermost counts, and of
// those at one place the last.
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
		innermost, found = point, ""
		for _, option := range strings.Split(kind[2], ",") {
			if dir, is := strings.CutPrefix(option, "upperdir="); is && kind[0] == "overlay" {
				found = filepath.Join(unescapeMountPath(dir), root, strings.TrimPrefix(real, point))
			}
		}
	}
	return found
}

// unescapeMountPath undoes the octal escapes of a mount table.
func unescapeMountPath(s string) string {
	return strings.NewReplacer(`\040`, " ", `\011`, "\t", `\012`, "\n", `\134`, `\`).Replace(s)
}
