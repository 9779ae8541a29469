package board

import (
	_ "embed"
	"fmt"
	"html/template"
	"maps"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"

	"github.com/riverqueue/river/rivertype"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/cli/screen"
	"github.com/loopx-project/loopx-migrate/internal/fleet"
	"github.com/loopx-project/loopx-migrate/internal/fleet/ledger"
	"github.com/loopx-project/loopx-migrate/internal/text/cmdline"
	"github.com/loopx-project/loopx-migrate/internal/text/human"
	"github.com/loopx-project/loopx-migrate/internal/text/reason"
)

var (
	//go:embed page.html.tmpl
	pageText string
	//go:embed page.css
	pageStyle []byte
	//go:embed page.js
	pageScript []byte
)

// templates holds all pages. A template dereferences a pointer argument if the function takes a value.
var templates = template.Must(template.New("page").Funcs(template.FuncMap{
	"ago": formatAge, "clock": formatTime, "day": formatDate, "ms": formatMillis, "bytes": Size, "count": formatCount, "word": fleet.Word[fleet.State], "sentence": asSentence,
	"terms":   Terms,
	"store":   nameStore,
	"explain": explainCode,
	"listOf":  listURL,
	"file":    fleet.EvidenceFile,
	"line":    func(words []string) string { return cmdline.Shell(append([]string{"loopx-fleet"}, words...)) },
	"overdue": func(at, then time.Time) bool { return since(at, then) >= frozenAlarmAfter },
	"short":   func(seal string) string { return seal[:min(len(seal), 16)] },
}).Parse(pageText))

func nameStore(kind string) string { return strings.TrimPrefix(authority.Kind(kind).Called(), "the ") }

// explainCode returns a reason code alone if it is unknown, as that of a later agent can be.
func explainCode(code string) string {
	if entry, isKnown := reason.Lookup(code); isKnown {
		return screen.Coded(entry.Meaning, code)
	}
	return code
}

// basePage is the data that every page has.
type basePage struct {
	Title  string
	Person *ledger.Person // nil if nobody is signed in
}

// fleetPage is the page of the whole fleet.
type fleetPage struct {
	basePage
	fleet.Snapshot
	Notices     []Notice
	FrozenGoals int
	Plan        string // if set, only this plan is shown
	Plans       []planView
	StallRows   []stallRow
	Hosts       []hostView
	Filter      fleet.Filter
	Choices     []filterField
	listView
}

type planView struct {
	fleet.PlanState
	tally
	Waves  []waveView
	Held   bool
	Folded bool // shown collapsed, because it is finished and needs no attention
}

type waveView struct {
	Name, Gate string
	Number     int
	Reversible bool // it has Goals that can be rolled back
	tally
}

// tally summarizes requests by state, for a progress bar.
type tally struct {
	Goals, Done int
	Bar         []segment
	Summary     string
}

// segment is a part of a progress bar that is 1000 units wide.
type segment struct {
	State    fleet.State
	X, Width int
}

// displayOrder lists the states in the order in which they are shown, finished ones first.
var displayOrder = []fleet.State{fleet.Settled, fleet.Moved, fleet.Running, fleet.Later, fleet.Held, fleet.Returned, fleet.Differs, fleet.Incident, fleet.Unhealthy, fleet.Ready, fleet.Waiting, fleet.TakenBack, fleet.Skipped}

func newStateTally(states map[fleet.State]int) tally {
	t := tally{Goals: fleet.Wave{States: states}.Goals(), Done: states[fleet.Settled] + states[fleet.Moved], Summary: Summary(states)}
	const width = 1000
	before := 0
	for _, s := range displayOrder {
		n := states[s]
		if n == 0 {
			continue
		}
		x := before * width / t.Goals
		before += n
		if s != fleet.Ready && s != fleet.Waiting { // requests that have not begun are the empty rest of the bar
			t.Bar = append(t.Bar, segment{s, x, max(before*width/t.Goals-x, width/200)}) // a minimum width keeps one Goal in 10,000 visible
		}
	}
	return t
}

// Summary lists the number of requests in each state, finished ones first.
func Summary(states map[fleet.State]int) string {
	var parts []string
	for _, s := range displayOrder {
		if n := states[s]; n > 0 {
			parts = append(parts, formatCount(n)+" "+fleet.Word(s))
		}
	}
	return strings.Join(parts, ", ")
}

// WaveName returns the display name of a wave.
func WaveName(w fleet.Wave) string {
	switch {
	case w.Number == 0 && w.States[fleet.Skipped] > 0 && w.States[fleet.Skipped] == w.Goals():
		return "left out"
	case w.Number == 0:
		return "no wave yet"
	case w.Verb == fleet.Rollback:
		return "rollback " + strconv.Itoa(w.Number)
	}
	return "wave " + strconv.Itoa(w.Number)
}

func planViews(plans []fleet.PlanState, now time.Time) []planView {
	views := make([]planView, len(plans))
	for i, p := range plans {
		views[i].PlanState, views[i].Folded = p, p.Phase == fleet.Done
		for _, w := range p.Waves {
			views[i].Held = views[i].Held || w.States[fleet.Held] > 0
			t := newStateTally(w.States)
			views[i].Waves = append(views[i].Waves, waveView{WaveName(w), Gate(p, w, now), w.Number, w.Verb == fleet.Cutover && t.Done+w.States[fleet.Unhealthy] > 0, t})
			if t.Done+w.States[fleet.TakenBack]+w.States[fleet.Skipped] < t.Goals {
				views[i].Folded = false
			}
		}
		views[i].tally = newStateTally(p.States())
	}
	return views
}

