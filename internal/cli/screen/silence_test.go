package screen

import (
	"io"
	"strings"
	"testing"
	"time"
)

// silentCommand is a watched command with a clock and ticks that the test supplies. It also serves as its terminal.
type silentCommand struct {
	strings.Builder
	meter  *Meter
	now    time.Time
	shared io.Writer
	stop   func()
}

func (*silentCommand) Fd() uintptr { return ^uintptr(0) }

func startSilentCommand(t *testing.T, mode string) *silentCommand {
	c := &silentCommand{now: time.Date(2026, 9, 1, 12, 0, 0, 0, time.UTC)}
	c.meter = NewMeter(c, func() time.Time { return c.now })
	c.meter.ticker, c.meter.stop = time.NewTicker(time.Hour), make(chan struct{})
	c.shared = sharedTerminal{c, c.meter}
	c.stop = c.meter.BreakSilence("status")
	c.meter.Mode(mode)
	t.Cleanup(c.stop)
	return c
}

// wait returns what is displayed in the next seconds.
func (c *silentCommand) wait(seconds int) string {
	c.Reset()
	for range seconds {
		c.now = c.now.Add(time.Second)
		c.meter.tick()
	}
	return c.String()
}

func TestSilentCommandIsShownAsRunning(t *testing.T) {
	for mode, want := range map[string]string{
		ShowPlain:   "running status  for 3 s\nrunning status  for 8 s\n",
		ShowAuto:    "", // in a pipe, where cron would mail it
		ShowNothing: "",
	} {
		if got := startSilentCommand(t, mode).wait(9); got != want {
			t.Errorf("mode %s shows %q, want %q", mode, got, want)
		}
	}
}

func TestShortSubcommandsDoNotEndASilence(t *testing.T) {
	c := startSilentCommand(t, ShowLine)
	c.wait(2)
	c.meter.Mute() // as each one does with JSON output
	c.meter.Mode(ShowLine)
	c.meter.Watch(Sign{Act: "reading"})
	c.meter.Done()
	c.wait(1)
	c.meter.Done()
	if got, want := c.String(), "\rrunning status  for 3 s\x1b[K\x1b[J"; got != want {
		t.Errorf("the screen has %q, want %q", got, want)
	}
}

func TestProgressIsNoSilence(t *testing.T) {
	for _, mode := range []string{ShowLine, ShowPlain} {
		c := startSilentCommand(t, mode)
		c.meter.Watch(Sign{Act: "reading"})
		if got := c.wait(12); strings.Contains(got, "running") || !strings.Contains(got, "reading") {
			t.Errorf("mode %s shows %q, want only the progress", mode, got)
		}
	}
}

func TestQuestionStaysUntilItsReply(t *testing.T) {
	c := startSilentCommand(t, ShowLine)
	c.wait(3)
	if _, err := io.WriteString(c.shared, "Migrate? "); err != nil {
		t.Fatal(err)
	}
	if !strings.HasSuffix(c.String(), "\r\x1b[JMigrate? ") {
		t.Errorf("the line was not erased before the question: %q", c.String())
	}
	if got := c.wait(60); got != "" {
		t.Errorf("%q overwrites the question", got)
	}
	NoteReply(c.shared)
	if got := c.wait(3); !strings.Contains(got, "running status  for 3 s") {
		t.Errorf("the work after the reply shows %q", got)
	}
}

func TestNoLineAboutASilenceOutlastsItsCommand(t *testing.T) {
	c := startSilentCommand(t, ShowLine)
	c.wait(3)
	c.stop()
	if !strings.HasSuffix(c.String(), "\r\x1b[J") {
		t.Errorf("the line was not erased: %q", c.String())
	}
	if got := c.wait(9); got != "" {
		t.Errorf("%q is shown afterwards", got)
	}
}
