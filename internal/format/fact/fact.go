// Package fact reads the facts of a result, an outcome or a manifest's step. They are stored as strings, whose
// names and forms cannot change. Each fact that decides something has one accessor, which returns zero if the
// fact is absent. Those for restores and adoptions are in packages transfer and reconcile.
package fact

import (
	"cmp"
	"strconv"
	"strings"
	"time"

	"github.com/loopx-project/loopx-migrate/authority"
)

// Downtime returns how long a move kept agents from writing. Only a finished move has this fact.
func Downtime(facts map[string]string) (downtime time.Duration, found bool) {
	millis, err := strconv.ParseInt(facts["outage_ms"], 10, 64)
	return time.Duration(millis) * time.Millisecond, err == nil
}

// HasMoved reports whether a command has finished a move.
func HasMoved(facts map[string]string) bool {
	_, found := Downtime(facts)
	return found
}

// HasExported reports whether a command has finished an export to the Markdown files.
func HasExported(facts map[string]string) bool { return facts["exported_from"] != "" }

// Cursor returns the commit at which a command froze, verified or rendered the Goal.
func Cursor(facts map[string]string) authority.Cursor {
	cursor, _ := authority.ParseCursor(facts["cursor"])
	return cursor
}

// HasCursor tells the cursor 0 from an absent one.
func HasCursor(facts map[string]string) bool { return facts["cursor"] != "" }

// Authority returns the kind of store that has the Goal after a command.
func Authority(facts map[string]string) authority.Kind { return authority.Kind(facts["authority"]) }

// StoreIdentity returns the store that a command has published, or bound the head to.
func StoreIdentity(facts map[string]string) authority.Identity {
	return authority.Identity(cmp.Or(facts["store_identity"], facts["store_binding"]))
}

// HasCopied reports whether a command has left a copy of the history, or of its beginning.
func HasCopied(facts map[string]string) bool { return facts["copied_through"] != "" }

// HasLeftCopyBehind reports whether an undo could not set the new store aside.
func HasLeftCopyBehind(facts map[string]string) bool { return facts["left_behind"] != "" }

// AdoptingRoot returns the name of the runtime root in which an adoption ran.
func AdoptingRoot(facts map[string]string) string { return facts["leads"] }

// PreviousOwner returns the id of the runtime root from which an adoption took the Goal.
func PreviousOwner(facts map[string]string) string { return facts["previous_owner"] }

// Rotation returns the identity that a database had before an adoption, and the one that was adopted.
func Rotation(facts map[string]string) (former, adopted authority.Identity) {
	return authority.Identity(facts["former_identity"]), authority.Identity(facts["adopted_identity"])
}

// HasClosedServerCopy reports whether an adoption has closed a server's copy of the Goal.
func HasClosedServerCopy(facts map[string]string) bool { return facts["closed_tenant"] != "" }

// Pruned lists what prune has removed.
func Pruned(facts map[string]string) []string { return strings.Fields(facts["removed"]) }

// HasEndedRollback reports whether prune has made the migration final.
func HasEndedRollback(facts map[string]string) bool { return facts["rollback"] != "" }

// HasSavedStateFile reports whether a rollback that lost commits has saved the state file that shows them.
func HasSavedStateFile(facts map[string]string) bool { return facts["saved_state_file"] != "" }

// StateFileBackup returns where project has saved the old state file.
func StateFileBackup(facts map[string]string) string { return facts["kept"] }

// HasInstalledValidations reports whether project was run to install validation commands.
func HasInstalledValidations(facts map[string]string) bool {
	return facts["validation_installed"] != ""
}

// Display returns the state in which project has left the Todo sections.
func Display(facts map[string]string) DisplayState { return DisplayState(facts["display"]) }

// DisplayState says how the state file's Todo sections compare with the store.
type DisplayState string

// The states that decide what project reports.
const (
	DisplayCurrent DisplayState = "current"
	DisplayStale   DisplayState = "stale"
)
