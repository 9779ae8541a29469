package markdown

// Weight is the severity of a finding.
type Weight uint8

// The weights, least severe first.
const (
	// Note is only informational; nothing is lost.
	Note Weight = iota
	// Acceptable blocks a migration until the operator accepts it by name.
	Acceptable
	// Blocking blocks a migration until its cause is removed.
	Blocking
)

// String names the weight.
func (w Weight) String() string { return [...]string{"note", "acceptable", "blocking"}[w] }

// Finding is one problem or remark about a Goal's Markdown files. Code, TodoID, File, Line, Key and
// Detail are safe to share. Value is text from the file, and must stay on its host.
type Finding struct {
	Code   string
	Weight Weight
	TodoID string // "" if it concerns no particular Todo, or one without an id
	File   string // name of a lease file; "" means the state file
	Line   int    // line in the state file, counted from 1; 0 for none
	Offset int    // byte offset in the state file, for the codes that have one
	Key    string // metadata key or field
	Value  string
	Detail string // a short explanation for the operator
}

// Moved is the message for a missing state file, with its likely cause and remedy.
const Moved = "there is no state file where the registry says: if the project was moved or renamed, correct its folder there (repo)"

// Codes of findings in the state file.
const (
	CodeStateMissing       = "state_file_missing"
	CodeStateEmpty         = "state_file_empty"          // left by a LoopX 0.5.1 writer that was killed
	CodeStateUnreadable    = "state_file_unreadable"     // a *SyntaxError; Key is its reason
	CodeStateConflict      = "state_file_conflict"       // Line is that of the first marker
	CodeRowsUnlisted       = "rows_unlisted"             // rows with Todo ids outside the sections; Value is their heading
	CodeWriterDied         = "state_writer_died"         // the lock file has a holder but no released_at
	CodeSectionMissing     = "agent_section_missing"     // a truncated file looks like a Goal without work
	CodeSectionRepeated    = "section_repeated"          // LoopX can edit and render only one section per role
	CodeByteOrderMark      = "byte_order_mark"           // hides the first line from LoopX
	CodeModeInvalid        = "invalid_handoff_mode"      // LoopX refuses the value
	CodeModeDiffers        = "handoff_mode_ambiguous"    // the two grammars read different modes
	CodeCarriageReturns    = "crlf_line_ends"            // 0.5.1 rewrites the file to LF
	CodeTodoIDTwice        = "todo_id_twice"             // acceptable for an archived row, as CodeArchivedRole is
	CodeTodoIDMissing      = "todo_id_missing"           // an active Todo has only a derived id
	CodeArchivedIdentity   = "archived_without_identity" // the row is not imported
	CodeArchivedRole       = "archived_without_role"     // the row is not imported; Value names the Todos that wait for it
	CodeArchivedDecision   = "archived_decision_without_role"
	CodeRoleContradicts    = "role_contradicts_section"
	CodeTextEmpty          = "todo_text_empty"
	CodeTextOver500        = "text_over_500"
	CodeTextCut            = "text_cut_at_line_break" // Offset is that of the break
	CodeTextBroken         = "line_break_in_text"
	CodeLookAlike          = "look_alike"             // a check box in a code fence, comment, front matter or outside the sections
	CodeHiddenTodo         = "todo_hidden"            // LoopX 0.5.1 uses it, but later releases cannot see it
	CodeOpenFence          = "fence_never_closed"     // hides Todos to the end of the file
	CodeReadingsDiffer     = "readings_differ"        // the two grammars read a field differently; Key is the field
	CodeKeyUnknown         = "metadata_key_unknown"   //
	CodeKeyRepeated        = "metadata_key_repeated"  // the last value is used
	CodeValueInvalid       = "metadata_value_invalid" // LoopX ignores it
	CodeValueAltered       = "metadata_value_altered" // LoopX normalises it
	CodeValueDropped       = "metadata_value_dropped" // items of a list that LoopX leaves out
	CodeMetadataIsText     = "metadata_comment_is_text"
	CodeMetadataUnindented = "metadata_unindented"
	CodeLabelUnusual       = "priority_label_not_ascii" // Python and Go may upper-case non-ASCII letters differently
	CodeClassUnstated      = "task_class_unstated"      // LoopX infers the class from the text
	CodeResumeUnknown      = "resume_todo_unknown"      // a Todo waits for one that does not exist
	CodeEventLog           = "event_log_overrides"
)

// Codes of findings in the lease folder.
const (
	CodeLeaseActive        = "lease_active"
	CodeLeaseExpired       = "lease_expired_still_active"
	CodeLeaseExpiry        = "lease_expiry_unreadable"
	CodeLeaseMalformed     = "lease_malformed"
	CodeLeaseNumber        = "lease_number_unsafe"
	CodeLeaseSchema        = "lease_schema_unknown"
	CodeLeaseStatus        = "lease_status_unknown"
	CodeLeaseName          = "lease_name_foreign"
	CodeLeaseNotRegular    = "lease_not_regular"
	CodeLeaseTodoDiffers   = "lease_todo_differs"
	CodeLeaseGoalDiffers   = "lease_goal_differs"
	CodeLeaseOutside       = "lease_stays_outside" // its Todo is archived or gone; the file is not imported
	CodeLeaseNotClaimant   = "lease_owner_not_claimant"
	CodeLeaseResidue       = "lease_residue" // left by a crashed writer; LoopX ignores it
	CodeLeaseStranger      = "lease_stranger"
	CodeLeaseFenceHeld     = "lifecycle_fence_held"       // no longer raised
	CodeLeaseFenceReadable = "lifecycle_fence_unreadable" // no longer raised
)
