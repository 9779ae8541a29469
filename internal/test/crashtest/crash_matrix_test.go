//go:build faultinject

package crashtest

import (
	"cmp"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// remains is what a kill leaves: who accepts writes, and what status says.
type remains struct {
	accepts, state, phase string
	untried               bool // not killed at in a short run
}

// matrix is the crash matrix of one command: its durable effects in order, and what
// a kill right before each of them leaves behind. testdata/crash has one for each command.
type matrix struct {
	command string
	all     int // durable effects of a command that is broken at some of them only
	effects []string
	left    []remains
}

// compare fails unless the published matrix of the command is this one; with -update
// it is rewritten.
func (m matrix) compare(t *testing.T) {
	path := filepath.Join("..", "..", "..", "testdata", "crash", m.command+".md")
	if *update && testing.Short() {
		t.Fatal("a short run knows too little to rewrite the crash matrix")
	}
	if *update {
		if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(path, []byte(withTurns(m.text())), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	published, err := os.ReadFile(path)
	whole := withoutTurns(string(published))
	if err != nil || !agrees(whole, m.text()) || withTurns(whole) != string(published) {
		t.Errorf("testdata/crash/%s.md is not what was found (%v); run make golden and read the difference. Found:\n%s", m.command, err, m.text())
	}
}

// agrees compares line by line: of an effect that was not tried, found has the beginning.
func agrees(published, found string) bool {
	want, got := strings.Split(published, "\n"), strings.Split(found, "\n")
	if len(want) != len(got) {
		return false
	}
	for i := range got {
		if began, cut := strings.CutSuffix(got[i], untried); got[i] != want[i] && !(cut && strings.HasPrefix(want[i], began)) {
			return false
		}
	}
	return true
}

const untried = " (not tried)"

func (m matrix) text() string {
	var b strings.Builder
	fmt.Fprintf(&b, "# %s: %d durable effects\n\n", m.command, max(m.all, len(m.effects)))
	if len(m.effects) < m.all {
		fmt.Fprintf(&b, "Broken at the %d that change a store, the selector or the record.\n", len(m.effects))
	}
	b.WriteString("Killed right before effect N, this is who accepts writes and what `status` says.\n\n")
	b.WriteString("| N | effect | accepts writes | status |\n|---|---|---|---|\n")
	for i, effect := range m.effects {
		number, rest, _ := strings.Cut(effect, " ")
		left := m.left[i]
		if left.untried {
			fmt.Fprintf(&b, "| %s | `%s` |%s\n", number, rest, untried)
			continue
		}
		accepts, status := left.accepts, left.state
		if accepts == "" {
			accepts = "nobody"
		}
		if left.phase != "" && left.phase != left.state {
			status += ", phase " + left.phase
		}
		fmt.Fprintf(&b, "| %s | `%s` | %s | %s |\n", number, rest, accepts, status)
	}
	return b.String()
}

// Headings of a page with its short table.
const (
	turnsHead = "## What turns something\n\nWho accepts writes, where a store stands, the selector, what the record says.\n\n"
	allHead   = "## All effects\n\n"
	tableHead = "| N | effect | accepts writes | status |\n|---|---|---|---|\n"
)

// withTurns puts a table of the few effects that turn something before that of all.
func withTurns(page string) string {
	intro, table, _ := strings.Cut(page, tableHead)
	rows := strings.SplitAfter(strings.TrimSuffix(table, "\n"), "\n")
	var turning strings.Builder
	for i, row := range rows {
		_, after, _ := strings.Cut(row, "` |")
		changes := false
		if i+1 < len(rows) {
			_, next, _ := strings.Cut(rows[i+1], "` |")
			changes = strings.TrimSpace(next) != strings.TrimSpace(after)
		}
		if effect := strings.Split(row, "`")[1]; changes || turnsStore(effect) {
			turning.WriteString(strings.TrimSuffix(row, "\n") + "\n")
		}
	}
	short := tableHead + turning.String()
	if turning.Len() == 0 {
		short = "Nothing of that.\n"
	}
	return intro + turnsHead + short + "\n" + allHead + tableHead + table
}

// withoutTurns is the page without that table.
func withoutTurns(page string) string {
	intro, rest, _ := strings.Cut(page, turnsHead)
	_, table, _ := strings.Cut(rest, allHead)
	return intro + table
}

// turnsStore reports whether an effect moves a store, opens or closes it, writes the legacy
// files in place, or changes the selector or the writer fence. What only fills a candidate, or
// writes a file beside its place, does not.
func turnsStore(effect string) bool {
	if kind, ok := strings.CutPrefix(effect, "commit "); ok {
		return kind != "install schema" && kind != "keep outcomes" && !strings.HasPrefix(kind, "candidate ")
	}
	kind, files, _ := strings.Cut(effect, " ")
	if strings.Contains(files, ".lock") || kind != "rename" && kind != "remove" {
		return false
	}
	from, to, _ := strings.Cut(files, " -> ")
	switch live := cmp.Or(to, from); {
	case strings.HasPrefix(live, "authority/provider-"), strings.Contains(live, "/legacy-writer-fence-"):
		return true
	case strings.HasPrefix(live, "project/"), strings.HasPrefix(live, "goals/"):
		return true
	}
	return strings.Contains(filepath.Base(to), "authority-") && !strings.Contains(from, ".tmp-")
}
