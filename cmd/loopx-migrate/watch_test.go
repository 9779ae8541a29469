package main

import (
	"context"
	"strings"
	"testing"

	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
)

// until is a reader of a screen who presses Ctrl-C once he has seen it.
type until struct {
	text strings.Builder
	stop func()
}

func (u *until) Write(text []byte) (int, error) {
	defer u.stop()
	return u.text.Write(text)
}

// Ctrl-C is how a watch ends: with the exit status of what was seen last, and without another word.
func TestWatchEndsAsItsLastLook(t *testing.T) {
	t.Parallel()
	dir := fixture.ShortCopy(t, "goal-file-v1")
	g := goalFlags(dir, "harbour-crane")
	for _, c := range []struct {
		exit int
		word string
	}{{0, "LIVE on the journal: "}, {6, "FROZEN since "}} {
		ctx, stop := context.WithCancel(t.Context())
		var complaint strings.Builder
		seen := &until{stop: stop}
		exit := newEnv("loopx-migrate", seen, &complaint).run(ctx, withArgs(g, "status", "--watch"))
		if exit != c.exit || !strings.HasPrefix(seen.text.String(), c.word) || complaint.Len() != 0 {
			t.Errorf("exit %d, %q, %q; want %d, %q", exit, seen.text.String(), complaint.String(), c.exit, c.word)
		}
		if exit == 0 {
			previewAndExecute(t, 0, withArgs(g, "freeze", "--to", "sqlite:")...)
		}
	}
}
