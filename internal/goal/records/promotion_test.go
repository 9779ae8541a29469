package records_test

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/loopx-project/loopx-migrate/internal/goal/records"
	"github.com/loopx-project/loopx-migrate/manifest"
)

func TestPromotionIsFinishedOnlyAfterItsVerification(t *testing.T) {
	unpublished := &manifest.Manifest{}
	assert.False(t, records.PromotionAwaitsVerification(unpublished))
	assert.False(t, manifest.IsPromotionFinished(unpublished))

	published := &manifest.Manifest{Promotion: &manifest.Promotion{}}
	assert.True(t, records.PromotionAwaitsVerification(published))
	assert.False(t, manifest.IsPromotionFinished(published))

	verified := &manifest.Manifest{Promotion: &manifest.Promotion{FullReread: true}}
	assert.False(t, records.PromotionAwaitsVerification(verified))
	assert.True(t, manifest.IsPromotionFinished(verified))
}
