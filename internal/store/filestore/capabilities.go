package filestore

import (
	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/store/driver"
)

var (
	_ authority.Glancer         = (*Store)(nil)
	_ driver.Peeker             = (*Store)(nil)
	_ driver.UnverifiedReader   = (*Store)(nil)
	_ driver.Salvager           = (*Store)(nil)
	_ driver.ReceiptBatchReader = (*view)(nil)
	_ driver.CommitChecker      = (*view)(nil)
	_ authority.Outliner        = (*view)(nil)
)
