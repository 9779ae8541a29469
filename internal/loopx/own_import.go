package loopx

import (
	"path/filepath"
	"strings"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/internal/canonical"
	"github.com/loopx-project/loopx-migrate/internal/system/pathname"
)

// HasImported reports whether LoopX's own import or promotion took the Goal out of the Markdown files. This program
// engages the same writer fence as that import, but keeps no plan in LoopX's folder.
func HasImported(place authority.Place) bool {
	writers := fence.ReadWriterFence(place)
	if operation, isImport := strings.CutPrefix(writers.ID, fence.ColdImport{}.FenceID()); isImport {
		plan := authority.DigestOf(canonical.AppendString(nil, operation)).String() + ".json"
		return pathname.Exists(filepath.Join(place.ShadowManagement(), "cold-imports", plan))
	}
	return writers.Schema == fence.WriterFenceSchema
}
