package stores

import (
	"path/filepath"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/store/filestore"
	"github.com/loopx-project/loopx-migrate/internal/system/pathname"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// findIdentityFile returns the identity file of the journal at path, which is normally beside it. A migration that
// retires a journal leaves that file in the runtime root, where other Goals share it.
func findIdentityFile(path, goal string) string {
	beside := filestore.IdentityPath(filepath.Dir(path))
	journal, err := pathname.Abs(path)
	if err != nil || pathname.Exists(beside) || !pathname.Exists(journal) {
		return beside
	}
	for root := filepath.Dir(journal); root != filepath.Dir(root); root = filepath.Dir(root) {
		place, err := authority.NewPlace(root, goal)
		if err == nil && pathname.Within(journal, manifest.Open(place).Dir()) {
			return place.StoreIdentity()
		}
	}
	return beside
}
