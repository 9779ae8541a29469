package reason

// BackupHistoryLost is the failure of a folder in which a Goal's newest backup does not continue the earlier ones.
const BackupHistoryLost = "backup_history_lost"

func init() {
	register("Recovery",
		failure("backup_unreadable", 3, "The backup cannot be opened or read.", "Check its path and permissions.").adviseNothing(),
		failure("backup_invalid", 3, "The file is no backup, is damaged, or has a member that is unsafe to unpack.", "Copy the file again, or use another backup.").adviseNothing(),
		failure("backup_form", 3, "The backup is in a form that cannot be restored as it is, such as zip, xz or an encrypted file.",
			"Unpack, decompress or decrypt it, and give the result.").adviseNothing().explainOnly(),
		failure("backup_ambiguous", 3, "A folder has backups of two projects under one Goal id.",
			"Give the file that you want, and use a folder for each project.").adviseNothing().explainOnly(),
		failure("backup_unwritable", 7, "The drive or pipe that the backup goes to does not take it.", "Make it writable, or choose another destination.").adviseNothing(),
		failure("backup_lacks_goal", 3, "The backup has no Goal of that id.", "Give one of the ids that the message lists.").adviseNothing().explainOnly(),
		failure("backup_lacks_history", 3, "The backup lists the Goal but not its commits. LoopX does not back up a Goal in PostgreSQL.",
			"Use another backup. `export --to backup:FILE` backs up a Goal in any store.").adviseNothing().explainOnly(),
		failure(BackupHistoryLost, 3, "A Goal's newest backup in a folder lacks commits that earlier ones have.",
			"Restore the named file. If you gave those commits up, move it and the Goal's earlier backups to a subfolder.").
			adviseNothing().explainOnly(),
		failure("backup_outdated", 3, "A store on this host, or a server that the Goal has left, has every commit of the backup, and more.",
			"Follow `status`, or write that store to an archive with `export --from` and restore the archive. `--take backup:history` gives its later commits up.").adviseCommand("status"),
		failure("goal_exists", 3, "The Goal is already here and no part of it is missing, or another project uses its id.",
			"Where a part differs, `--take backup:PART` takes the backup's. To look at the backup, restore it in another folder with another `--runtime-root`.").adviseCommand("status").explainOnly(),
		acceptableHold("goal_in_server", "The Goal's authority is a server or a service, or was one when the backup was written. A restore to SQLite would make a second Goal.",
			"On a new machine, add `--postgres URL` and follow \"A Goal in PostgreSQL\" in docs/backup.md; accept only if that server is gone for good. "+
				"On a host that uses the server, follow `status`.").adviseCommand("status").acceptedPerRecord().dependsOnHostOrRelease().
			acceptIf("that server is gone for good"),
		failure("hand_over_undone", 3, "This hand-over failed or was aborted, and the Goal is back.", "Preview a new one.").adviseRetry(),
		acceptableHold("handed_over", "The Goal was handed over, and may be live on another machine.",
			"Hand it back from there and `restore` that file. Accept only if the file was never restored, or that copy is gone.").alsoExits(6).acceptedPerRecord().
			acceptIf("the file was never restored, or that copy is gone"),
		acceptableHold("runtime_root_lost", "The runtime root that the project's registry names does not exist.",
			"Mount its disk. Accept only if it is gone for good.").acceptedPerRecord().
			acceptIf("that disk is gone for good").
			curedBy("mount the disk that has the runtime root"),
		acceptableHold("registry_would_be_refused",
			"The restored entry has a pause value of earlier releases. LoopX 2.4 then refuses every Goal of that registry.",
			"Accept it, and run `loopx authority-archive upgrade --all-known --execute` in the project right after the restore.").
			dependsOnHostOrRelease().
			acceptIf("the other Goals can wait until you have run `loopx authority-archive upgrade --all-known --execute`").
			curedBy("change to the folder of a project that has no other Goal"),
		acceptableHold("commands_in_backup", "The backup has commands that LoopX or an agent would run on this machine.",
			"Read them in the preview. Accept them only if you trust whoever made the file.").dependsOnHostOrRelease().
			acceptIf("you have read the commands and trust whoever made the backup"),
	)
}
