package reason

func init() {
	register("LoopX releases",
		acceptableHold("loopx_too_old", "The installed LoopX could not work on the Goal after the move.",
			"Upgrade to the release that the hold names, or accept it if agents use another installation.").dependsOnHostOrRelease().causedByInstalledLoopX().
			acceptIf("agents use another installation of LoopX").
			curedBy("upgrade LoopX to the release that is named above"),
		acceptableHold("loopx_trial_failed", "A LoopX release that is not tested with this program failed on a disposable copy of the migrated Goal.",
			"Repair what LoopX's message names, or use a newer loopx-migrate.").dependsOnHostOrRelease().causedByInstalledLoopX().
			acceptIf("agents use another installation of LoopX").
			curedBy("repair what LoopX reports, or install a release that docs/loopx-releases.md lists"),
		acceptableHold("loopx_no_turn", "LoopX would give agents no turn after a move from Markdown files, or after the rollback to them.",
			"Correct the named row now, while the file can still be edited.").dependsOnHostOrRelease().
			acceptIf("agents need no turn on this Goal for now").
			curedBy("correct the named row in the state file"),
		acceptableHold("journal_format_outdated", "LoopX 1.2.1 and later cannot open a journal in format v0.",
			"Migrate the Goal to SQLite, or run `loopx authority-archive upgrade --execute`.").causedByInstalledLoopX().
			acceptIf("agents use LoopX 1.2.0 or earlier"),
		acceptableHold("shadow_state_moved", "LoopX promoted the Goal under another runtime root, and refuses writes in this one.",
			"Move the named `state.json` out of the runtime root.").alsoExits(6).causedByInstalledLoopX().
			acceptIf("agents need not write in this runtime root").
			curedBy("move the named `state.json` out of the runtime root"),
		failure("loopx_check_failed", 6, "The installed LoopX failed a dry run of a write, would give no turn, ran out of time, or did not list the Goal as it is stored. A migration before the check is complete and lost nothing.",
			"Repair what the message names and run `status`, or roll back."),
	)
}
