package position

// Remedy is the next step for a problem outside the stores and the manifest, such as a full disk
// or a broken LoopX: what a person does first, if anything, and the command to run then.
func (p Position) Remedy(need string, then Request) Way {
	return Way{Do: then, Need: need, Ends: p.authorityStore().Kind}
}
