package legacystore

import "github.com/loopx-project/loopx-migrate/legacy"

// OpenFirstRules is Open for a migration that was started by the first release of this tool; see
// legacy.Files.FirstRules.
func OpenFirstRules(options Options) *Store {
	options.Heads = nil // the cache key is only the files' bytes, not the rules
	s := Open(options)
	read := s.loadFiles
	s.loadFiles = func() (legacy.Kept, error) {
		kept, err := read()
		kept.Files.FirstRules = true
		return kept, err
	}
	return s
}
