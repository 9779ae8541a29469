package markdown

import (
	"slices"
	"testing"
)

func TestSpansCoverTheFile(t *testing.T) {
	got := Parse([]byte("Intro\n## Agent Todo\n- [ ] Oil\n")).Spans()
	want := []Span{{SpanProse, 0, 6, 1, -1}, {SpanHeading, 6, 20, 2, -1}, {SpanTodo, 20, 30, 3, 0}}
	if !slices.Equal(got, want) {
		t.Errorf("spans %v, want %v", got, want)
	}
}
