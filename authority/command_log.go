package authority

import "time"

// Operation is an executed command, as recorded in a database server. Principal and ID identify it within one
// Goal.
type Operation struct {
	Principal   string `json:"principal"`
	ID          string `json:"operation_id"`
	Command     string `json:"command"`
	Fingerprint Digest `json:"fingerprint"` // digest of the command's request
	Migration   string `json:"migration_id"`
}

// Entry is one row in a server's log of commands. It contains no path and no Todo text.
type Entry struct {
	Operation
	Goal string `json:"goal_id"`
	// At is when the command finished or, if it has not finished, when it made its first change.
	At time.Time `json:"at"`
	// Exit is the exit status, or nil for a command that changed something and has not finished.
	Exit   *int              `json:"exit_status"`
	Reason string            `json:"reason_code"` // "done" with exit status 0
	Phase  string            `json:"phase"`       // the migration's phase when the command finished
	Facts  map[string]string `json:"facts"`
	// User is the authenticated database role, Root is the id of the runtime root, and Host is the name of that
	// root's machine.
	User string `json:"database_user"`
	Root string `json:"root"`
	Host string `json:"host"`
}
