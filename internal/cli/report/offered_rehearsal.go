package report

import (
	"os"
	"path/filepath"
	"strings"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/system"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// offeredPrefix begins the name of each result that the dialog of cutover leaves in the temporary folder.
const offeredPrefix = "loopx-rehearsal-"

// findOfferedRehearsal returns the path of the result that a Goal's promotion used, or "" if it is not among those.
// Anyone can write to that folder, so only the digest in the manifest identifies the file.
func findOfferedRehearsal(folder *manifest.Folder) string {
	snapshot, err := folder.Load()
	if err != nil {
		return "" // gatherContents reports it
	}
	used := UsedRehearsal(snapshot.Manifest)
	if used == "" {
		return ""
	}
	entries, _ := os.ReadDir(os.TempDir()) // the report says so if it lacks the result
	for _, entry := range entries {
		if !entry.Type().IsRegular() || !strings.HasPrefix(entry.Name(), offeredPrefix) {
			continue
		}
		path := filepath.Join(os.TempDir(), entry.Name())
		if text, err := system.ReadFile(path); err == nil && authority.DigestOf(text).String() == used {
			return path
		}
	}
	return ""
}
