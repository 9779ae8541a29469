package stores_test

import (
	"context"
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/goal/stores"
	"github.com/loopx-project/loopx-migrate/internal/store/driver"
)

// recordingStores records the marked cursor of each query.
type recordingStores struct {
	driver.Drivers
	marks []authority.Cursor
	err   error
}

func (s *recordingStores) Glance(_ context.Context, ref driver.Ref) (authority.Glance, error) {
	s.marks = append(s.marks, ref.Marked)
	return authority.Glance{}, s.err
}

func TestMarkedQueryAnswersOnlyTheUnmarkedOneToo(t *testing.T) {
	for _, test := range []struct{ asked, sent []authority.Cursor }{
		{asked: []authority.Cursor{5, 0, 5}, sent: []authority.Cursor{5}},
		{asked: []authority.Cursor{0, 5, 6, 0}, sent: []authority.Cursor{0, 5, 6}},
	} {
		for _, outcome := range []error{nil, authority.ErrUnavailable} {
			server := &recordingStores{err: outcome}
			memoized := stores.Memoized(server)
			for _, mark := range test.asked {
				_, err := memoized.Glance(t.Context(), driver.Ref{Kind: authority.KindPostgreSQL, Marked: mark})
				assert.Equal(t, outcome, err)
			}
			assert.Equal(t, test.sent, server.marks)
		}
	}
}
