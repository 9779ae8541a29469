package pgstore

import (
	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/stores/capability"
)

var (
	_ authority.Glancer              = (*Store)(nil)
	_ capability.SchemaChecker       = (*Store)(nil)
	_ capability.HeadVerifier        = (*Store)(nil)
	_ capability.HeadFencer          = (*Store)(nil)
	_ capability.ForeignObjectLister = (*Store)(nil)
	_ capability.RoleLister          = (*Store)(nil)
	_ capability.ClockSkewReader     = (*Store)(nil)
	_ capability.UnverifiedReader    = (*Store)(nil)
	_ capability.Locator             = (*Store)(nil)
	_ capability.RecentCommitLister  = (*Store)(nil)
	_ capability.ViewResumer         = (*Store)(nil)
	_ capability.Salvager            = (*Store)(nil)
	_ capability.LastOperationReader = (*view)(nil)
	_ capability.ReceiptBatchReader  = (*view)(nil)
	_ authority.Outliner             = (*view)(nil)
	_ capability.CommitChecker       = (*view)(nil)
)
