package pathname

import (
	"os"
	"path/filepath"
	"strings"
)

// Resolver resolves many paths, and examines a directory that they share only once. It does not notice later changes
// of links, so it should be short-lived.
type Resolver map[string]string

// Resolve has the result of the function Resolve.
func (r Resolver) Resolve(path, base string) string {
	if windows || path == "" || IsRelative(path) && !filepath.IsAbs(base) {
		return Resolve(path, base)
	}
	return r.resolveAbsolute(joinWithoutCleaning(base, Expand(path)))
}

func (r Resolver) resolveAbsolute(path string) string {
	path = strings.TrimRight(path, separator)
	if path == "" {
		return separator
	}
	if resolved, known := r[path]; known {
		return resolved
	}
	dir, name := filepath.Split(path)
	resolved := filepath.Join(r.resolveAbsolute(dir), name)
	if _, err := os.Readlink(resolved); err == nil {
		resolved = Resolve(resolved, "")
	}
	r[path] = resolved
	return resolved
}
