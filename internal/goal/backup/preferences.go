package backup

import (
	"encoding/json"
	"errors"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/loopx-project/loopx-migrate/internal/format/parts"
	"github.com/loopx-project/loopx-migrate/internal/system"
)

// preferenceJournal is the journal in each folder of agent-preferences. Its id is "preferences".
const preferenceJournal = "authority-store-bca6842420dbe514.json"

// Scope says whose remembered instructions a folder in agent-preferences holds.
type Scope struct {
	AgentID        string `json:"agent_id"`
	GoalID         string `json:"goal_id"`
	GoalInstanceID string `json:"goal_instance_id"`
	// StateRef is the resolved path of the Goal's state file. LoopX ignores the folder once that changes.
	StateRef string `json:"goal_state_ref"`
}

// parsePreferencesScope returns the scope of a journal, or nil if it has none that can be read.
func parsePreferencesScope(journal []byte) *Scope {
	var document struct{ Head struct{ Scope Scope } }
	scope := &document.Head.Scope
	if json.Unmarshal(journal, &document) != nil || scope.GoalID == "" || len(scope.AgentID+scope.GoalID+scope.GoalInstanceID+scope.StateRef) > 2*maxName {
		return nil
	}
	return scope
}

// PreferenceScopes returns the scopes of the folders in a runtime root's agent-preferences, by the
// folders' names. A folder whose journal cannot be read has the zero Scope.
func PreferenceScopes(root string) (map[string]Scope, error) {
	dir := parts.Preferences.In(root, "", "")
	folders, err := os.ReadDir(dir)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	scopes := map[string]Scope{}
	for _, folder := range folders {
		journal, err := system.ReadAtMost(filepath.Join(dir, folder.Name(), preferenceJournal), maxRegistry)
		if scope := parsePreferencesScope(journal); scope != nil {
			scopes[folder.Name()] = *scope
		} else if folder.IsDir() && !errors.Is(err, fs.ErrNotExist) {
			scopes[folder.Name()] = Scope{}
		}
	}
	return scopes, nil
}
