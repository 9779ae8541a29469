package decisions

import (
	"testing"

	"github.com/stretchr/testify/assert"
)

// The endings are those of Python's str.splitlines. An editor counts only CR and LF.
func TestEveryLineEndingEndsALine(t *testing.T) {
	digest := func(text string) string { return textDigest([]piece{{text: text}}, ownersText) }
	for ending, next := range map[string]int{
		"\n": 2, "\r\n": 2, "\r": 2,
		"\v": 1, "\f": 1, "\x1c": 1, "\x1d": 1, "\x1e": 1, "\u0085": 1, "\u2028": 1, "\u2029": 1,
	} {
		assert.Equal(t, []proseLine{{1, "a\n"}, {next, "b\n"}}, numberLines("a"+ending+"b"+ending), "%q", ending)
		assert.Equal(t, digestOf("a\nb"), digest("a"+ending+"b"), "%q", ending)
	}
	for _, similar := range []string{"\t", "\x1f", "\x85", "\u00a0", "\u2027", "\u0145", "\xc2", "\xe2\x80"} {
		assert.Equal(t, []proseLine{{1, "a" + similar}}, numberLines("a"+similar), "%q", similar)
	}
}
