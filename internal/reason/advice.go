package reason

import (
	"slices"
	"strings"
)

// Step is a kind of next step after a failure.
type Step int

// The steps. With ByState, the Goal's state decides.
const (
	ByState Step = iota
	Retry        // preview the same request again, after Advice.Need if there is one
	Abort        // the open migration cannot succeed
	Run          // run Advice.Command, which moves no Goal
	Help         // an argument is wrong: the same command would fail again
)

// Advice is the next step that a code calls for.
type Advice struct {
	Step    Step
	Command string
	Need    string // what a person has to do first
}

// advice is the one table of next steps by code. Package position applies it to a Goal's state,
// and package answer to commands that failed before they reached a Goal.
var advice = []struct {
	Advice
	codes string
}{
	{Advice{Step: Retry}, "plan_changed authority_changed manifest_changed grants_changed operation_identity_mismatch " +
		"cutover_undone rollback_undone stall_too_long stall_exceeded lock_timeout timeout interrupted source_busy"},
	{Advice{Step: Abort}, "target_differs target_identity_changed candidate_diverged parity_differs history_rewritten " +
		"retired_store_written source_moved_while_frozen target_moved_while_frozen"},
	{Advice{Step: Help}, "folder_missing folder_not_empty report_in_runtime_root target_not_standalone target_not_promotable loopx_not_usable " +
		"server_programs_missing goal_not_disposable registry_unreadable soak_missing soak_differs two_state_files two_runtime_roots " +
		"state_folder_missing registry_ambiguous registry_foreign_paths file_too_large runtime_root_unreachable state_file_unreachable"},

	{run("grants"), "permission_denied owner_grant already_granted no_such_grant principal_unknown"},
	{run("status"), "manifest_missing no_store_is_authority already_authority"},
	{run("inspect"), "anchor_differs privacy_scan_incomplete manifest_not_proved head_schema_migration_required " +
		"store_lineage_mismatch nokv_not_selectable"},
	{run("rehearse"), "rehearsal_missing rehearsal_outdated rehearsal_invalid"},
	{run("qualify"), "qualification_invalid"},
	{run("rebind"), "store_binding"},
	{run("goals"), "goal_not_registered"},

	{after("free some disk space"), "no_space"},
	{after("give this user access to the files of the Goal"), "no_permission"},
	{after("move away what is in the place of a file or folder of the Goal"), "place_taken"},
	{after("find out which of the two stores is right, and move the other away"), "both_places_taken"},
	{after("close every other program that has the store open"), "provider_write_unavailable"},
	{after("run pg install again, with the role of this tool as --operator-role"), "loopx_migrate_not_installed"},
	{after("have the owner of the tables run pg rotate-identity; or pg install --same-database after pg_upgrade"), "database_copy"},
	{after("put the store back as it was, from a backup"), "store_not_as_bound"},
	{after("create the runtime root that the registry names, or correct the registry"), "runtime_root_missing"},
}

func run(command string) Advice { return Advice{Step: Run, Command: command} }

func after(need string) Advice { return Advice{Step: Retry, Need: need} }

// Advise returns the next step for a code.
func Advise(code string) Advice {
	for _, row := range advice {
		if slices.Contains(strings.Fields(row.codes), code) {
			return row.Advice
		}
	}
	return Advice{}
}
