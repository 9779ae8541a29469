package page

import (
	"strings"
	"testing"

	"github.com/loopx-project/loopx-migrate/internal/evidence"
)

// A sheet shows its tables and bars, marks the words that it was told to, and asks for nothing.
func TestSheet(t *testing.T) {
	text, err := Sheet{Title: "Qualification of <SQLite>", Badge: "failed", Bad: true, Tones: map[string]string{"failed": "no"},
		Tables: []SheetTable{{Title: "Budgets", Caption: "Each alone.", Head: []string{"budget", "outcome"}, Rows: [][]string{{"commit", "failed"}, {"head", "passed"}}}},
		Bars:   []Bars{{Title: "Length", Latencies: []evidence.Latency{{Arm: "short", Operation: "head", P95Micros: 2000}, {Arm: "long", Operation: "head", P95Micros: 4000}}}},
	}.Render()
	if err != nil {
		t.Fatal(err)
	}
	page := string(text)
	assertContains(t, "sheet", page, `<h1>Qualification of &lt;SQLite&gt;</h1>`, `<span class="badge bad">failed</span>`, `<th scope="row">commit</th><td class="no" data-label="outcome">failed</td>`,
		`<td class="" data-label="outcome">passed</td>`, `<h3>Length</h3>`, "<svg ")
	for _, loads := range []string{"<script", "<link", "<img", "src=", "url(", "https://"} {
		if strings.Contains(page, loads) {
			t.Errorf("the page holds %q", loads)
		}
	}
}