type stallRow struct {
	Name         string
	Goals, Width int
	Long         bool // longer than a second, the default stall limit
}

func stallRows(s fleet.Stalls) []stallRow {
	most := slices.Max(append([]int{1}, s.Counts...))
	rows := make([]stallRow, len(s.Counts))
	last := 0
	for i, n := range s.Counts {
		rows[i] = stallRow{Goals: n, Width: n * 1000 / most}
		if i < len(fleet.StallBounds) {
			rows[i].Name, rows[i].Long = "to "+formatMillis(fleet.StallBounds[i]), fleet.StallBounds[i] > 1000
		} else {
			rows[i].Name, rows[i].Long = "longer", true
		}
		if n > 0 {
			last = i
		}
	}
	return rows[:max(last+1, min(5, len(rows)))]
}

type hostView struct {
	fleet.HostState
	Goals, Waiting int
	Problem        string
}

func hostViews(s fleet.Snapshot) []hostView {
	views := make([]hostView, len(s.Hosts))
	for i, h := range s.Hosts {
		views[i] = hostView{HostState: h, Problem: HostProblem(h, s.At), Goals: s.Count(func(c fleet.GoalCount) bool { return c.Host == h.Host })}
		for state, n := range h.Jobs {
			if state != string(rivertype.JobStateRunning) {
				views[i].Waiting += n
			}
		}
	}
	return views
}

// filterField is one drop-down list of the filter form.
type filterField struct {
	Name, Label string
	Options     []option
}

type option struct {
	Value, Text string
	Chosen      bool
}

func filterFields(s fleet.Snapshot, f fleet.Filter, order string) []filterField {
	hosts, authorities, states := []string{}, map[string]bool{}, []string{}
	for _, h := range s.Hosts {
		hosts = append(hosts, h.Host)
	}
	for _, c := range s.Goals {
		authorities[c.Authority] = true
	}
	for _, standing := range fleet.Standings {
		states = append(states, string(standing))
	}
	for _, state := range fleet.States {
		states = append(states, string(state))
	}
	return []filterField{
		newFilterField("host", "any host", hosts, f.Host), newFilterField("authority", "any store", slices.Sorted(maps.Keys(authorities)), f.Authority),
		newFilterField("state", "any state", states, f.State), newFilterField("hold", "any hold", slices.Sorted(maps.Keys(s.Holds)), f.Hold),
		newFilterField("sort", "by name", fleet.Orders[1:], order),
	}
}

func newFilterField(name, label string, values []string, value string) filterField {
	c := filterField{Name: name, Label: label}
	for _, v := range values {
		text := fleet.Word(v)
		if name == "sort" {
			text = "by " + v
		} else if name == "authority" {
			text = nameStore(v)
		}
		c.Options = append(c.Options, option{v, text, v == value})
	}
	return c
}

// goalsPerPage is the number of Goals on one page of the list.
const goalsPerPage = 50

// listView is one page of the list.
type listView struct {
	List                []fleet.Entry
	From, To, Total     int
	Previous, Following string
}

func newListView(list []fleet.Entry, total, offset int, query url.Values) listView {
	v := listView{List: list, From: offset + 1, To: offset + len(list), Total: total}
	at := func(offset int) string {
		query = maps.Clone(query)
		query.Set("from", strconv.Itoa(offset+1))
		return "/?" + query.Encode() + "#goals"
	}
	if offset > 0 {
		v.Previous = at(max(offset-goalsPerPage, 0))
	}
	if v.To < total {
		v.Following = at(v.To)
	}
	return v
}

// historyPage is the page of one Goal.
type historyPage struct {
	basePage
	At       time.Time
	Goal     fleet.Entry
	Requests []requestView
}

type requestView struct {
	fleet.Item
	Outcome string
	Next    [][]string
}

func formatAge(at, then time.Time) string { return human.Span(since(at, then)) }

// formatDate formats a time in UTC with its full date, for reports that are kept for years.
func formatDate(then time.Time) string { return then.UTC().Format("2 Jan 2006 15:04:05") }

// formatTime formats then in UTC, with its date unless that is the same as at's.
func formatTime(at, then time.Time) string {
	at, then = at.UTC(), then.UTC()
	if then.Format(time.DateOnly) == at.Format(time.DateOnly) {
		return then.Format(time.TimeOnly)
	}
	return then.Format("2 Jan 15:04")
}

func formatMillis(ms int64) string {
	if ms < 1000 {
		return fmt.Sprintf("%d ms", ms)
	}
	return strings.TrimSuffix(strconv.FormatFloat(float64(ms)/1000, 'f', 1, 64), ".0") + " s"
}

// Size formats a number of bytes in decimal units.
func Size(n int64) string { return human.Size(n) }

func formatCount(n any) string {
	switch n := n.(type) {
	case int:
		return human.Thousands(uint64(max(n, 0))) // #nosec G115 -- a count
	case int64:
		return human.Thousands(uint64(max(n, 0))) // #nosec G115 -- a count
	}
	return ""
}

// asSentence adds the capital letter and the full stop that the text of a refusal lacks.
func asSentence(text string) string {
	first, size := utf8.DecodeRuneInString(text)
	return string(unicode.ToUpper(first)) + strings.TrimSuffix(text[size:], ".") + "."
}

// listURL returns the URL of the list of Goals with a filter.
func listURL(f *fleet.Filter) string {
	values := url.Values{}
	for name, value := range map[string]string{"host": f.Host, "registry": f.Registry, "authority": f.Authority, "hold": f.Hold, "plan": f.Plan, "state": f.State, "text": f.Text} {
		if value != "" {
			values.Set(name, value)
		}
	}
	return "/?" + values.Encode() + "#goals"
}
