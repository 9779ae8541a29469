package main

import (
	"encoding/json"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/loopx-project/loopx-migrate/evidence"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
)

// A bundle says what a look at the Goal shows, too: the record does not know of a write on a retired store.
func TestReportLooksAtTheRetiredStore_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	dir := fixture.ShortCopy(t, "goal-file-v1")
	g := []string{"--runtime-root=" + filepath.Join(dir, "runtime"), "--goal-id=" + fixture.HistoryGoal}
	previewAndExecute(t, 0, withArgs(g, "cutover", "--to", "sqlite:")...)
	for _, want := range []string{"", "no longer verifies"} { // in this order
		if want != "" {
			retired, err := filepath.Glob(filepath.Join(dir, "runtime", "authority-transition", "loopx-migrate", "*", "retired", "*", "*.json"))
			if err != nil || len(retired) != 1 {
				t.Fatalf("%v, %q", err, retired)
			}
			writeFile(t, retired[0], []byte("{}"))
		}
		bundle := filepath.Join(t.TempDir(), "bundle")
		runJSON(t, 0, withArgs(g, "report", "--to", bundle)...)
		runJSON(t, 0, "evidence", "verify", bundle)
		text, err := os.ReadFile(filepath.Join(bundle, "observed.json"))
		if err != nil {
			t.Fatal(err)
		}
		var seen evidence.Observed
		if err := json.Unmarshal(text, &seen); err != nil || seen.Authority != "sqlite" || len(seen.Trips) != min(1, len(want)) {
			t.Fatalf("want %q: %v, %s", want, err, text)
		}
		page, err := os.ReadFile(filepath.Join(bundle, evidence.FilePage))
		if err != nil {
			t.Fatal(err)
		}
		if quiet := strings.Contains(string(page), "Nobody had written to the retired store"); quiet != (want == "") || !strings.Contains(string(page), want) {
			t.Errorf("want %q: the page says that nobody wrote: %v", want, quiet)
		}
	}
}
