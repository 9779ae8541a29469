package promotion_test

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/loopx-project/loopx-migrate/internal/promotion"
	"github.com/loopx-project/loopx-migrate/manifest"
)

func TestPromotionIsFinishedOnlyAfterItsVerification(t *testing.T) {
	unpublished := &manifest.Manifest{}
	assert.False(t, promotion.AwaitsVerification(unpublished))
	assert.False(t, promotion.IsFinished(unpublished))

	published := &manifest.Manifest{Promotion: &manifest.Promotion{}}
	assert.True(t, promotion.AwaitsVerification(published))
	assert.False(t, promotion.IsFinished(published))

	verified := &manifest.Manifest{Promotion: &manifest.Promotion{FullReread: true}}
	assert.False(t, promotion.AwaitsVerification(verified))
	assert.True(t, promotion.IsFinished(verified))
}
