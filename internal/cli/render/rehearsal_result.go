package render

// RehearsalPassed says that a rehearsal passed with a release of LoopX, which is "" if it ran without one.
func RehearsalPassed(release string) string {
	if release == "" {
		return "The rehearsal passed without LoopX"
	}
	return "The rehearsal passed"
}
