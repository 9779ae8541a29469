package storeops

import (
	"context"
	"slices"
	"testing"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/store/driver"
)

// growing is a store that agents have continued to cursor 100. It notes the last row that was read.
type growing struct {
	authority.History
	read authority.Cursor
}

func (s *growing) Audit(_ context.Context, _ *authority.Bookmark, visit func(authority.Row) error) (_ authority.Lineage, err error) {
	for err == nil && s.read < 100 {
		s.read++
		err = visit(authority.Row{Transaction: authority.Transaction{Cursor: s.read}})
	}
	return authority.Lineage{}, err
}

func (s *growing) Close() error { return nil }

// oneStore opens the same store for every reference.
type oneStore struct {
	driver.Drivers
	store authority.History
}

func (s oneStore) Open(context.Context, driver.Ref) (authority.History, error) { return s.store, nil }

func TestRowsEndAtTheBoundCursorOrWhereTheReaderStops(t *testing.T) {
	for stopAt, want := range map[authority.Cursor][]authority.Cursor{0: {3, 4, 5}, 4: {3, 4}} {
		store := &growing{}
		g := &Goal{Stores: oneStore{store: store}}
		var got []authority.Cursor
		g.readVerifiedCommits(t.Context(), CopyRequest{Through: 5}, 2)(func(row authority.Transaction, err error) bool {
			got = append(got, row.Cursor)
			return err == nil && row.Cursor != stopAt
		})
		if !slices.Equal(got, want) || store.read > 6 {
			t.Errorf("got the rows %v after reading through %s, want %v", got, store.read, want)
		}
	}
}
