package main

import (
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/internal/goal/discovery"
	"github.com/loopx-project/loopx-migrate/internal/goal/locate"
)

func TestUnrecordedCopyGoesToNeitherOfTwoGoalsWithItsID(t *testing.T) {
	t.Parallel()
	var namesakes []discovery.Found
	for range 2 {
		root := t.TempDir()
		set := &locate.Set{Choice: locate.Choice{RuntimeRoot: root}, Root: root, IDs: []string{"shop"}}
		namesakes = append(namesakes, discovery.Found{ID: "shop", Set: set})
	}
	copies := []string{filepath.Join(t.TempDir(), "shop.sqlite")}

	require.NotNil(t, findOwnerOfCopies(namesakes[:1], "shop", copies), "the only Goal with that id")
	assert.Nil(t, findOwnerOfCopies(namesakes, "shop", copies))
}
