package main

import (
	"bytes"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
	"github.com/loopx-project/loopx-migrate/side"
)

// shortJournals are stores of a LoopX that reads no journal longer than limit.
type shortJournals struct {
	side.Stores
	limit int64
}

func (s shortJournals) JournalLimit() int64 { return s.limit }

// status warns while there is still a way back to a journal, and says what makes it longer.
func TestStatusWarnsOfAFullJournal(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	dir := fixture.ShortCopy(t, "goal-file-v0")
	g := goalFlags(dir, "harbour-crane")
	journals, err := filepath.Glob(filepath.Join(dir, "runtime", "authority", "file-v0", "authority-store-*.json"))
	if err != nil || len(journals) != 1 {
		t.Fatal(journals, err)
	}
	journal, err := os.Stat(journals[0])
	if err != nil {
		t.Fatal(err)
	}
	previewAndExecute(t, 0, withArgs(g, "cutover", "--to", "sqlite:")...)
	for full, warns := range map[int64]bool{70: false, 80: true} {
		var out, complaint bytes.Buffer
		e := newEnv("loopx-migrate", &out, &complaint)
		e.stores = shortJournals{e.stores, journal.Size() * 100 / full}
		if exit := e.run(t.Context(), withArgs(g, "status", "--details")); exit != 0 {
			t.Fatalf("exit %d: %s", exit, complaint.String())
		}
		if got := strings.Contains(out.String(), "--upgrade-journal"); got != warns || !strings.Contains(out.String(), "more commits") {
			t.Errorf("%d%% full, it warns: %t\n%s", full, got, out.String())
		}
	}
}
