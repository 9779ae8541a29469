package rehearsal

import (
	"github.com/loopx-project/loopx-migrate/internal/engine/cutover"
	"github.com/loopx-project/loopx-migrate/internal/system/pathname"
)

// openFlow returns the caller's engine for a copy. It refuses an engine for other files, because the rehearsal would
// migrate those without asking.
func (r *run) openFlow(copied goalCopy) (*cutover.Flow, error) {
	flow, err := r.Flow(copied.place, copied.registration)
	if err != nil {
		return nil, err
	}
	if flow == nil || flow.Folder == nil || flow.Stores == nil {
		return nil, omittedError("a rehearsal", "settings.Flow to return a Flow with Folder and Stores")
	}
	if !r.worksOnCopy(flow, copied) {
		detail := "settings.Flow must use the Place and the Registration that it is given"
		return nil, (&GuardError{Way: "path", Detail: detail}).refusal()
	}
	return flow, nil
}

func (r *run) worksOnCopy(flow *cutover.Flow, copied goalCopy) bool {
	stateFile := flow.Registration.StateFile
	usesStateFileOfSource := stateFile != "" && stateFile == r.Registration.StateFile
	registry := flow.Registration.Path // a cutover would lock it
	usesRegistryOfSource := registry != "" && pathname.Same(registry, r.Registration.Path)
	folder := copied.place.Migration()
	isInCopy := flow.Place.Migration() == folder && flow.Folder.Dir() == folder
	return isInCopy && !usesStateFileOfSource && !usesRegistryOfSource
}
