package reason

// The holds for a Goal in Markdown whose id another project uses, or may use.
const (
	GoalIDShared    = "goal_id_shared"
	GoalIDUnchecked = "goal_id_unchecked"
)

func init() {
	register("Finding the Goal",
		failure("registry_ambiguous", 3, "The registry's entry for the Goal can mean two state files or runtime roots.", "Remove the stale entry, make repo absolute, or give the project's --registry.").adviseHelp(),
		failure("registry_foreign_paths", 3, "The registry holds paths of another operating system.", "Correct the keys that the message names.").adviseHelp(),
		failure("state_folder_missing", 3, "The folder of the migrated state file is gone.", "Correct repo in the registry and give --registry. If the project was deleted, create its folder again, or run `loopx retire-global-goal`.").adviseHelp(),
		acceptableHold("goal_id_shared", "Another project uses this Goal id under the same runtime root, and would lose its Todos.", "Give this Goal another id. Accept only if the other project is a leftover copy.").acceptedPerRecord().
			acceptIf("the other project is only a leftover copy"),
		acceptableHold(GoalIDUnchecked,
			"Another project may use this Goal id, and the home folder could not be searched for it in time.",
			"Unmount a drive that does not answer. Accept only if no other project has this id.").
			dependsOnHostOrRelease().
			acceptIf("no other project uses this Goal id").
			curedBy("unmount the drive in the home folder that does not answer, or try again"),
		acceptableHold("state_file_shows_store", "The state file was rendered from a store that this runtime root does not have.", "Use the runtime root that has the store, or `join` its machine. Accept only if that store is gone.").alsoExits(6).acceptedPerRecord().
			acceptIf("that store is gone for good"),
		hold("different_file_systems", "A store and the migration's folder are on different file systems.", "Move authority-transition/loopx-migrate to the store's disk and link to it."),
		failure("file_too_large", 3, "A file exceeds a limit listed in locations.md.", "Shorten the file that the message names, for example by moving prose or old Todos to another file.").adviseHelp(),
	)
	register("Legacy files",
		acceptableHold("work_outside_authority", "The Markdown files hold work that the store lacks. LoopX's next write discards it.", "Copy the state file, then follow the advice of status.").alsoExits(6).acceptedPerRecord().
			acceptIf("you have copied the work that only the files have"),
		acceptableHold("newer_files_kept", "The Markdown files hold newer work, and the store is as it was imported.", "Accept it: the rollback leaves the files as they are.").
			acceptIf("the Goal is to continue from the files as they are now"),
	)
}
