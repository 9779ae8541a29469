package fleet

import (
	"fmt"
	"time"
)

// Limits are on record before the first wave begins.
type Limits struct {
	// Stall is the longest write stall. A move that takes longer undoes itself.
	Stall time.Duration `json:"stall_ns"`
	// Soak is how long a moved Goal is watched where its agents do not write again.
	Soak time.Duration `json:"soak_ns"`
	// From and Until are the minutes of the day, in UTC, between which a Goal may begin to move. Equal
	// ones mean the whole day.
	From  int `json:"from_minute"`
	Until int `json:"until_minute"`
	// Second says that another person than the plan's author has to approve its digest.
	Second bool `json:"second_person"`
	// Stopped is the author's word that every writer of legacy files is stopped, as --writers-stopped of
	// loopx-migrate. It counts for Goals in such files, and where the installed LoopX ignores a freeze.
	Stopped bool `json:"writers_stopped,omitempty"`
	// Handoff is the handoff mode of Goals that leave legacy files without having chosen one.
	Handoff string `json:"handoff_mode,omitempty"`
	// Waves are the wave sizes that an approval covers, such as "1,10,rest"; "" leaves them to whoever starts the plan.
	Waves string `json:"waves,omitempty"`
	// Rehearse has the agents rehearse each migration on copies first.
	Rehearse bool `json:"rehearse,omitempty"`
}

const minutesPerDay = 24 * 60

// Opens is how long after now a Goal may begin: 0 when it may now.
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

// Hours is what ParseHours reads, "" for the whole day.
func (l Limits) Hours() string {
	if l.From == l.Until {
		return ""
	}
	return fmt.Sprintf("%02d:%02d-%02d:%02d", l.From/60, l.From%60, l.Until/60, l.Until%60)
}
