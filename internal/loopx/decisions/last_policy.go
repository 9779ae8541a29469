package decisions

import "github.com/loopx-project/loopx-migrate/internal/format/registry"

// LastPolicy returns the owner's settings as this host last received them, or nil.
func (h Host) LastPolicy() registry.Object {
	r, _ := h.loadRecord() // Install reports the error
	policy, _ := registry.ParseObject([]byte(r.Set.Policy))
	return policy
}
