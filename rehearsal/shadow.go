package rehearsal

import (
	"path/filepath"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/authority/canonical"
	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/internal/system"
	"github.com/loopx-project/loopx-migrate/internal/verify/notchecked"
)

// endShadowCapture ends a running shadow on the base copy, so that the Goal can keep its own until the real move. An
// unfinished promotion of the shadow, and writes that wait in its outbox, still stop the arms.
func (r *run) endShadowCapture() error {
	if r.kind != authority.KindLegacy || fence.ReadWriterFence(r.base.place).State == fence.WriterFenceEngaged {
		return nil
	}
	path := filepath.Join(r.base.place.ShadowManagement(), "state.json")
	if !isActiveShadow(path) {
		return nil
	}
	r.noteUnchecked(notchecked.ShadowCapture,
		"the capture was ended on the copies only; the real move waits until you end it, and its preview says how")
	return system.RemoveAll(path)
}

// isActiveShadow is false for a file that cannot be read, which the arms' migrations report.
func isActiveShadow(stateFile string) bool {
	text, err := system.ReadFile(stateFile)
	if err != nil {
		return false
	}
	state, err := canonical.Append(nil, text)
	return err == nil && canonical.Text(canonical.Member(state, "status")) == "active"
}
