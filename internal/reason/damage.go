package reason

func init() {
	register("Recovery",
		acceptable("store_damaged", "A store does not verify, and `adopt` continues with the commits that do.",
			"Check the disk first. The damaged store is kept.").or(6).byRecord(),
	)
}
