package parity

import (
	"slices"
	"testing"

	"github.com/loopx-project/loopx-migrate/authority"
)

// Whoever waits is told now and then how far the rows were compared.
func TestToldHowFar(t *testing.T) {
	var told []authority.Cursor
	waits := &armState{Arm: Arm{Watch: func(at authority.Cursor) { told = append(told, at) }}}
	for cursor := range authority.Cursor(600) {
		rowSet{cursor: cursor + 1, sides: []*armState{waits, {}}}.reportProgress()
	}
	if !slices.Equal(told, []authority.Cursor{256, 512}) {
		t.Errorf("%v", told)
	}
}
