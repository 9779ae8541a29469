package rehearsal

import (
	"context"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/coordination"
	"github.com/loopx-project/loopx-migrate/fence"
)

// Deprecated: Use coordination.Verb.
//
//go:fix inline
type Verb = coordination.Verb

// Deprecated: Write out the function type.
type Locate = func(ctx context.Context, server string) (DatabaseIdentity, error)

// Deprecated: Use the names on the right.
//
//go:fix inline
type (
	Standing    = WitnessArm
	Testimony   = WitnessReport
	Whereabouts = DatabaseIdentity
)

// Deprecated: Use [CheckResultPath].
//
//go:fix inline
func Vacant(out string) error { return CheckResultPath(out) }

// Deprecated: Use [DigestFiles].
//
//go:fix inline
func Tree(place authority.Place, registration fence.Registration) (authority.Digest, int64, error) {
	return DigestFiles(place, registration)
}
