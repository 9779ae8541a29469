package nokvstore

import (
	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/store/driver"
)

var (
	_ authority.Glancer    = (*Store)(nil)
	_ driver.CommitChecker = (*view)(nil)
)
