package render_test

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/loopx-project/loopx-migrate/internal/cli/render"
	"github.com/loopx-project/loopx-migrate/internal/store/progress"
)

// The steps of a cutover follow from what a run of one tells, and from its selector.
func TestProgressOfACutover(t *testing.T) {
	frozen, selects := false, "file"
	p := render.Progress{Command: "cutover", Rows: 1000, Look: func() (bool, string) { return frozen, selects }}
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
		if got := said(&p, progress.Report{Act: c.act, Arm: c.arm, Done: c.done, Beside: c.done == 0 && !c.frozen}); got != c.want {
			t.Errorf("%q, want %q", got, c.want)
		}
	}
}

// Nobody knows how many rows the first store has; every other one has as many.
func TestProgressLearnsHowMuchThereIs(t *testing.T) {
	var p render.Progress
	for _, c := range []struct {
		act  string
		done uint64
		want string
	}{{"verify", 512, " reading 512/0 "}, {"verify", 1024, " reading 1024/0 "}, {"copy", 10, " copying 10/1024 to SQLite "}, {"copy", 1025, " copying 1025/0 to SQLite "}} {
		if got := said(&p, progress.Report{Act: c.act, Arm: "sqlite", Done: c.done}); got != c.want {
			t.Errorf("%q, want %q", got, c.want)
		}
	}
}

// A preview of a comparison compares, too.
func TestProgressOfAPreview(t *testing.T) {
	p := render.Progress{Rows: 900}
	for _, c := range []struct {
		signal progress.Report
		want   string
	}{
		{progress.Report{Act: "verify", Arm: "file", Done: 256}, " reading 256/900 "},
		{progress.Report{Act: "verify", Arm: "file", Beside: true}, " comparing 0/900 "},
		{progress.Report{Act: "verify", Arm: "file", Done: 256}, " comparing 256/900 "},
	} {
		if got := said(&p, c.signal); got != c.want {
			t.Errorf("%q, want %q", got, c.want)
		}
	}
}

func TestProgressOfARehearsalNamesTheArmsAsTheFlagDoes(t *testing.T) {
	var p render.Progress

	assert.Equal(t, "markdown, journal, sqlite", p.Sign(progress.Report{Act: "copy_arms", Arm: "legacy, file, sqlite"}).Onto)
	assert.Equal(t, "on journal", p.Sign(progress.Report{Act: "work", Arm: "file", Done: 1, Total: 24}).Onto)
}

func said(p *render.Progress, signal progress.Report) string {
	s := p.Sign(signal)
	text := fmt.Sprintf("%s %s %d/%d ", s.Step, s.Act, s.Done, s.Total)
	if s.Onto != "" {
		text += s.Onto + " "
	}
	return text + s.State
}
