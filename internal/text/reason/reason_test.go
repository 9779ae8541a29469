package reason

import (
	"flag"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
)

var update = flag.Bool("update", false, "rewrite docs/errors.md")

var topics = []string{"Usage", "Finding the Goal", "LoopX releases", "Migration", "Recovery", "Legacy files",
	"Stores", "PostgreSQL", "Gateway", "Shared Goals", "System", "Rehearsal and evidence", "Fleet"}

func TestEachCodeHasOneCompleteEntry(t *testing.T) {
	seen := map[string]bool{}
	for _, entry := range registered {
		if entry.Meaning == "" || entry.Remedy == "" || !slices.Contains(topics, entry.Topic) {
			t.Errorf("incomplete entry, or unknown topic: %+v", entry)
		}
		if distinct := slices.Compact(slices.Sorted(slices.Values(entry.Exits))); len(distinct) != len(entry.Exits) {
			t.Errorf("%s lists an exit status twice: %v", entry.Code, entry.Exits)
		}
		for code := range strings.FieldsSeq(entry.Code) {
			if seen[code] {
				t.Errorf("%s has two entries", code)
			}
			seen[code] = true
			if found, _ := Lookup(code); found.Code != code {
				t.Errorf("Lookup(%q) returns %q", code, found.Code)
			}
		}
	}
}

const preamble = "# Errors and holds\n\n<!-- Generated from internal/text/reason by make golden. -->\n\n" +
	"`loopx-migrate explain CODE` prints an entry of this page. Codes are stable; messages may change.\n\n" +
	"The second column gives the [exit statuses](command-line.md#exit-statuses). A *hold* blocks a command before any\n" +
	"change, until its cause is removed. An *acceptable* hold can also be accepted with `--accept`. A *note* is part of a\n" +
	"report and does not end a command by itself.\n"

func TestReferencePage(t *testing.T) {
	var page strings.Builder
	page.WriteString(preamble)
	cell := strings.NewReplacer("|", `\|`).Replace
	for _, topic := range topics {
		fmt.Fprintf(&page, "\n## %s\n\n|Code|Exit|Meaning|Remedy|\n|---|---|---|---|\n", topic)
		for _, e := range registered {
			if e.Topic != topic {
				continue
			}
			exits := strings.ReplaceAll(strings.Trim(fmt.Sprint(e.Exits), "[]"), " ", ", ")
			exits = map[Class]string{Error: exits, Hold: exits + " (hold)", Acceptable: exits + " (acceptable)", Note: "note"}[e.Class]
			fmt.Fprintf(&page, "|`%s`|%s|%s|%s|\n", strings.ReplaceAll(e.Code, " ", "`, `"), exits, cell(e.Meaning), cell(e.Remedy))
		}
	}
	const path = "../../../docs/errors.md"
	if *update {
		if err := os.WriteFile(path, []byte(page.String()), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	if published, err := os.ReadFile(path); err != nil || string(published) != page.String() {
		t.Errorf("docs/errors.md differs from the catalogue (%v); run go test ./internal/text/reason -update", err)
	}
}
