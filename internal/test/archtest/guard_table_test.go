package archtest

// guards lists every function that uses one of the switches, under the function that keeps it from losing commits.
var guards = []struct{ guard, reason, functions string }{
	// Migrations, rollbacks and their repair. Each of these commands begins with the first guard.
	{"cutover.checkOwnedAndConsistent", "no other store has later work than the one that continues",
		`cutover.freezeSelector cutover.executeResume cutover.repairs
		cutover.liftLeftoverFence cutover.liftFenceFromAuthority cutover.republishSelector cutover.undoUnrecordedFreeze
		cutover.planAbortWithoutManifest cutover.unfreezeWithoutManifest`},
	{"cutover.compareStores", "the new store has the frozen store's whole history",
		"cutover.retireOldStore cutover.checkNoOtherWriter cutover.publishSelector cutover.unfenceNewStore"},
	{"cutover.wasPublished", "a run undoes its steps only while the new store can have no commit of its own",
		"cutover.undoAndClearIntent"},
	{"cutover.checkAbortLosesNoCommits", "a published store is abandoned only under a hold", "cutover.performAbort"},
	{"cutover.restoreOldStore", "the old store is verified first; each caller of undoSteps has a guard too",
		"cutover.undoSteps cutover.setNewStoreAside cutover.unfreezeOldStore cutover.restoreSourceSelector"},
	{"cutover.planRollbackWithLostCommits", "the operator has accepted the loss of the target",
		"cutover.rollBackWithoutCopying cutover.quarantineReplacementOfTarget"},
	{"cutover.findAbandonedCopy", "the copy was never published", "cutover.setAbandonedCopyAside"},
	{"cutover.findPreselectedStore", "the database has no commit", "cutover.quarantinePreselectedStore"},
	{"cutover.findRetiredRows", "the rows are as this runtime root fenced them", "cutover.quarantineRetiredRows"},

	// Adoptions.
	{"adopt.planWhichCopyContinues", "every copy is read, and work that the chosen one lacks is a hold",
		`adopt.execute adopt.pointSelectorAtChosenCopy adopt.installLocalStore adopt.quarantineServerCopy
		adopt.unfenceServer adopt.writeSelectorAndWriterFence adopt.rebuildStore`},
	{"adopt.planAcceptNewIdentity", "the database once had the selector's identity", "adopt.updateSelectorIdentity"},
	{"adopt.requireLocalStoresUnused", "the host has no work of its own; a return to a server holds such work instead",
		"adopt.publishServerSelector adopt.selectServerAndQuarantineLocalStores"},
	{"adopt.planDisconnectFromServer", "no local store would become the authority", "adopt.disconnectHostFromServer"},

	// Restores, hand-overs and joined hosts.
	{"transfer.compareHistories", "work that the backup lacks is a hold; a freeze opens no store",
		"transfer.freezeSelector transfer.installStore transfer.publishSelector transfer.quarantineServerRows"},
	{"transfer.canUndo", "the restored store has taken no commit", "transfer.undo transfer.undoStore"},
	{"transfer.planAbort", "a finished hand-over is taken back only under a hold", "transfer.unfreezeGoal"},
	{"sharing.checkLocalGoalReplaceable", "the host has no unshared work",
		"sharing.selectService sharing.switchToService"},
	{"sharing.planLeave", "the commits stay with the serving host", "sharing.leave"},

	{"", "they work on scratch copies",
		"check.copyHead commandcheck.createStore rehearsal.copyRows rehearsal.openCandidate soak.verifyAndUnfence"},
}
