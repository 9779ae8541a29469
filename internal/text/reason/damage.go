package reason

func init() {
	register("Recovery",
		acceptableHold("store_damaged", "A store does not verify, and `adopt` continues with the commits that do.",
			"Check the disk first. The damaged store is kept.").alsoExits(6).acceptedPerRecord().
			acceptIf("the disk is sound and no backup is newer"),
	)
}
