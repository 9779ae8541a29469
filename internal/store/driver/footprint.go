package driver

import (
	"context"
	"time"

	"github.com/loopx-project/loopx-migrate/authority"
)

// FootprintReader is a server that knows its format, the room that the Goal's rows take, and how long a statement
// may run; zero is no limit.
type FootprintReader interface {
	Footprint(context.Context) (format authority.Format, bytes int64, statementTimeout time.Duration, err error)
}
