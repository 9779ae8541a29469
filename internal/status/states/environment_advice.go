package states

import "github.com/loopx-project/loopx-migrate/internal/goal/request"

// Remedy returns the next step for a problem outside the stores and the manifest, such as a full disk
// or a broken LoopX. The operator first carries out the prerequisite, if there is one, and then runs
// the given command.
func (p Position) Remedy(prerequisite string, then request.Request) NextStep {
	return NextStep{Do: asPreview(then), Need: prerequisite, Ends: p.authorityStore().Kind}
}
