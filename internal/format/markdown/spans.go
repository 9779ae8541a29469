package markdown

// SpanKind says what a span of a state file is.
type SpanKind string

// The kinds of spans.
const (
	SpanFrontMatter  SpanKind = "front_matter"
	SpanHeading      SpanKind = "heading" // a line that begins with "## "
	SpanProse        SpanKind = "prose"
	SpanFence        SpanKind = "fence"
	SpanComment      SpanKind = "comment" // a multi-line comment
	SpanTodo         SpanKind = "todo"    // the line with the check box
	SpanContinuation SpanKind = "continuation"
	SpanMetadata     SpanKind = "metadata"
	SpanRegion       SpanKind = "region_marker" // begin or end
	SpanWatermark    SpanKind = "watermark"     // the revision and digest of a displayed section
)

// Span is a run of whole lines of one kind. Offsets are bytes of the file.
type Span struct {
	Kind       SpanKind
	Start, End int
	Line       int // the first line, counted from 1 as Python counts them
	Row        int // index into Listing.Rows under Later, -1 for none
}

// Spans splits the file into contiguous spans that cover all of it.
//
// Deprecated: Use Read, whose rows have their lines.
func (d *Document) Spans() []Span {
	kinds, rows := d.spanKinds()
	var spans []Span
	for i, l := range d.lines {
		last := len(spans) - 1
		if last >= 0 && spans[last].Kind == kinds[i] && spans[last].Row == rows[i] && isMultiLineKind(kinds[i]) {
			spans[last].End = l.next
			continue
		}
		spans = append(spans, Span{Kind: kinds[i], Start: l.start, End: l.next, Line: i + 1, Row: rows[i]})
	}
	return spans
}

// isMultiLineKind reports whether adjacent lines of this kind form one span.
func isMultiLineKind(kind SpanKind) bool {
	switch kind {
	case SpanFrontMatter, SpanProse, SpanFence, SpanComment, SpanContinuation:
		return true
	}
	return false
}

// spanKinds returns each line's kind, and the index of the Todo that it belongs to. If the Todos cannot
// be parsed, no line belongs to one.
func (d *Document) spanKinds() ([]SpanKind, []int) {
	kinds, rows := make([]SpanKind, len(d.lines)), make([]int, len(d.lines))
	for i := range d.lines {
		kinds[i], rows[i] = SpanKind(d.kinds[i]), -1
		if kinds[i] != SpanProse {
			continue
		}
		switch text := d.lineText(i); {
		case hasPrefix(text, "## "):
			kinds[i] = SpanHeading
		case hasPrefix(text, regionPrefix):
			kinds[i] = SpanRegion
		case hasPrefix(text, watermarkPrefix):
			kinds[i] = SpanWatermark
		}
	}
	listing, err := d.Read(Later)
	if err != nil {
		return kinds, rows
	}
	for r, row := range listing.Rows {
		for _, p := range row.parts {
			kinds[p.line], rows[p.line] = SpanKind(p.kind), r
		}
	}
	return kinds, rows
}
