package storeops_test

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/loopx-project/loopx-migrate/internal/goal/storeops"
)

func TestSpaceIsShownInDecimalUnits(t *testing.T) {
	space := storeops.DiskSpace{Needed: 5_000_000_000, Free: 80_000}

	assert.Equal(t, "5.0 GB needed, 80 kB free", space.String())
}
