package screen

import (
	"bytes"
	"io"
	"strings"
	"testing"
	"time"

	"github.com/loopx-project/loopx-migrate/internal/text/human"
)

// clocked is a meter whose clock the test moves. No ticker runs.
func clocked(out io.Writer, mode string) (*Meter, *time.Time) {
	now := time.Date(2026, 9, 1, 12, 0, 0, 0, time.UTC)
	m := NewMeter(out, func() time.Time { return now })
	m.Mode(mode)
	m.began, m.lastShown = now, now
	return m, &now
}

// In a pipe there is a line every few seconds, silence while work is short, and no rate or time left before
// they mean something.
func TestMeterInAPipe(t *testing.T) {
	var out bytes.Buffer
	m, now := clocked(&out, ShowPlain)
	sign := Sign{Step: "[3/5]", Act: "comparing", Rows: "rows", Total: 24000, State: "Goal is LIVE"}
	for _, done := range []uint64{0, 256, 1000, 4000, 14640, 24000} {
		sign.Done = done
		m.Watch(sign)
		*now = now.Add(2500 * time.Millisecond)
	}
	want := []string{
		"[3/5] comparing 24,000 rows  4 %  about 2 min left  Goal is LIVE", // 1000 in 5 s, 23,000 left
		"[3/5] comparing 24,000 rows  61 %  about 6 s left  Goal is LIVE",
	}
	if got := strings.Split(strings.TrimSpace(out.String()), "\n"); strings.Join(got, "\n") != strings.Join(want, "\n") {
		t.Errorf("%s", out.String())
	}
}

// Nothing that is not known is made up.
func TestMeterSaysWhatItKnows(t *testing.T) {
	for want, c := range map[string]struct {
		sign Sign
		took time.Duration
	}{
		"reading":                                     {Sign{Act: "reading", Rows: "rows"}, time.Second},
		"reading, 12,345 rows so far  for 7 s":        {Sign{Act: "reading", Rows: "rows", Done: 12345}, 7 * time.Second},
		"reading, 1 row so far":                       {Sign{Act: "reading", Rows: "rows", Done: 1}, time.Second},
		"copying 1 row":                               {Sign{Act: "copying", Rows: "rows", Total: 1}, time.Second},
		"0 behind":                                    {Sign{Act: "0 behind", Lasts: true}, 7 * time.Second},
		"copying 900 rows to SQLite  1 %":             {Sign{Act: "copying", Onto: "to SQLite", Rows: "rows", Done: 10, Total: 900}, 9 * time.Second},
		"copying 900 rows to SQLite  50 %":            {Sign{Act: "copying", Onto: "to SQLite", Rows: "rows", Done: 450, Total: 900}, time.Second},
		"comparing 900 rows  for 1 min  Goal is LIVE": {Sign{Act: "comparing", Rows: "rows", Done: 900, Total: 900, State: "Goal is LIVE"}, 65 * time.Second},
	} {
		m, now := clocked(io.Discard, ShowPlain)
		m.sign, m.activityBegan = c.sign, *now
		if got := m.formatProgress(now.Add(c.took)); got != want {
			t.Errorf("%q, want %q", got, want)
		}
	}
}

// A line that is drawn again takes the place of the one before, and of a screen that was wrapped.
func TestRedraw(t *testing.T) {
	var out bytes.Buffer
	r := NewRedraw(&out)
	r.size = func() (int, int) { return 10, 4 }
	for _, step := range []struct {
		draw func() error
		want string
	}{
		{func() error { return r.Draw([]string{"one", "0123456789ab"}) }, "\rone\x1b[K\r\n0123456789ab\x1b[K\x1b[J"},
		{func() error { return r.Draw([]string{"0123456789", "b", "c", "d", "e"}) }, "\r\x1b[2A0123456789\r\nb\x1b[K\r\nc\x1b[K\x1b[J"},
		{r.Leave, "\r\x1b[2A0123456789\r\nb\x1b[K\r\nc\x1b[K\x1b[J\r\n"},
		{r.Clear, ""},
	} {
		out.Reset()
		if err := step.draw(); err != nil || out.String() != step.want {
			t.Errorf("%q, %v, want %q", out.String(), err, step.want)
		}
	}
}

func TestFlag(t *testing.T) {
	for want, d := range map[string]time.Duration{"5m": 5 * time.Minute, "2h": 2 * time.Hour, "1h30m": 90 * time.Minute, "10s": 10 * time.Second,
		"1m10s": 70 * time.Second, "1ns": 1, "20m": 20 * time.Minute} {
		if got := human.FlagDuration(d); got != want {
			t.Errorf("%s is %q, want %q", d, got, want)
		}
	}
}

func TestSpan(t *testing.T) {
	for want, d := range map[string]time.Duration{"0 s": -time.Second, "40 s": 40 * time.Second, "47 min": 47*time.Minute + 59*time.Second,
		"3 h 12 min": 192 * time.Minute, "2 days": 50 * time.Hour} {
		if got := human.Span(d); got != want {
			t.Errorf("%s is %q, want %q", d, got, want)
		}
	}
}

// A log gets a line once, until it is another one.
func TestFollowInAPipe(t *testing.T) {
	var out bytes.Buffer
	f := Follow(&out)
	for _, lines := range [][]string{{"LIVE", "back"}, {"LIVE", "back"}, {"FROZEN", "back"}, {"FROZEN"}, {"LIVE", "back"}} {
		if err := f.Show(lines); err != nil {
			t.Fatal(err)
		}
	}
	if err := f.End(); err != nil || f.Clock() || out.String() != "LIVE\nback\nFROZEN\nLIVE\nback\n" {
		t.Errorf("%q, %v", out.String(), err)
	}
}

// What a command waits for is named by data, like the owner of a lease.
func TestSayObeysNothing(t *testing.T) {
	var out strings.Builder
	m := NewMeter(&out, time.Now)
	m.Mode(ShowPlain)
	m.Say("waiting:\n  owner \x1b[2J")
	if want := "waiting:\n  owner \\x1b[2J\n"; out.String() != want {
		t.Errorf("%q, want %q", out.String(), want)
	}
}
