package hold

import (
	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/internal/failure"
)

// Selectable returns an error for a kind of target that LoopX cannot use as the authority. It
// allows an empty kind.
func Selectable(kind authority.Kind) error {
	switch {
	case kind == "" || fence.Selects(kind):
		return nil
	case kind == authority.KindNoKV:
		return failure.Refuse(failure.KindRefused, "nokv_not_selectable",
			"LoopX cannot select a NoKV store as the authority")
	}
	return failure.Refuse(failure.KindUsage, "store_url_invalid", "the kind of the target must be journal, sqlite or postgresql")
}
