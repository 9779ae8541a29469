package pgstore

import (
	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/store/driver"
)

var (
	_ authority.Glancer          = (*Store)(nil)
	_ driver.SchemaChecker       = (*Store)(nil)
	_ driver.HeadVerifier        = (*Store)(nil)
	_ driver.HeadFencer          = (*Store)(nil)
	_ driver.ForeignObjectLister = (*Store)(nil)
	_ driver.RoleLister          = (*Store)(nil)
	_ driver.ClockSkewReader     = (*Store)(nil)
	_ driver.UnverifiedReader    = (*Store)(nil)
	_ driver.Locator             = (*Store)(nil)
	_ driver.RecentCommitLister  = (*Store)(nil)
	_ driver.ViewResumer         = (*Store)(nil)
	_ driver.Salvager            = (*Store)(nil)
	_ driver.LastOperationReader = (*view)(nil)
	_ driver.ReceiptBatchReader  = (*view)(nil)
	_ authority.Outliner         = (*view)(nil)
	_ driver.CommitChecker       = (*view)(nil)
)
