package position

// Remedy returns the next step for a problem outside the stores and the manifest, such as a full disk
// or a broken LoopX. The operator first carries out the prerequisite, if there is one, and then runs
// the given command.
func (p Position) Remedy(prerequisite string, then Request) NextStep {
	return NextStep{Do: then.asPreview(), Need: prerequisite, Ends: p.authorityStore().Kind}
}
