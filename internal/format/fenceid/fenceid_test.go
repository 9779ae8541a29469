package fenceid_test

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/loopx-project/loopx-migrate/internal/format/fenceid"
)

func TestIDsKeepTheFormThatReleasesStored(t *testing.T) {
	assert.Equal(t, "loopx-migrate:mig-1", fenceid.Of("mig-1"))
	assert.Equal(t, "loopx-migrate:mig-1:rollback", fenceid.OfRollback("mig-1"))
	assert.Equal(t, "loopx-migrate:lease-epochs:", fenceid.LeaseEpochsPrefix)
}

func TestStoredIDsNameTheirOwner(t *testing.T) {
	for id, want := range map[string]struct {
		kind       string
		isRollback bool
		isOfMig1   bool
	}{
		"loopx-migrate:mig-1":          {kind: fenceid.Migration, isOfMig1: true},
		"loopx-migrate:mig-1:rollback": {kind: fenceid.Migration, isOfMig1: true, isRollback: true},
		"loopx-migrate:mig-12":         {kind: fenceid.Migration},
		"loopx-migrate:adopt-1":        {kind: fenceid.Adoption},
		"loopx-migrate:handover-1":     {kind: fenceid.HandOver},
		"cold-import:mig-1":            {},
		"":                             {},
	} {
		t.Run(id, func(t *testing.T) {
			assert.Equal(t, want.kind != "", fenceid.IsOurs(id), "IsOurs")
			assert.Equal(t, want.isRollback, fenceid.IsRollback(id), "IsRollback")
			assert.Equal(t, want.isOfMig1, fenceid.BelongsTo(id, "mig-1"), "BelongsTo")
			for _, kind := range []string{fenceid.Migration, fenceid.Adoption, fenceid.HandOver} {
				assert.Equal(t, want.kind == kind, fenceid.IsOfKind(id, kind), "IsOfKind %s", kind)
			}
		})
	}
}
