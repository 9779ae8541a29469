package pgstore

import (
	"testing"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/test/pgtest"
)

func TestRotationWhoseAnswerIsLost(t *testing.T) {
	b := newTestDB(t)
	p := pgtest.NewProxy(t, b.Cluster, func(int) pgtest.Fate { return pgtest.LoseAnswer })
	err := RotateIdentity(t.Context(), Server{DSN: b.URL(pgtest.Admin, p.Port())}, testIdentity, NewIdentity())
	requireReason(t, "rotation", err, authority.ClassAmbiguous, ReasonRotationUnknown)
}
