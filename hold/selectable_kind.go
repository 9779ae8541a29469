package hold

import (
	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/fence"
)

// Selectable returns an error for a kind of target that LoopX cannot use as the authority. It
// allows an empty kind.
func Selectable(kind authority.Kind) error {
	switch {
	case kind == "" || fence.Selects(kind):
		return nil
	case kind == authority.KindNoKV:
		return Refuse(KindRefused, "nokv_not_selectable",
			"LoopX cannot select a NoKV store as the authority")
	}
	return Refuse(KindUsage, "store_url_invalid", "the kind of the target must be journal, sqlite or postgresql")
}
