package hold_test

import (
	"errors"
	"slices"
	"testing"

	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/failure/hold"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// found are holds as a plan has them: two kinds that may be accepted, one of which is final for
// one record, and one that is accepted by its record only.
func found() []hold.Hold {
	return []hold.Hold{
		{Code: "text_over_500", Record: "todo_c", Detail: "too broken to take"},
		{Code: hold.RetiredWritten, Record: "retired/a", Detail: "written", Acceptable: true},
		{Code: "text_over_500", Record: "todo_a", Detail: "501 characters", Acceptable: true},
		{Code: "text_over_500", Record: "todo_b", Detail: "502 characters", Acceptable: true},
		{Code: "lease_expired", Record: "todo_a", Detail: "expired", Acceptable: true},
	}
}

// A kind is expanded to the records that stand in this plan, each with owner and reason. What
// was accepted by its own name keeps its own words, and what is final stands.
func TestAcceptByKind(t *testing.T) {
	holds := found()
	accepted, err := hold.Accept(holds, []manifest.Accepted{
		{Hold: "text_over_500", Record: "todo_b", Owner: "ada", Reason: "seen"}, {Hold: "text_over_500", Owner: "bob", Reason: "all known"}})
	const said = "the text moves whole; LoopX's views cut it at 500 characters"
	want := []manifest.Accepted{{Hold: "text_over_500", Record: "todo_b", Owner: "ada", Reason: "seen", Detail: said},
		{Hold: "text_over_500", Record: "todo_a", Owner: "bob", Reason: "all known", Detail: said}}
	if err != nil || !slices.Equal(accepted, want) {
		t.Errorf("%+v, %v", accepted, err)
	}
	var left []string
	for _, h := range hold.Blocking(holds) {
		left = append(left, h.Code+":"+h.Record)
	}
	if !slices.Equal(left, []string{"text_over_500:todo_c", "retired_store_written:retired/a", "lease_expired:todo_a"}) {
		t.Errorf("still stand %v", left)
	}
	// A record that came later was not accepted with its kind.
	later := append(holds, hold.Hold{Code: "text_over_500", Record: "todo_new", Acceptable: true})
	if came := hold.Unaccepted(later[4:], accepted, false); len(came) != 2 || came[1].Record != "todo_new" {
		t.Errorf("behind the fence stand %+v", came)
	}
}

func TestAcceptRefuses(t *testing.T) {
	for text, reason := range map[string]string{
		"": "flag_value", ":todo_a": "flag_value", "text_over_500:": "flag_value",
		hold.RetiredWritten: "hold_accepted_by_record", hold.NotLed: "hold_accepted_by_record", "commits_lost": "hold_accepted_by_record",
	} {
		if _, err := hold.ParseAccepted(text); reasonOf(err) != reason {
			t.Errorf("%q: %v", text, err)
		}
	}
	for asked, reason := range map[manifest.Accepted]string{
		{Hold: "all"}:                               "acceptance_without_hold",
		{Hold: "lease_expired", Record: "*"}:        "acceptance_without_hold",
		{Hold: "text_over_500", Record: "todo_c"}:   "hold_not_acceptable",
		{Hold: hold.RetiredWritten}:                 "hold_accepted_by_record",
		{Hold: hold.RetiredWritten, Record: "else"}: "acceptance_without_hold",
	} {
		if accepted, err := hold.Accept(found(), []manifest.Accepted{asked}); reasonOf(err) != reason || accepted != nil {
			t.Errorf("%+v: %v, %v", asked, accepted, err)
		}
	}
}

func reasonOf(err error) string {
	var refusal *failure.Refusal
	if !errors.As(err, &refusal) {
		return ""
	}
	return refusal.Reason
}

// The fewest acceptances take everything that may be accepted, and nothing else.
func TestAcceptances(t *testing.T) {
	fewest := hold.Acceptances(found())
	want := []manifest.Accepted{{Hold: hold.RetiredWritten, Record: "retired/a"}, {Hold: "text_over_500"}, {Hold: "lease_expired", Record: "todo_a"}}
	if !slices.Equal(fewest, want) {
		t.Errorf("%+v", fewest)
	}
	holds := found()
	if _, err := hold.Accept(holds, fewest); err != nil {
		t.Error(err)
	}
	if left := hold.Blocking(holds); len(left) != 1 || left[0].Record != "todo_c" {
		t.Errorf("%+v still stand", left)
	}
}

func TestGroupsForPeople(t *testing.T) {
	groups := hold.ByKind(found())
	if len(groups) != 4 || groups[2].Examples() != "todo_a, todo_b" {
		t.Fatalf("%+v", groups)
	}
	if means := groups[2].Means(); means == groups[2].Holds[0].Detail {
		t.Errorf("what is true of one Todo is said of all: %s", means)
	}
	many := hold.Group{Code: "x", Holds: []hold.Hold{{Record: "a"}, {Record: "b"}, {Record: "c"}}}
	if got := many.Examples(); got != "3: a, b, …" {
		t.Error(got)
	}
}
