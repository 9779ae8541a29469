package storetest

import (
	"context"
	"errors"
	"fmt"
	"testing"

	"github.com/loopx-project/loopx-migrate/authority"
)

// testGlance checks Glance after each commit, on the writing handle and on a second one.
func testGlance(t testing.TB, h Harness) {
	store := openEmpty(t, h)
	m := &model{}
	if g, err := store.(authority.Glancer).Glance(context.Background()); err == nil &&
		g.End != m.currentHead() || err != nil && !errors.Is(err, authority.ErrMissing) {
		t.Fatalf("glance at an empty store: %+v, %v", g, err)
	}
	for i := range 3 {
		m.commit(t, store, sampleRow(fmt.Sprintf("op-%d", i)))
		identity, err := store.Identity(context.Background())
		if err != nil {
			t.Fatal(err)
		}
		want := authority.Glance{Identity: identity, End: m.currentHead(), Open: true}
		for _, handle := range []authority.Store{store, reopen(t, h, store)} {
			before := h.Snapshot(t, store)
			g, err := handle.(authority.Glancer).Glance(context.Background())
			g.Mark = "" // not every store keeps one
			if err != nil || g != want {
				t.Fatalf("glance: %+v, %v, want %+v", g, err, want)
			}
			if changed := before.Diff(h.Snapshot(t, store)); len(changed) != 0 {
				t.Fatalf("the glance changed %v", changed)
			}
		}
	}
}
