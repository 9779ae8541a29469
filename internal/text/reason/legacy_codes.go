package reason

// LegacyReadOnly is the code for a LoopX that cannot write to Markdown files.
const LegacyReadOnly = "legacy_read_only_in_loopx_2_1"

func init() {
	register("Legacy files",
		hold("writers_not_stopped",
			"No fence stops old LoopX releases, editors or scripts, and an agent whose lease expired may still be working.",
			"Stop them, then add `--writers-stopped`.").question().clearedByPlanFlags("--writers-stopped").ofWholeGoal(),
		hold("handoff_mode_unsaid",
			"The Goal has not chosen a handoff mode.",
			"Add `--handoff-mode soft_claim` or `hard_lease`; `auto` takes the second if agents took leases.").
			question().clearedByPlanFlags("--handoff-mode", "auto").ofWholeGoal().
			onScreen("choose `--handoff-mode soft_claim`, where agents only claim Todos, or `hard_lease`, where they must lease them"),
		acceptableHold("claim_owner_not_registered",
			"A claim's owner is not an agent of the Goal.",
			"Register that agent again, now or after the move.").
			acceptIf("you will register that agent after the move").
			curedBy("register that agent again"),
		hold("lease_in_soft_claim",
			"`soft_claim` has no leases, and a Todo that still has one cannot be updated.",
			"Release the lease with the command in the preview, or choose `hard_lease`.").endsWithLease(),
		acceptableHold("loopx_0_5_1_seen",
			"LoopX 1.1.0 or earlier last locked the files; the oldest releases ignore fences.",
			"Stop or upgrade those installations.").dependsOnHostOrRelease().ofWholeGoal().
			acceptIf("every installation of LoopX 1.1.0 or earlier is stopped or upgraded"),
		acceptableHold("loopx_request_limit",
			"In a store, LoopX 2.1.1 refuses `quota should-run` and `ready-score` from about 1,300 open Todos.",
			"Complete and archive some.").ofWholeGoal().
			acceptIf("agents can do without those two commands").
			curedBy("complete and archive some Todos"),
		hold("state_file_outside",
			"The state file is outside the project.",
			"Move it into the project."),
		hold("journal_not_authority",
			"A journal lies beside the files, as `prepare-import` leaves it.",
			"Finish that import, or move the named file.").ofWholeGoal(),
		hold("database_not_authority",
			"A SQLite database lies beside the files. A move quarantines it if it is readable and has no commits.",
			"If the files have all of its work, move it and any selector of it out of the runtime root.").ofWholeGoal(),
		hold("provider_preselected",
			"A selector lies beside the files. A move quarantines it if it names an empty SQLite database there.",
			"If the files have all work of the store that it names, move it out of the runtime root.").ofWholeGoal(),
		hold("state_file_missing state_file_empty",
			"The state file is missing or empty.",
			"Correct `repo` in the registry, or restore the file from version control. After a migration, `project` writes its Todo sections again. If the project was deleted, run the `retire-global-goal` command that `status` prints.").
			onScreen("restore the file, for example from version control").ofWholeGoal(),
		hold("state_file_unreadable not_utf8 front_matter_unterminated region_orphan region_mismatched region_unterminated region_foreign_content",
			"The state file's encoding, front matter or region markers are broken.",
			"Repair the named line. Once the Goal is in a store, `project` undoes what a formatter did.").
			onScreen("repair the file at that place"),
		acceptableHold("state_writer_died",
			"The last writer is still running or may have truncated the file.",
			"Stop it and check the file's end.").
			acceptIf("that writer has ended and the state file is complete"),
		acceptableHold("agent_section_missing",
			"A Todo section is missing. Not acceptable if every Todo would stay behind.",
			"Rename the heading above the Todos to `## Agent Todo`, add that heading, or restore a truncated file.").ofWholeGoal().
			onScreen("put the heading `## Agent Todo` above the agents' Todos, and repeat the command").
			acceptIf("those rows are to stay behind").
			curedBy("put the heading `## Agent Todo` above the agents' Todos"),
		acceptableHold("section_repeated",
			"A role has two sections.",
			"Merge them. The move does that for rows under an altered heading; with two of LoopX's own headings, agents get no turn until you do.").
			acceptIf("both sections can stay as they are").
			curedBy("merge the two sections in the state file"),
		acceptableHold("byte_order_mark",
			"A byte order mark hides the first line from LoopX.",
			"Save as UTF-8 without it.").
			acceptIf("the first line does not matter to you").
			curedBy("save the state file as UTF-8 without a byte order mark"),
		acceptableHold("handoff_mode_ambiguous",
			"LoopX 0.5 reads another handoff mode than later releases.",
			"Correct the front matter, or accept the mode that later releases read.").
			acceptIf("the mode that later releases read is the right one").
			curedBy("correct `handoff_mode` in the front matter"),
		hold("invalid_handoff_mode",
			"The handoff mode is invalid.",
			"Set `handoff_mode` in the front matter to `soft_claim`, `hard_lease` or `legacy`.").ofWholeGoal(),
		hold("event_log_overrides",
			"A Todo event log overrides the file.",
			"Copy its Todos into the state file and move the log away."),
		hold("todo_text_empty",
			"A Todo has no text.",
			"Write one or remove the Todo."),
		hold("todo_hidden",
			"Only LoopX 0.5 lists this Todo.",
			"Move it into its section."),
		hold("readings_differ",
			"LoopX releases read a Todo differently. A note unless id, role, status or claim differ.",
			"Correct the named field, or put a wrapped metadata comment on one line.").onScreen("correct the named field"),
		acceptableHold("priority_label_not_ascii",
			"The priority label may be misread.",
			"Use ASCII.").
			acceptIf("the priority does not matter to you").
			curedBy("write the priority label in ASCII"),
		acceptableHold("archived_without_identity archived_without_role archived_decision_without_role",
			"An archived Todo will not move. LoopX will erase its row if that is directly under `## Completed Work Archive`. What such a decision revoked would count again.",
			"Give its metadata a `todo_id` and `role=agent` or `role=user`. To keep only its text, move the row under a heading of your own.").
			acceptIf("you can do without that archived Todo").
			curedBy("give its metadata a `todo_id`, and `role=agent` or `role=user`"),
		acceptableHold("metadata_key_unknown metadata_value_invalid metadata_value_dropped metadata_unindented",
			"LoopX ignores part of the metadata, and will erase it from the state file.",
			"Correct it. A rollback keeps unknown and invalid parts.").
			onScreen("if you need it, correct it in the state file and repeat the command").
			acceptIf("you can do without that metadata").
			curedBy("correct the metadata in the state file"),
		hold("lease_active",
			"An agent holds a lease.",
			"Release it with the command in the preview, or wait for it: `--confirm` offers that, and `--wait` does it once no other hold is left.").endsWithLease().recheckedByFleet().summary("an agent holds a lease").
			onScreen("wait for it, or release it with `loopx task-lease release`"),
		hold("lease_expiry_unreadable",
			"An active lease has no readable expiry.",
			"Correct `expires_at` in its file, or move the file away. LoopX cannot release it."),
		hold("lease_malformed lease_number_unsafe lease_schema_unknown lease_status_unknown lease_name_foreign lease_not_regular lease_todo_differs lease_goal_differs",
			"A lease file is not as LoopX writes it. Acceptable if no active Todo has its name.",
			"Repair that file, or move it away if its agent has ended.").
			acceptIf("no agent works under that lease").
			curedBy("repair the lease file, or move it away if its agent has ended"),
		hold("lifecycle_fence_held lifecycle_fence_unreadable",
			"Releases up to 0.6.0 raise this for a receipt that a refused LoopX command has left.",
			"Upgrade loopx-migrate.").recheckedByFleet(),
		acceptableHold(LegacyReadOnly,
			"LoopX 2.0 and later cannot write Markdown files.",
			"With LoopX 2, stay in the store. Accept only if agents use 1.4.2 or earlier.").dependsOnHostOrRelease().causedByInstalledLoopX().ofWholeGoal().
			acceptIf("agents use LoopX 1.4.2 or earlier"),
		acceptableHold("receipts_not_replayable",
			"Receipts go to an archive that LoopX cannot replay until the next migration.",
			"Accept if no agent will retry an operation.").dependsOnHostOrRelease().ofWholeGoal().
			acceptIf("no agent will retry an earlier operation"),
		acceptableHold("handoff_mode_differs",
			"The state file's front matter lacks the store's mode.",
			"Accept it, and then set `handoff_mode` in the front matter.").
			acceptIf("you will set `handoff_mode` in the front matter afterwards"),
		acceptableHold("state_file_edited",
			"The state file was edited after the freeze.",
			"Repeat the edit with LoopX. Accepting keeps only a copy.").
			acceptIf("a copy of the edit is enough for you"),
		acceptableHold("lease_files_written",
			"Lease files changed after the freeze.",
			"Stop that writer. Accepting replaces them and keeps a copy.").
			acceptIf("that writer has stopped"),
		acceptableHold("field_not_in_markdown",
			"Markdown cannot hold a field. A Todo's is lost; the Goal's returns with the next migration.",
			"Accept if you can do without it.").
			acceptIf("you can do without that field"),
		hold("field_not_expressible text_not_expressible role_unknown",
			"Markdown cannot hold this value.",
			"A rollback can accept this for prose, and for any value of a finished Todo. Otherwise run the commands of LoopX that its preview prints.").
			summary("Markdown cannot hold the value of a field").ofValue().
			acceptIf("you can do without the exact values"),
		hold("validation_missing",
			"A Todo's validation command is not on this host.",
			"Accept it with `project` if a service offers it; otherwise review and copy it from the host that added it. A `restore` can accept this hold, and a `rollback` can if the Todo is finished.").
			ofValue().acceptIf("the Todo is finished, or you will set its validation command again"),
		hold("todo_vanished lease_vanished lease_went_backwards",
			"The store lacks an imported record, or has an older one.",
			"Stay in the store and find the cause."),
		hold("section_missing",
			"The state file has Todos, but no section that LoopX updates.",
			"Rename their heading to `## Agent Todo`."),
		hold("parity_mismatch prose_changed revision_invalid",
			"The rendered file differs from the store.",
			"Stay in the store and report this defect at github.com/loopx-project/loopx-migrate/issues."),
		note("text_over_500",
			"The text moves whole. LoopX's views cut it at 500 characters.",
			"None.").summary("the text moves whole; LoopX's views cut it at 500 characters"),
		note("todo_id_missing",
			"A Todo has no written id, and keeps the one that LoopX derives.",
			"None."),
		note("role_contradicts_section",
			"A Todo's role differs from its section, which wins before and after the move.",
			"None."),
		note("box_contradicts_status",
			"A box was ticked or cleared by hand. LoopX goes by `status=`, before and after the move.",
			"Change the status too, if you meant it."),
		note("metadata_comment_is_text",
			"LoopX knows no key of a metadata comment, and reads it as part of the text.",
			"None."),
		note("lease_expired_still_active",
			"An expired lease is still marked active, and moves as it is.",
			"Make sure that its agent stopped.").summary("the lease has expired, and is still marked active: its agent may still be working"),
		note("crlf_line_ends",
			"The file has CRLF line ends, which LoopX 0.5 rewrites.",
			"None."),
		note("look_alike",
			"A line looks like a Todo but is outside the Todo sections.",
			"Move it if it is one."),
		note("fence_never_closed",
			"An unclosed code fence or comment hides the rest.",
			"Close it."),
		note("text_cut_at_line_break line_break_in_text",
			"LoopX takes a character as a line break.",
			"Remove it."),
		note("metadata_key_repeated metadata_value_altered task_class_unstated",
			"LoopX uses the last, a normalized or an inferred value.",
			"None."),
		note("resume_todo_unknown",
			"A Todo waits for one that does not exist.",
			"Correct `resume_when` in its metadata."),
		note("lease_owner_not_claimant",
			"One agent has claimed a Todo, and another holds its lease.",
			"Release one."),
		note("lease_stays_outside lease_residue lease_stranger",
			"A file is no lease of a current Todo and does not move.",
			"None."),
	)
}

// Codes that a rollback to Markdown files shares with other commands.
const (
	FieldNotExpressible = "field_not_expressible"
	TextNotExpressible  = "text_not_expressible"
	ValidationMissing   = "validation_missing"
	NoTurn              = "loopx_no_turn"
)

// NoRollbackRemedy is the remedy of a hold against a rollback that the owner can neither cure nor accept.
const NoRollbackRemedy = "no command cures this, so this release cannot return the Goal to Markdown. " +
	"Stay in the store, or move to another one"
