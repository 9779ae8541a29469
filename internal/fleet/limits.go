package fleet

import (
	"fmt"
	"time"
)

// Limits are a plan's settings, which are fixed before the first wave begins.
type Limits struct {
	// Stall is the longest write stall allowed. A move that exceeds it is undone.
	Stall time.Duration `json:"stall_ns"`
	// Soak is how long a moved Goal is watched if its agents do not write to it.
	Soak time.Duration `json:"soak_ns"`
	// From and Until are the minutes of the day, in UTC, between which a Goal may begin to move. If they are
	// equal, it may begin at any time.
	From  int `json:"from_minute"`
	Until int `json:"until_minute"`
	// Second says that somebody other than the plan's author must approve its digest.
	Second bool `json:"second_person"`
	// Stopped declares that every writer of Markdown files is stopped, like --writers-stopped of loopx-migrate. It
	// applies to Goals in Markdown files, and to hosts whose LoopX ignores a freeze.
	Stopped bool `json:"writers_stopped,omitempty"`
	// Handoff is the handoff mode for Goals in Markdown files that have not chosen one.
	Handoff string `json:"handoff_mode,omitempty"`
	// Waves are the wave sizes that an approval covers, such as "1,10,rest"; "" leaves them to whoever starts the plan.
	Waves string `json:"waves,omitempty"`
	// Rehearse has the agents rehearse each migration on copies first.
	Rehearse bool `json:"rehearse,omitempty"`
}

const minutesPerDay = 24 * 60

// Opens returns the time until a Goal may begin to move, or 0 if it may begin now.
func (l Limits) Opens(now time.Time) time.Duration {
	now = now.UTC()
	minute := now.Hour()*60 + now.Minute()
	if l.From == l.Until || (minute-l.From+minutesPerDay)%minutesPerDay < (l.Until-l.From+minutesPerDay)%minutesPerDay {
		return 0
	}
	start := time.Date(now.Year(), now.Month(), now.Day(), 0, l.From, 0, 0, time.UTC)
	if !start.After(now) {
		start = start.Add(minutesPerDay * time.Minute)
	}
	return start.Sub(now)
}

// ParseHours reads "22:00-05:30", in UTC.
func ParseHours(text string) (from, until int, err error) {
	var h1, m1, h2, m2 int
	n, err := fmt.Sscanf(text, "%d:%d-%d:%d", &h1, &m1, &h2, &m2)
	if err != nil || n != 4 || text != fmt.Sprintf("%02d:%02d-%02d:%02d", h1, m1, h2, m2) || h1 > 23 || h2 > 23 || m1 > 59 || m2 > 59 {
		return 0, 0, fmt.Errorf("%q are no hours: write them in UTC, as in 22:00-05:30", text)
	}
	return h1*60 + m1, h2*60 + m2, nil
}

// Hours formats From and Until as ParseHours reads them, or returns "" for the whole day.
func (l Limits) Hours() string {
	if l.From == l.Until {
		return ""
	}
	return fmt.Sprintf("%02d:%02d-%02d:%02d", l.From/60, l.From%60, l.Until/60, l.Until%60)
}
