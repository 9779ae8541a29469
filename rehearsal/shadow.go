package rehearsal

import (
	"path/filepath"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/internal/canonical"
	"github.com/loopx-project/loopx-migrate/internal/format/notchecked"
	"github.com/loopx-project/loopx-migrate/internal/system"
)

// endShadowCapture ends a running shadow on the base copy, so that the Goal can keep its own until the real move. An
// unfinished promotion of the shadow, and writes that wait in its outbox, still stop the arms.
func (r *run) endShadowCapture() error {
	if r.kind != authority.KindLegacy || fence.ReadWriterFence(r.base.place).State == fence.WriterFenceEngaged {
		return nil
	}
	path := filepath.Join(r.base.place.ShadowManagement(), "state.json")
	if canonical.Text(readJSONMember(path, "status")) != "active" { // the arms' migrations report a damaged file
		return nil
	}
	r.noteUnchecked(notchecked.ShadowCapture,
		"the capture was ended on the copies only; the real move waits until you end it, and its preview says how")
	return system.RemoveAll(path)
}

// readJSONMember returns a member of the object in a file, or nil if the file cannot be read.
func readJSONMember(path, name string) []byte {
	text, err := system.ReadFile(path)
	if err != nil {
		return nil
	}
	object, err := canonical.Append(nil, text)
	if err != nil {
		return nil
	}
	return canonical.Member(object, name)
}
