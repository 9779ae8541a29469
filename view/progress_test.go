package view_test

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/loopx-project/loopx-migrate/side"
	"github.com/loopx-project/loopx-migrate/view"
)

// The steps of a cutover follow from what a run of one tells, and from its selector.
func TestProgressOfACutover(t *testing.T) {
	frozen, selects := false, "file"
	p := view.Progress{Command: "cutover", Rows: 1000, Look: func() (bool, string) { return frozen, selects }}
	for _, c := range []struct {
		act, arm string
		done     uint64
		frozen   bool
		selects  string
		want     string
	}{
		{"verify", "file", 256, false, "file", "[1/5] reading 256/1000 Goal is LIVE"},
		{"copy", "sqlite", 1, false, "file", "[2/5] copying 1/1000 to SQLite Goal is LIVE"},
		{"verify", "file", 0, false, "file", "[3/5] comparing 0/1000 Goal is LIVE"},
		{"verify", "sqlite", 512, false, "file", "[3/5] comparing 0/1000 Goal is LIVE"},
		{"verify", "file", 768, false, "file", "[3/5] comparing 512/1000 Goal is LIVE"},
		{"copy", "sqlite", 1000, false, "file", "[3/5] copying 1000/1000 to SQLite Goal is LIVE"},
		{"verify", "sqlite", 0, true, "", "[4/5] reading 0/1000 Goal is FROZEN"},
		{"verify", "sqlite", 256, false, "sqlite", "[5/5] reading 256/1000 Goal is LIVE"},
	} {
		frozen, selects = c.frozen, c.selects
		if got := said(&p, side.Progress{Act: c.act, Arm: c.arm, Done: c.done, Beside: c.done == 0 && !c.frozen}); got != c.want {
			t.Errorf("%q, want %q", got, c.want)
		}
	}
}

// Nobody knows how many rows the first store has; every other one has as many.
func TestProgressLearnsHowMuchThereIs(t *testing.T) {
	var p view.Progress
	for _, c := range []struct {
		act  string
		done uint64
		want string
	}{{"verify", 512, " reading 512/0 "}, {"verify", 1024, " reading 1024/0 "}, {"copy", 10, " copying 10/1024 to SQLite "}, {"copy", 1025, " copying 1025/0 to SQLite "}} {
		if got := said(&p, side.Progress{Act: c.act, Arm: "sqlite", Done: c.done}); got != c.want {
			t.Errorf("%q, want %q", got, c.want)
		}
	}
}

// A preview of a comparison compares, too.
func TestProgressOfAPreview(t *testing.T) {
	p := view.Progress{Rows: 900}
	for _, c := range []struct {
		signal side.Progress
		want   string
	}{
		{side.Progress{Act: "verify", Arm: "file", Done: 256}, " reading 256/900 "},
		{side.Progress{Act: "verify", Arm: "file", Beside: true}, " comparing 0/900 "},
		{side.Progress{Act: "verify", Arm: "file", Done: 256}, " comparing 256/900 "},
	} {
		if got := said(&p, c.signal); got != c.want {
			t.Errorf("%q, want %q", got, c.want)
		}
	}
}

func TestProgressOfARehearsalNamesTheArmsAsTheFlagDoes(t *testing.T) {
	var p view.Progress

	assert.Equal(t, "markdown, journal, sqlite", p.Sign(side.Progress{Act: "copy_arms", Arm: "legacy, file, sqlite"}).Onto)
	assert.Equal(t, "on journal", p.Sign(side.Progress{Act: "work", Arm: "file", Done: 1, Total: 24}).Onto)
}

func said(p *view.Progress, signal side.Progress) string {
	s := p.Sign(signal)
	text := fmt.Sprintf("%s %s %d/%d ", s.Step, s.Act, s.Done, s.Total)
	if s.Onto != "" {
		text += s.Onto + " "
	}
	return text + s.State
}
