package check

import (
	"encoding/json"
	"os"
	"path/filepath"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/loopx"
	"github.com/loopx-project/loopx-migrate/internal/system"
)

// checkShadowRoot reports a Goal that LoopX's own migration promoted under another runtime root. LoopX ties the state
// of that migration (its "shadow") to the root's path. Under another path it still lists the Goal but refuses every
// write, so a listing does not reveal the problem.
func checkShadowRoot(place authority.Place) *loopx.Problem {
	var state struct {
		Root string `json:"source_root_digest"`
	}
	path := filepath.Join(place.ShadowManagement(), "state.json")
	if !readJSONFile(path, &state) || state.Root == "" || state.Root == "sha256:"+authority.DigestOf([]byte(place.Root())).String() {
		return nil
	}
	// LoopX also accepts a root to which the original path still leads.
	operations := filepath.Join(place.ShadowManagement(), "operations")
	entries, _ := os.ReadDir(operations) // without them LoopX refuses too
	for _, entry := range entries {
		var operation struct {
			Request struct {
				Root string `json:"runtime_root"`
			} `json:"request"`
		}
		if readJSONFile(filepath.Join(operations, entry.Name(), "manifest.json"), &operation) {
			if real, err := filepath.EvalSymlinks(operation.Request.Root); err == nil && real == place.Root() {
				return nil
			}
		}
	}
	return &loopx.Problem{Code: loopx.ShadowMoved, Detail: "LoopX refuses writes, because it promoted this Goal under another runtime root; " +
		"move " + place.Rel(path) + " out of this one"}
}

func readJSONFile(path string, into any) bool {
	text, err := system.ReadFile(path)
	return err == nil && json.Unmarshal(text, into) == nil
}
