package check

import (
	"context"
	"errors"
	"strings"
	"testing"
)

func mustDecodeAnswer(t *testing.T, text string) answer {
	t.Helper()
	a, err := decodeAnswer([]byte(text), strings.Clone)
	if err != nil {
		t.Fatal(err)
	}
	return a
}

func differingFields(c Comparison) string {
	var fields []string
	for _, d := range c.Differences {
		fields = append(fields, d.Field)
	}
	return strings.Join(fields, " ")
}

func TestControlExcusesOnlyATextThatDependsOnThePath(t *testing.T) {
	for name, c := range map[string]struct {
		reader                  Reader
		shape                   string // with ? for the values
		reference, arm, control string
		remaining               string
	}{
		"a text that differs there too":   {Quota, `{"x":{"id":?}}`, `"a"`, `"b"`, `"c"`, ""},
		"a text that is the same there":   {Quota, `{"id":?}`, `"a"`, `"b"`, `"a"`, "id"},
		"its neighbour in a list":         {Quota, `{"ids":?}`, `["a","a"]`, `["b","b"]`, `["c","a"]`, "ids[1]"},
		"an empty text on the arm":        {Quota, `{"id":?}`, `"a"`, `""`, `"c"`, "id"},
		"an empty text on the reference":  {Quota, `{"id":?}`, `""`, `"b"`, `"c"`, "id"},
		"a number":                        {Quota, `{"n":?}`, `1`, `2`, `3`, "n"},
		"a member that the arm lacks":     {Quota, `?`, `{"id":"a"}`, `{}`, `{"id":"c"}`, "id"},
		"a member that the control lacks": {Quota, `?`, `{"id":"a"}`, `{"id":"b"}`, `{}`, "id"},
		"a Todo":                          {TodoList, `{"todos":[{"note":?}]}`, `"a"`, `"b"`, `"c"`, "todos[0].note"},
		"a lease":                         {Leases, `{"lease":{"owner":?}}`, `"a"`, `"b"`, `"c"`, "lease.owner"},
		"a total":                         {Quota, `{"s":{"total_count":?}}`, `"1"`, `"2"`, `"3"`, "s.total_count"},
		"a decision":                      {Quota, `{"decision":?}`, `"run"`, `"skip"`, `"wait"`, "decision"},
	} {
		t.Run(name, func(t *testing.T) {
			with := func(value string) answer { return mustDecodeAnswer(t, strings.Replace(c.shape, "?", value, 1)) }
			found := compareAnswers(c.reader, BetweenStores, with(c.reference), with(c.arm))
			found.dropPathDependentTexts(c.reader, with(c.reference), controlAnswer{answer: with(c.control)})
			if got := differingFields(found); got != c.remaining {
				t.Errorf("differs in %q, want %q", got, c.remaining)
			}
		})
	}
}

func TestDifferenceStandsIfTheControlCannotBeAsked(t *testing.T) {
	diskFull := errors.New("the disk is full")
	duplicate := func(context.Context, int) (Driver, func(), error) { return Driver{}, nil, diskFull }
	reference := mustDecodeAnswer(t, `{"id":"a"}`)
	found := compareAnswers(Quota, BetweenStores, reference, mustDecodeAnswer(t, `{"id":"b"}`))

	controls := askControls(t.Context(), Question{Reader: Quota}, []Pair{{Want: 0, Got: 1}}, []Comparison{found}, duplicate)
	found.dropPathDependentTexts(Quota, reference, controls[0])

	if got := differingFields(found); got != "id" {
		t.Errorf("differs in %q, want id", got)
	}
	if !errors.Is(found.ControlError, diskFull) {
		t.Errorf("the cause is %v, want %v", found.ControlError, diskFull)
	}
}

func TestNoControlIsMadeForEqualAnswersOrARefusal(t *testing.T) {
	duplicate := func(_ context.Context, index int) (Driver, func(), error) {
		t.Errorf("copy %d was duplicated", index)
		return Driver{}, nil, errors.ErrUnsupported
	}
	pairs := []Pair{{Want: 0, Got: 1}, {Want: 2, Got: 3}}
	answers := []answer{{value: "same"}, {value: "same"}, {refusal: "a"}, {refusal: "b"}}
	askControls(t.Context(), Question{Reader: Quota}, pairs, comparePairs(Quota, answers, pairs), duplicate)
}
