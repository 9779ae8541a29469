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

// span is an interval on a timeline, in milliseconds from the beginning of its part.
type span struct {
	Lane        string // the store it belongs to, empty for a migration
	Name, Note  string
	Start, Took int64
	// Frozen marks a period in which nobody could write.
	Frozen, Failed bool
}

func (s span) end() int64 { return s.Start + s.Took }

// timeline is a table of spans, each row with its numbers and a bar.
type timeline struct {
	Caption string
	Rows    []row
}

// row is a span as it is drawn.
type row struct {
	span
	Began string
	Bar   stripe
	Bands []stripe // the periods in which the Goal was frozen
}

// stripe is a horizontal range of a drawing, in thousandths of its width.
type stripe struct{ X, Width string }

// longestIdle is the pause after which the next step may start a new timeline. On a scale that included a pause of
// days, no step would be visible.
const longestIdle = int64(time.Minute / time.Millisecond)

// buildTimelines splits spans into timelines at long pauses. Rows show clock times counted from began, or offsets
// if began is zero.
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
	lanes := map[string]int{} // keeps the spans of one store together
	for _, s := range spans {
		if _, known := lanes[s.Lane]; !known {
			lanes[s.Lane] = len(lanes)
		}
	}
	slices.SortStableFunc(spans, func(a, b span) int { return cmp.Compare(lanes[a.Lane], lanes[b.Lane]) })
	for _, s := range spans {
		r := row{span: s, Began: "+" + formatMillis(s.Start), Bar: timelineBarOf(s, start, whole)}
		if !began.IsZero() {
			r.Began = at(s.Start).UTC().Format("15:04:05")
		}
		for _, other := range spans {
			if other.Frozen && other.Lane == s.Lane && !s.Frozen {
				r.Bands = append(r.Bands, timelineBarOf(other, start, whole))
			}
		}
		p.Rows = append(p.Rows, r)
	}
	return p
}

func timelineBarOf(s span, start, whole int64) stripe {
	const narrowest = 4 // in thousandths, so that an instantaneous step is still visible
	width := max(narrowest, float64(s.Took)/float64(whole)*1000)
	return stripe{X: fmt.Sprintf("%.1f", min(float64(s.Start-start)/float64(whole)*1000, 1000-width)), Width: fmt.Sprintf("%.1f", width)}
}
