package legacystore

import "github.com/loopx-project/loopx-migrate/legacy"

// OpenFirstRules is Open for a migration that the first release began; see legacy.Files.FirstRules.
func OpenFirstRules(options Options) *Store {
	options.Heads = nil // they remember heads by the bytes of the files alone
	s := Open(options)
	read := s.loadFiles
	s.loadFiles = func() (legacy.Kept, error) {
		kept, err := read()
		kept.Files.FirstRules = true
		return kept, err
	}
	return s
}
