package cutover

import (
	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/goal/storeops"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// consumerCursors are the consumers' cursors as they were read at one revision of the source.
type consumerCursors struct {
	revision  authority.Revision
	consumers []manifest.Consumer
}

// readConsumers returns the consumers' cursors at the source's head. It reads them only once for each revision, so
// that a call before the freeze keeps the state file, the run history and earlier manifests out of the downtime.
func (r *run) readConsumers(head authority.Head) []manifest.Consumer {
	if r.cursors == nil || r.cursors.revision != head.Revision {
		r.cursors = &consumerCursors{head.Revision, storeops.Consumers(r.g, r.m, head)}
	}
	return r.cursors.consumers
}
