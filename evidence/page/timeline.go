package page

import (
	"cmp"
	"fmt"
	"html/template"
	"slices"
	"time"
)

// style is the page's own style sheet, which is trusted.
type style = template.CSS

// span is something that took time. Milliseconds count from the beginning of its part.
type span struct {
	Lane        string // the store it belongs to, empty for a migration
	Name, Note  string
	Start, Took int64
	// Frozen is a time in which nobody could write.
	Frozen, Failed bool
}

func (s span) end() int64 { return s.Start + s.Took }

// timeline is a timeline: rows of a table, each with its numbers and a drawing.
type timeline struct {
	Caption string
	Rows    []row
}

// row is a span as it is drawn.
type row struct {
	span
	Began string
	Bar   stripe
	Bands []stripe // when the Goal was frozen meanwhile
}

// stripe is a part of the width of a drawing, in thousandths of it.
type stripe struct{ X, Width string }

// longestIdle is how long nothing may happen before the next step gets a picture of its own: beside a
// pause of days no step could be seen.
const longestIdle = int64(time.Minute / time.Millisecond)

// buildTimelines draws spans. A migration has a clock time for its beginning; a rehearsal has none and counts
// from there.
func buildTimelines(spans []span, began time.Time) []timeline {
	slices.SortStableFunc(spans, func(a, b span) int { return cmp.Compare(a.Start, b.Start) })
	var all []timeline
	for len(spans) > 0 {
		n, end := 1, spans[0].end()
		for n < len(spans) && spans[n].Start <= end+max(longestIdle, end-spans[0].Start) {
			end = max(end, spans[n].end())
			n++
		}
		all = append(all, buildTimeline(spans[:n], end, began))
		spans = spans[n:]
	}
	return all
}

func buildTimeline(spans []span, end int64, began time.Time) timeline {
	start := spans[0].Start
	whole := max(1, end-start)
	at := func(ms int64) time.Time { return began.Add(time.Duration(ms) * time.Millisecond) }
	p := timeline{Caption: fmt.Sprintf("%s in all.", formatMillis(whole))}
	if !began.IsZero() {
		p.Caption = fmt.Sprintf("From %s UTC on, %s in all.", formatTime(at(start)), formatMillis(whole))
	}
	lanes := map[string]int{} // those of one store stay together
	for _, s := range spans {
		if _, known := lanes[s.Lane]; !known {
			lanes[s.Lane] = len(lanes)
		}
	}
	slices.SortStableFunc(spans, func(a, b span) int { return cmp.Compare(lanes[a.Lane], lanes[b.Lane]) })
	for _, s := range spans {
		r := row{span: s, Began: "+" + formatMillis(s.Start), Bar: stripeOf(s, start, whole)}
		if !began.IsZero() {
			r.Began = at(s.Start).UTC().Format("15:04:05")
		}
		for _, other := range spans {
			if other.Frozen && other.Lane == s.Lane && !s.Frozen {
				r.Bands = append(r.Bands, stripeOf(other, start, whole))
			}
		}
		p.Rows = append(p.Rows, r)
	}
	return p
}

func stripeOf(s span, start, whole int64) stripe {
	const narrowest = 4 // thousandths: what took no time is still seen
	width := max(narrowest, float64(s.Took)/float64(whole)*1000)
	return stripe{X: fmt.Sprintf("%.1f", min(float64(s.Start-start)/float64(whole)*1000, 1000-width)), Width: fmt.Sprintf("%.1f", width)}
}
