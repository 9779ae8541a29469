package sqlitestore

import (
	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/stores/capability"
)

var (
	_ authority.Glancer             = (*Store)(nil)
	_ capability.SchemaChecker      = (*Store)(nil)
	_ capability.ObstacleFinder     = (*Store)(nil)
	_ capability.UnverifiedReader   = (*Store)(nil)
	_ capability.ViewResumer        = (*Store)(nil)
	_ capability.Salvager           = (*Store)(nil)
	_ capability.ReceiptBatchReader = (*view)(nil)
	_ authority.Outliner            = (*view)(nil)
)
