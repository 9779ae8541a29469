package main

import (
	"bytes"
	"context"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/loopx-project/loopx-migrate/internal/store/driver"
	"github.com/loopx-project/loopx-migrate/internal/test/e2e"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
)

// shortJournals are stores of a LoopX that reads no journal longer than limit.
type shortJournals struct {
	driver.Drivers
	limit int64
}

func (s shortJournals) JournalLimit() int64 { return s.limit }

// status warns while there is still a way back to a journal, and says what makes it longer.
func TestStatusWarnsOfAFullJournal(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	dir := fixture.ShortCopy(t, "goal-file-v0")
	g := e2e.GoalFlags(dir, "harbour-crane")
	journals, err := filepath.Glob(filepath.Join(dir, "runtime", "authority", "file-v0", "authority-store-*.json"))
	if err != nil || len(journals) != 1 {
		t.Fatal(journals, err)
	}
	journal, err := os.Stat(journals[0])
	if err != nil {
		t.Fatal(err)
	}
	e2e.PreviewAndExecute(t, 0, e2e.WithArgs(g, "cutover", "--to", "sqlite:")...)
	for full, warns := range map[int64]bool{70: false, 80: true} {
		var out, complaint bytes.Buffer
		e := newEnv("loopx-migrate", &out, &complaint)
		e.stores = shortJournals{e.stores, journal.Size() * 100 / full}
		if exit := e.run(t.Context(), e2e.WithArgs(g, "status", "--details")); exit != 0 {
			t.Fatalf("exit %d: %s", exit, complaint.String())
		}
		if got := strings.Contains(out.String(), "--upgrade-journal"); got != warns || !strings.Contains(out.String(), "more commits") {
			t.Errorf("%d%% full, it warns: %t\n%s", full, got, out.String())
		}
	}
}

func TestStrictStatusToleratesAGivenUpServerUntilItReturns(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	c, dir, g, lose := e2e.MovedBehindProxy(t)
	lose()
	e2e.RunJSON(t, 7, e2e.WithArgs(g, "status", "--strict", "--loopx=none")...)
	e2e.PreviewAndExecute(t, 0, e2e.WithArgs(g, e2e.GiveUp...)...)

	e2e.Run(t, e2e.WithArgs(g, "status", "--strict", "--loopx=none")...).Want(t, 0, "gave up", "The strict check has passed")
	all := e2e.Run(t, append(e2e.OmitFlags(g, "goal-id"), "status", "--all", "--strict", "--loopx=none")...).Want(t, 0, "Notes", "gave up")
	assert.NotContains(t, all.Text, "Needs attention")

	c.ProxyPort = 0
	e2e.Run(t, e2e.WithArgs(c.Flags(dir, "t1"), "status", "--strict", "--loopx=none")...).Want(t, 6, "second copy of the Goal is open")
}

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
	g := e2e.GoalFlags(dir, "harbour-crane")
	for _, c := range []struct {
		exit int
		word string
	}{{0, "LIVE on the journal: "}, {6, "FROZEN since "}} {
		ctx, stop := context.WithCancel(t.Context())
		var complaint strings.Builder
		seen := &until{stop: stop}
		exit := newEnv("loopx-migrate", seen, &complaint).run(ctx, e2e.WithArgs(g, "status", "--watch"))
		if exit != c.exit || !strings.HasPrefix(seen.text.String(), c.word) || complaint.Len() != 0 {
			t.Errorf("exit %d, %q, %q; want %d, %q", exit, seen.text.String(), complaint.String(), c.exit, c.word)
		}
		if exit == 0 {
			e2e.PreviewAndExecute(t, 0, e2e.WithArgs(g, "freeze", "--to", "sqlite:")...)
		}
	}
}
