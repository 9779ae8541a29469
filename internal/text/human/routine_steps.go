package human

import "slices"

// Steps that every plan of their command has. They help no decision, so only --details and JSON show them.
// Their text enters the plan's digest, and cannot change.
const (
	StepVerifyCopy       = "verify the copy in full and compare the logical digests"
	StepKeepAuthority    = "the authority, its fences and the manifest are not changed"
	StepRecordHandOver   = "record the hand-over, and only then give the file its name"
	StepRestoreHistory   = "copy the history to a new SQLite store and verify the copy"
	StepRestoreFiles     = "write the Goal's files and its registry entry"
	StepSelectAndCheck   = "select the new store, and check the Goal with LoopX"
	StepLeaveRegistries  = "remove the Goal from LoopX's registries on this host"
	StepEndServiceAccess = "ask the service to end this host's access, and delete the token"
)

// IsRoutineStep reports whether a plan's step is one of those above.
func IsRoutineStep(step string) bool {
	return slices.Contains([]string{
		StepVerifyCopy, StepKeepAuthority, StepRecordHandOver, StepRestoreHistory, StepRestoreFiles,
		StepSelectAndCheck, StepLeaveRegistries, StepEndServiceAccess,
	}, step)
}
