package rehearsal

import (
	"context"

	"github.com/loopx-project/loopx-migrate/coordination"
)

// Deprecated: Use coordination.Verb.
type Verb = coordination.Verb

// Deprecated: Write out the function type.
type Locate = func(ctx context.Context, server string) (Whereabouts, error)
