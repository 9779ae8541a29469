package nokvstore

import (
	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/stores/capability"
)

var (
	_ authority.Glancer        = (*Store)(nil)
	_ capability.CommitChecker = (*view)(nil)
)
