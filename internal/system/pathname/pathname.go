// Package pathname resolves paths as Python's pathlib does, so that a path in a registry names
// the same file here as it does in LoopX.
package pathname

import (
	"io/fs"
	"os"
	"os/user"
	"path/filepath"
	"runtime"
	"strings"
	"syscall"
)

const (
	windows   = runtime.GOOS == "windows"
	separator = string(filepath.Separator)
	maxLinks  = 255
)

// Expand replaces a leading ~ or ~USER with that home directory. An unknown user's path is unchanged.
func Expand(path string) string {
	first, _, _ := strings.Cut(filepath.FromSlash(path), separator)
	if first == "~" {
		if home, err := os.UserHomeDir(); err == nil {
			return home + path[1:]
		}
		if me, err := user.Current(); err == nil {
			return me.HomeDir + path[1:]
		}
	} else if name, tilde := strings.CutPrefix(first, "~"); tilde {
		if other, err := user.Lookup(name); err == nil {
			return other.HomeDir + path[len(first):]
		}
	}
	return path
}

// ExpandTyped is [Expand] for a path that a user has typed. Earlier releases made folders named ~, so if only the
// literal path exists, it returns that one. The result is then absolute, so that nothing expands it later.
func ExpandTyped(path string) (expanded string, isLiteral bool) {
	expanded = Expand(path)
	if expanded == path || Exists(expanded) || !Exists(path) {
		return expanded, false
	}
	folder, err := os.Getwd()
	if err != nil {
		return expanded, false
	}
	return folder + separator + path, true
}

// WorkingDirectory returns the working directory as the system spells it, which is what LoopX sees. os.Getwd prefers
// $PWD, in which a shell on macOS keeps the case that was typed.
func WorkingDirectory() (string, error) {
	folder, err := syscall.Getwd()
	return folder, os.NewSyscallError("getwd", err)
}

// InShell returns $PWD if that names the given folder, and otherwise "". It keeps the links that the user has followed.
func InShell(folder string) string {
	typed := filepath.Clean(os.Getenv("PWD"))
	if !filepath.IsAbs(typed) || !LeadToSameFile(typed, folder) {
		return ""
	}
	return typed
}

// TrueCase spells each name of an absolute path as its folder lists it. macOS also accepts other cases.
func TrueCase(path string) string {
	if path == filepath.Dir(path) {
		return path
	}
	parent := TrueCase(filepath.Dir(path))
	typed := filepath.Base(path)
	listed := typed
	entries, _ := os.ReadDir(parent) // in an unreadable folder, the name stays as it is
	for _, entry := range entries {
		if entry.Name() == typed {
			return filepath.Join(parent, typed)
		}
		if strings.EqualFold(entry.Name(), typed) {
			listed = entry.Name()
		}
	}
	return filepath.Join(parent, listed)
}

// Abs is filepath.Abs against [WorkingDirectory], for a path that is passed to LoopX.
func Abs(path string) (string, error) {
	if windows || filepath.IsAbs(path) {
		return filepath.Abs(path)
	}
	folder, err := WorkingDirectory()
	return filepath.Join(folder, path), err
}

// IsRelative reports whether the meaning of a path depends on a base directory.
func IsRelative(path string) bool { return !filepath.IsAbs(Expand(path)) }

// Resolve makes a path absolute against base (the working directory if empty) and follows its
// links. The path need not exist. An empty path stays empty.
func Resolve(path, base string) string {
	if path == "" {
		return ""
	}
	if path = Expand(path); !filepath.IsAbs(path) && base == "" {
		var err error
		if base, err = WorkingDirectory(); err != nil {
			return path // opening it reports the cause
		}
	}
	path = joinWithoutCleaning(base, path)
	if windows {
		path = filepath.Clean(path) // Windows removes ".." before it follows links
	}
	if real, err := filepath.EvalSymlinks(path); err == nil && !windows {
		return real
	}
	return normalizeWindowsPath(followLinks(path))
}

// joinWithoutCleaning joins base and path. It keeps "..", because "link/.." is the parent of the link's target.
func joinWithoutCleaning(base, path string) string {
	switch {
	case filepath.IsAbs(path):
		return path
	case windows && os.IsPathSeparator(path[0]):
		return filepath.VolumeName(base) + path
	}
	return base + separator + path
}

// followLinks resolves the links in an absolute path. Unlike filepath.EvalSymlinks, it accepts missing names and
// dangling links, and follows Windows junctions.
func followLinks(path string) string {
	done, rest := splitRoot(path)
	for links := 0; rest != ""; {
		var name string
		name, rest, _ = strings.Cut(rest, separator)
		next := filepath.Join(done, name)
		target, err := os.Readlink(next)
		if err != nil || target == "" || links == maxLinks {
			done = next
			continue
		}
		links++
		done, rest = splitRoot(joinWithoutCleaning(done, target) + separator + rest)
	}
	return done
}

func splitRoot(path string) (root, rest string) {
	path = filepath.FromSlash(path)
	volume := filepath.VolumeName(path)
	return volume + separator, path[len(volume):]
}

// normalizeWindowsPath gives the existing part of a Windows path its long names and true case.
func normalizeWindowsPath(path string) string {
	if !windows || path == filepath.Dir(path) {
		return path
	}
	if real, err := filepath.EvalSymlinks(path); err == nil {
		return real
	}
	return filepath.Join(normalizeWindowsPath(filepath.Dir(path)), filepath.Base(path))
}

// Exists reports whether a path leads to a file or directory.
func Exists(path string) bool {
	_, err := os.Stat(path)
	return err == nil
}

// Same reports whether two resolved paths name the same file, also on a case-insensitive file system.
func Same(a, b string) bool {
	if a == b || !strings.EqualFold(a, b) {
		return a == b
	}
	return LeadToSameFile(a, b)
}

// LeadToSameFile reports whether two paths lead to one existing file, through any links.
func LeadToSameFile(a, b string) bool {
	first, errFirst := os.Stat(a)
	second, errSecond := os.Stat(b)
	return errFirst == nil && errSecond == nil && os.SameFile(first, second)
}

// Within reports whether a resolved path is below a resolved directory.
func Within(path, dir string) bool {
	for parent := filepath.Dir(path); parent != path; path, parent = parent, filepath.Dir(parent) {
		if Same(parent, dir) {
			return true
		}
	}
	return false
}

// Foreign returns "Unix" or "Windows" if a path was written for the other kind of operating system, and ""
// otherwise.
func Foreign(path string) string {
	switch {
	case windows && strings.HasPrefix(path, "/") && !filepath.IsAbs(path):
		return "Unix"
	case !windows && !filepath.IsAbs(path) && (strings.Contains(path, `\`) || strings.Index(path, ":/") == 1):
		return "Windows"
	}
	return ""
}

// Glob returns the paths that match a pattern below a folder whose own name may hold pattern characters.
func Glob(dir, pattern string) []string {
	paths, _ := fs.Glob(os.DirFS(dir), pattern) // it fails only for a malformed pattern
	for i, path := range paths {
		paths[i] = filepath.Join(dir, filepath.FromSlash(path))
	}
	return paths
}
