package page

import (
	"bytes"
	"encoding/xml"
	"flag"
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"testing"
	"time"
	"unicode"

	"github.com/loopx-project/loopx-migrate/internal/evidence"
)

var (
	keep     = flag.String("keep", "", "a folder for the pages that the tests make")
	pictured = flag.String("page", "", "a page to take pictures of, instead of one of made-up numbers")
)

func mustRender(t *testing.T, name string, c evidence.Contents) string {
	t.Helper()
	text, err := Render(c)
	if err != nil {
		t.Fatal(err)
	}
	if *keep != "" {
		if err := os.WriteFile(filepath.Join(*keep, name+".html"), text, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	return string(text)
}

// assertContains fails unless a page holds every text, with its markup.
func assertContains(t *testing.T, name, page string, texts ...string) {
	t.Helper()
	for _, want := range texts {
		if !strings.Contains(page, want) {
			t.Errorf("%s: the page does not say %q", name, want)
		}
	}
}

// Everything that is wrong stands before everything that is not.
func TestProblemsComeFirst(t *testing.T) {
	page := mustRender(t, "failed", failedSample())
	checks := strings.Index(page, `id="checks"`)
	for _, wrong := range []string{"arm postgresql failed check receipts", "receipt differs", "commit: 2917, operation op-2917", "receipts[0].targets",
		"check lineage, run with loopx-migrate", "planted repeated operation id was not found", "Failed: rollback of arm", "A write went through while the Goal was frozen",
		"the real Goal changed", "7.1 s instead of 5 s", "the rollback was not verified"} {
		if at := strings.Index(page, wrong); at < 0 || at > checks {
			t.Errorf("%q stands at %d, the checks at %d", wrong, at, checks)
		}
	}
	first := strings.Index(page[checks:], `<th scope="row">`)
	if row := page[checks+first:]; !strings.HasPrefix(row, `<th scope="row">lineage`) {
		t.Errorf("the first check is %.60s", row)
	}
	assertContains(t, "failed", page, `<span class="badge bad">failed</span>`, ">failed</span>", "NOT verified", "too long", ">MISSED<", "NOT refused")
	if strings.Contains(page, "was not touched") {
		t.Error("the page says that a source which changed was not touched")
	}
}

func TestPassedPageSaysSo(t *testing.T) {
	page := mustRender(t, "passed", sample())
	assertContains(t, "passed", page, `<span class="badge good">passed</span>`, "from the JSON journal to SQLite and PostgreSQL was tried on copies", "The real Goal was not touched",
		`<dt>Problems</dt><dd class="value">none</dd>`,
		`<dd class="value">4.3 s</dd><dd class="note">PostgreSQL, cutover</dd>`,
		"3\u202f420 of 3\u202f420", "1 (1 accepted)", "maria", "not planted", "They stay with their own ledgers")
	if strings.Contains(page, `class="no"`) {
		t.Error("something is marked as wrong")
	}
}

// A rehearsal that did not come to its end says what is missing.
func TestIncompleteRehearsal(t *testing.T) {
	c := sample()
	c.Rehearsal.WayBack, c.Rehearsal.Stalls = nil, nil
	assertContains(t, "incomplete", mustRender(t, "incomplete", c), `<span class="badge open">incomplete</span>`, "<strong>the rollback was not rehearsed</strong>", "no copy got that far")
}

// A phase that failed is among the problems, with the reason on record, and not among what was not checked.
func TestAFailedPhaseSaysWhy(t *testing.T) {
	r := &evidence.Rehearsal{Phases: []evidence.Phase{{Arm: "sqlite", Name: "cutover", Failed: true}},
		NotChecked: []evidence.NotChecked{{What: "arm file from cutover on", Why: "another"}, {What: "arm sqlite from cutover on", Why: "lease_active: a hold stands"}}}
	p, err := buildRehearsalSection(r)
	if err != nil || len(p.Problems) == 0 || p.Problems[0] != (problem{"Failed: cutover of arm sqlite", "", "lease_active: a hold stands", bad}) {
		t.Errorf("%v %+v", err, p.Problems)
	}
	if len(p.Unchecked) != 1 || p.Unchecked[0].Why != "Another." {
		t.Errorf("not checked: %+v", p.Unchecked)
	}
}

// The page asks for nothing: no script, no address, no file; and it is the same each time.
func TestPageIsSelfContained(t *testing.T) {
	page := mustRender(t, "moved", moved())
	for _, loads := range []string{"<script", "<link", "<img", "<iframe", "src=", "@import", "http://", "https://", "url(", "xlink"} {
		text := strings.ReplaceAll(page, `xmlns="http://www.w3.org/2000/svg"`, "")
		if strings.Contains(text, loads) {
			t.Errorf("the page holds %q", loads)
		}
	}
	if err := (evidence.Private{}).Scan(evidence.FilePage, []byte(page)); err != nil {
		t.Error(err)
	}
	if again := mustRender(t, "moved", moved()); again != page {
		t.Error("two pages of the same contents differ")
	}
	if len(page) > 200_000 {
		t.Errorf("the page has %d bytes", len(page))
	}
}

// hostile replaces every text of a bundle that no program minted.
func hostile(text string) evidence.Contents {
	c := moved()
	spoil(reflect.ValueOf(&c).Elem(), text)
	return c
}

func spoil(v reflect.Value, text string) {
	switch v.Kind() {
	case reflect.String:
		if v.Type() == reflect.TypeFor[string]() {
			v.SetString(text + v.String()) // those that were different stay so
		}
	case reflect.Pointer:
		if !v.IsNil() {
			spoil(v.Elem(), text)
		}
	case reflect.Struct:
		for i := range v.NumField() {
			if v.Field(i).CanSet() {
				spoil(v.Field(i), text)
			}
		}
	case reflect.Slice:
		for i := range v.Len() {
			spoil(v.Index(i), text)
		}
	}
}

// What comes from a Goal can neither become markup nor turn or hide what stands beside it, and no name is
// so long that the rest cannot be found.
func TestHostileTexts(t *testing.T) {
	const markup = `</td><b onload="x">&amp;<script>`
	page := mustRender(t, "markup", hostile(markup))
	if strings.Contains(page, "<b onload") || strings.Contains(page, "<script") || !strings.Contains(page, "&lt;b onload=") {
		t.Error("a text became markup, or is not shown")
	}
	page = mustRender(t, "invisible", hostile("a\x00\x1b[31m\x7f\u0085\u200b\u202e\u2066\u2028\ufeff\U000e0041\xffb\n\tc"))
	for _, r := range page {
		if r != '\n' && r != '\u202f' && r != '\u00a0' && !unicode.IsPrint(r) {
			t.Fatalf("the page holds %U", r)
		}
	}
	assertContains(t, "invisible", page, `a\x00\x1b[31m\x7f \u200b\u202e`)
	long := mustRender(t, "long", hostile(strings.Repeat("n", 10_000)))
	assertContains(t, "long", long, "n… (10\u202f013 characters)") // with harbour-crane
	if len(long) > 500_000 {
		t.Errorf("the page has %d bytes", len(long))
	}
}

func TestLegible(t *testing.T) {
	for text, want := range map[string]string{
		"harbour-crane":                    "harbour-crane",
		"Krän 港 🚢":                         "Krän 港 🚢",
		"two\nlines":                       "two lines",
		"e" + strings.Repeat("\u0301", 50): "e\u0301\u0301\u0301",
		"a\u202eb":                         `a\u202eb`,
		"'":                                "'",
	} {
		if got := sanitizeText(text); got != want {
			t.Errorf("%q is shown as %q, want %q", text, got, want)
		}
	}
}

// Every drawing is well-formed XML, has a text alternative and a table of its numbers.
func TestPlots(t *testing.T) {
	p, err := buildRehearsalSection(sample().Rehearsal)
	if err != nil {
		t.Fatal(err)
	}
	if len(p.Rehearsal.Plots) != 3 {
		t.Fatalf("%d plots", len(p.Rehearsal.Plots))
	}
	for _, p := range p.Rehearsal.Plots {
		var svg struct {
			Paths []struct{} `xml:"path"`
			Texts []string   `xml:"text"`
		}
		if err := xml.NewDecoder(bytes.NewReader([]byte(p.Drawing))).Decode(&svg); err != nil || len(svg.Paths) < 5 || len(svg.Texts) < 6 {
			t.Errorf("%s: %v, %d paths, %q", p.Title, err, len(svg.Paths), svg.Texts)
		}
		if len(p.Description) < 40 || len(p.Rows) < 3 || len(p.Legend) < 2 {
			t.Errorf("%s: described as %q, %d rows, %d in the legend", p.Title, p.Description, len(p.Rows), len(p.Legend))
		}
	}
	points := [][2]float64{{0, 10}, {10, 20}, {10, 30}}
	for x, want := range map[float64]float64{0: 10, 5: 15, 10: 20} {
		if got := interpolate(points, x); got != want {
			t.Errorf("at %v: %v, want %v", x, got, want)
		}
	}
	if interpolate(points, 11) != interpolate(points, -1) || interpolate(points, 11) < 1e300 {
		t.Error("a curve goes on outside of its points")
	}
}

// A pause of hours gets no room: what comes after it has a picture of its own.
func TestTimeline(t *testing.T) {
	hour := time.Hour.Milliseconds()
	all := buildTimelines([]span{{Name: "rollback", Start: 5 * hour, Took: 4000}, {Name: "cutover", Took: 2000}, {Name: "downtime", Start: 500, Took: 1000, Frozen: true}}, began)
	if len(all) != 2 || len(all[0].Rows) != 2 || len(all[1].Rows) != 1 {
		t.Fatalf("%+v", all)
	}
	if all[0].Caption != "From 2026-11-03 09:30:00 UTC on, 2 s in all." || all[1].Caption != "From 2026-11-03 14:30:00 UTC on, 4 s in all." {
		t.Errorf("%q, %q", all[0].Caption, all[1].Caption)
	}
	cutover, frozen := all[0].Rows[0], all[0].Rows[1]
	quarter := stripe{"250.0", "500.0"} // half a second of two, for one second
	if cutover.Bar != (stripe{"0.0", "1000.0"}) || frozen.Bar != quarter || len(cutover.Bands) != 1 || cutover.Bands[0] != quarter || len(frozen.Bands) != 0 {
		t.Errorf("%+v\n%+v", cutover, frozen)
	}
}

func TestMillis(t *testing.T) {
	for ms, want := range map[int64]string{0: "0 ms", 999: "999 ms", 1500: "1.5 s", 59_960: "1 min", 60_000: "1 min", 61_000: "1 min 1 s", 3_600_000: "1 h", 7_260_000: "2 h 1 min",
		49 * 3_600_000: "2 days 1 h"} {
		if got := formatMillis(ms); got != want {
			t.Errorf("%d: %q, want %q", ms, got, want)
		}
	}
}

func TestNobodyAcceptsAHoldOnACopy(t *testing.T) {
	c := sample()
	c.Rehearsal.Accepted = nil
	c.Rehearsal.NotChecked = []evidence.NotChecked{{What: "hold lease_expired:todo_1", Why: "it was ignored on the copies"}}
	page := mustRender(t, "hold", c)
	assertContains(t, "hold", page, "hold lease_expired:todo_1", "It was ignored on the copies.",
		`Holds of move and rollback</a></dt><dd class="value">1</dd>`)
	if strings.Contains(page, "person accepted") {
		t.Error("the page says that a person accepted the hold")
	}
}

func TestTimelineMarksTheStepThatFoundADifference(t *testing.T) {
	r := &evidence.Rehearsal{Phases: []evidence.Phase{{Arm: "file", Name: "loopx_store"}, {Arm: "sqlite", Name: "work"}, {Arm: "sqlite", Name: "loopx_store"}},
		Verdicts: []evidence.CheckVerdict{{By: "loopx", Check: "loopx_store_reads", Arms: []string{"sqlite"}, Outcome: "differs"}}}
	var marked []string
	for _, row := range rehearsalTimelines(r)[0].Rows {
		if row.Failed {
			marked = append(marked, row.Lane+" "+row.Name)
		}
	}
	if len(marked) != 1 || marked[0] != "sqlite LoopX's store code" {
		t.Errorf("marked as failed: %q", marked)
	}
}

func TestPageNamesTheFileThatChanged(t *testing.T) {
	for badge, differs := range map[string]bool{`<span class="badge bad">failed`: true, `<span class="badge open">incomplete`: false} {
		c := sample()
		c.Rehearsal.Source.TreeAfter[0]++
		c.Rehearsal.Phases = append(c.Rehearsal.Phases, evidence.Phase{Arm: "source", Name: "recheck", Failed: true, Differs: differs})
		c.Rehearsal.NotChecked = []evidence.NotChecked{{What: "arm source from recheck on", Why: "STATE.md changed"}}
		assertContains(t, "changed", mustRender(t, "changed", c), badge, "the real Goal changed while it was rehearsed</strong><br>STATE.md changed")
	}
}

func TestRehearsalPageOpensWithParity(t *testing.T) {
	c := sample()
	c.Checklist = &evidence.Checklist{Items: []evidence.ChecklistItem{
		{Evidence: "rehearsal", State: "passed", Unused: "no promotion has used it"},
		{Evidence: "comparison", State: "missing", Detail: "none is on record"},
		{Evidence: "soak", State: "failed", Unused: "no promotion uses a soak"},
	}}
	r := c.Rehearsal
	r.Verdicts = append(r.Verdicts, evidence.CheckVerdict{By: "loopx", Check: "loopx_works", Arms: []string{"sqlite"},
		Outcome: "equal", Compared: 9, Notes: []string{"ran loopx todo supersede"}})
	r.NotChecked = append(r.NotChecked, evidence.NotChecked{What: "LoopX's other commands that commit", Why: "handoff"})

	page := mustRender(t, "parity", c)

	if first := page[strings.Index(page, "<h2"):]; !strings.HasPrefix(first, `<h2 id="parity">`) {
		t.Errorf("the first section is %.40s", first)
	}
	assertContains(t, "parity", page, "3\u202f420 lookups", "1 accepted difference", "soak (attached)",
		`<td data-label="SQLite"><span class="yes">checked</span>`)
	if strings.Contains(page, "What the promotion had") || strings.Contains(page, "none is on record") {
		t.Error("the page has the table of a promotion")
	}
}

func TestBadgeSaysThatARehearsalRanWithoutLoopX(t *testing.T) {
	c := sample()
	c.Rehearsal.Environment.LoopX = ""
	assertContains(t, "alone", mustRender(t, "alone", c), `<span class="badge open">passed without LoopX</span>`)
}
