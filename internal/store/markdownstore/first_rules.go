package markdownstore

import "github.com/loopx-project/loopx-migrate/internal/format/markdown"

// OpenFirstRules is Open for a migration that was started by the first release of this tool; see
// markdown.Files.FirstRules.
func OpenFirstRules(options Options) *Store {
	options.Heads = nil // the cache key is only the files' bytes, not the rules
	s := Open(options)
	read := s.loadFiles
	s.loadFiles = func() (markdown.Kept, error) {
		kept, err := read()
		kept.Files.FirstRules = true
		return kept, err
	}
	return s
}
