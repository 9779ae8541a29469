package markdown

import (
	"slices"
	"testing"
)

func TestEveryPositionIsTriedNearestFirst(t *testing.T) {
	for start, want := range map[int][]int{1: {1, 2, 3, 4, 5}, 2: {2, 3, 1, 4, 5}, 5: {5, 4, 3, 2, 1}} {
		if got := slices.Collect(positionsAround(start, 5)); !slices.Equal(got, want) {
			t.Errorf("from %d, the order is %v, want %v", start, got, want)
		}
	}
}
