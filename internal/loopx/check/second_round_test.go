package check

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// round has the member v of two answers, as JSON. A text that begins with "!" is a refusal instead.
type round struct{ want, got string }

func (r round) compare(t *testing.T) Comparison {
	t.Helper()
	decode := func(text string) answer {
		if refusal, isRefusal := strings.CutPrefix(text, "!"); isRefusal {
			return answer{refusal: refusal}
		}
		return mustDecodeAnswer(t, `{"v":`+text+`}`)
	}
	return compareAnswers(Status, BetweenStores, decode(r.want), decode(r.got))
}

func TestSecondRoundRulesOutOnlyTheClock(t *testing.T) {
	for name, test := range map[string]struct {
		first, second round
		remaining     string
		refusal       string
	}{
		"the copies then agree":         {round{"1", "2"}, round{"2", "2"}, "", ""},
		"the value changes on both":     {round{"1", "2"}, round{"3", "4"}, "", ""},
		"another member then differs":   {round{`{"a":1}`, `{"a":2}`}, round{`{"ab":1}`, `{"ab":2}`}, "", ""},
		"both are steady":               {round{"1", "2"}, round{"1", "2"}, "v", ""},
		"the reference is steady":       {round{"1", "2"}, round{"1", "3"}, "v", ""},
		"the arm is steady":             {round{"2", "1"}, round{"3", "1"}, "v", ""},
		"a list, then its item":         {round{"[1]", "[]"}, round{"[1]", "[2]"}, "v", ""},
		"an item, then its list":        {round{"[1]", "[2]"}, round{"[1]", "[]"}, "v[0]", ""},
		"one refusal":                   {round{"1", "!locked"}, round{"1", "1"}, "", ""},
		"two refusals with a time":      {round{"1", "!locked at 1"}, round{"2", "!locked at 2"}, "error", ""},
		"a refusal, then a wrong value": {round{"1", "!locked"}, round{"1", "2"}, "error", ""},
		"a wrong value, then a refusal": {round{"1", "2"}, round{"1", "!locked"}, "v", ""},
		"both refuse with a time":       {round{"!at 1", "!at 2"}, round{"!at 3", "!at 4"}, "", "at 1"},
		"both then refuse alike":        {round{"!at 1", "!at 2"}, round{"!at 3", "!at 3"}, "", "at 3"},
	} {
		t.Run(name, func(t *testing.T) {
			found := test.first.compare(t)
			found.dropClockDifferences(test.second.compare(t))
			assert.Equal(t, test.remaining, differingFields(found), "the wrong differences stand")
			assert.Equal(t, test.refusal, found.Refusal, "the wrong refusal is listed as not checked")
		})
	}
}

func TestControlDoesNotExcuseATextThatIsEmptyInTheSecondRound(t *testing.T) {
	found := round{`"a"`, `"b"`}.compare(t)
	found.dropClockDifferences(round{`"a"`, `""`}.compare(t))
	control := controlAnswer{answer: mustDecodeAnswer(t, `{"v":"c"}`)}
	found.dropPathDependentTexts(Status, mustDecodeAnswer(t, `{"v":"a"}`), control)
	assert.Equal(t, "v", differingFields(found), "the empty text was excused")
}

func TestLongTextsAreShownWhereTheyDiffer(t *testing.T) {
	common := `"` + strings.Repeat("ü", 200)
	found := round{common + ` rye"`, common + ` wheat"`}.compare(t)
	require.Len(t, found.Differences, 1)
	assert.Regexp(t, `^"ü+\.\.\.ü+ rye"$`, found.Differences[0].WantText)
	assert.Regexp(t, `^"ü+\.\.\.ü+ wheat"$`, found.Differences[0].GotText)
}

func TestOnlyExceptionsForTurnsLeaveThemUnchecked(t *testing.T) {
	for _, reason := range []string{exceptHealed, exceptStillRepeated} {
		assert.NotEmpty(t, Comparison{Excepted: []string{exceptClock, reason}}.WhyTurnsWereNotCompared(), reason)
	}
	others := Comparison{Excepted: []string{exceptClock, exceptSummaries, exceptPartialView}}
	assert.Empty(t, others.WhyTurnsWereNotCompared())
}
