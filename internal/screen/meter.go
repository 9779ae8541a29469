package screen

import (
	"fmt"
	"io"
	"strings"
	"sync"
	"time"
	"unicode/utf8"

	"github.com/olekukonko/tablewriter/pkg/twwidth"
)

// How signs of life are shown.
const (
	ShowAuto    = "auto" // a line on a terminal, plain otherwise
	ShowNothing = "none"
	ShowLine    = "bar"   // one line on a terminal, drawn again and again
	ShowPlain   = "plain" // a line every few seconds
)

// Sign is one sign of life of long work.
type Sign struct {
	Step  string // "[3/5]", empty for a command of one step
	Act   string // "comparing"
	Onto  string // "to SQLite", empty for nothing
	Rows  string // what Done and Total count, "rows"
	Done  uint64
	Total uint64 // 0 when unknown
	State string // "Goal is LIVE", empty when unknown
	Lasts bool   // it goes on until it is stopped: how long it took says nothing
}

// What a sign of life has to reach before it is shown, and how often it is.
const (
	terminalDelay          = 400 * time.Millisecond // work that is over by then shows nothing on a terminal
	pipeDelay              = 3 * time.Second        // and in a pipe
	redrawInterval         = 200 * time.Millisecond
	pipeInterval           = 5 * time.Second
	minTimeForEstimate     = 2 * time.Second // before, a rate says nothing
	minFractionForEstimate = 50              // and before one part in this many is done
)

// Meter shows signs of life of long work. It also shows them while none come, since somebody waits.
type Meter struct {
	mu                  sync.Mutex
	out                 io.Writer
	now                 func() time.Time
	mode                string
	line                *Redraw
	sign                Sign
	began               time.Time // the first sign of life
	activityBegan       time.Time // the first one of this act
	doneAtActivityStart uint64    // rows that were done then
	lastShown           time.Time
	ticker              *time.Ticker
	stop                chan struct{}
	muted               bool
}

// NewMeter shows no sign of life until Mode says how.
func NewMeter(out io.Writer, now func() time.Time) *Meter {
	return &Meter{out: out, now: now, mode: ShowNothing, line: NewRedraw(out)}
}

// Mode says how signs of life are shown from now on.
func (m *Meter) Mode(mode string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	switch {
	case m.muted && mode == ShowAuto:
		mode = ShowNothing
	case mode == ShowAuto && Redraws(m.out):
		mode = ShowLine
	case mode == ShowAuto:
		mode = ShowPlain
	}
	m.mode = mode
}

// Mute lets nothing be printed any more, unless Mode names a way to: somebody reads JSON, or another screen is there.
func (m *Meter) Mute() {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.mode, m.muted = ShowNothing, true
}

// Watch takes one sign of life.
func (m *Meter) Watch(s Sign) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.mode == ShowNothing {
		return
	}
	now := m.now()
	if m.began.IsZero() {
		m.began, m.lastShown = now, now
		m.startTicker()
	}
	if s.Step != m.sign.Step || s.Act != m.sign.Act || s.Onto != m.sign.Onto || s.Done < m.sign.Done {
		m.activityBegan, m.doneAtActivityStart = now, s.Done
	}
	m.sign = s
	m.showIfDue(now)
}

// startTicker shows what is known also while no sign comes.
func (m *Meter) startTicker() {
	m.ticker, m.stop = time.NewTicker(redrawInterval), make(chan struct{})
	go func(ticks <-chan time.Time, stop <-chan struct{}) {
		for {
			select {
			case <-ticks:
				m.mu.Lock()
				if m.ticker != nil {
					m.showIfDue(m.now())
				}
				m.mu.Unlock()
			case <-stop:
				return
			}
		}
	}(m.ticker.C, m.stop)
}

// showIfDue draws or prints, if it is time. Progress that cannot be shown must not stop the work.
func (m *Meter) showIfDue(now time.Time) {
	switch {
	case m.mode == ShowLine && now.Sub(m.began) >= terminalDelay && now.Sub(m.lastShown) >= redrawInterval:
		m.lastShown = now
		width, _ := m.line.size()
		_ = m.line.Draw([]string{truncateToWidth(m.formatProgress(now), width-1)})
	case m.mode == ShowPlain && now.Sub(m.began) >= pipeDelay && (m.lastShown.Equal(m.began) || now.Sub(m.lastShown) >= pipeInterval):
		m.lastShown = now
		_, _ = io.WriteString(m.out, m.formatProgress(now)+"\n")
	}
}

// formatProgress is what is known of the work: no rate and no time left before they mean something.
func (m *Meter) formatProgress(now time.Time) string {
	s, took := m.sign, now.Sub(m.activityBegan)
	what := strings.TrimSpace(s.Step + " " + s.Act)
	switch {
	case s.Total > 0:
		what += " " + Thousands(s.Total) + " " + s.Rows
	case s.Done > 0:
		what += ", " + Thousands(s.Done) + " " + s.Rows + " so far"
	}
	if s.Onto != "" {
		what += " " + s.Onto
	}
	parts := []string{what}
	switch {
	case s.Total > 0 && s.Done < s.Total && s.Done > 0:
		parts = append(parts, fmt.Sprintf("%d %%", s.Done*100/s.Total))
		if done := s.Done - m.doneAtActivityStart; took >= minTimeForEstimate && done > s.Total/minFractionForEstimate {
			left := time.Duration(float64(took) * float64(s.Total-s.Done) / float64(done)).Round(time.Second)
			if left > 90*time.Second {
				left = left.Round(time.Minute)
			}
			parts = append(parts, "about "+Span(max(left, time.Second))+" left")
		}
	case took >= minTimeForEstimate && !s.Lasts:
		parts = append(parts, "for "+Span(took))
	}
	if s.State != "" {
		parts = append(parts, s.State)
	}
	return strings.Join(parts, "  ")
}

// Say prints a line between signs of life, where those are shown.
func (m *Meter) Say(text string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.mode == ShowNothing {
		return
	}
	for line := range strings.SplitSeq(text, "\n") { // each is wrapped by itself
		m.print(line)
	}
}

// Warn prints a line also where no sign of life is shown.
func (m *Meter) Warn(text string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if !m.muted {
		m.print(text)
	}
}

func (m *Meter) print(text string) {
	_ = m.line.Clear() // see show
	if strings.Contains(text, "\n") {
		text = CleanLines(text, "")
	} else {
		text = Prose(m.out, text)
	}
	_, _ = io.WriteString(m.out, text+"\n")
}

// Done ends the display before an answer is printed.
func (m *Meter) Done() {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.ticker != nil {
		m.ticker.Stop()
		close(m.stop)
		m.ticker = nil
	}
	m.began = time.Time{}
	_ = m.line.Clear() // see show
}

// truncateToWidth is the beginning of a text that fits.
func truncateToWidth(text string, width int) string {
	if displayWidth(text) <= width || width <= 0 {
		return text
	}
	return prefixOfWidth(text, width)
}

// Thousands is a number with a comma before each three digits.
func Thousands(n uint64) string {
	text := fmt.Sprint(n)
	for i := len(text) - 3; i > 0; i -= 3 {
		text = text[:i] + "," + text[i:]
	}
	return text
}

// prefixOfWidth is the beginning of a text that is at most limit wide, and at least one rune.
func prefixOfWidth(text string, limit int) string {
	end := 0
	for end < len(text) {
		_, size := utf8.DecodeRuneInString(text[end:])
		if end > 0 && twwidth.Width(text[:end+size]) > limit {
			break
		}
		end += size
	}
	return text[:end]
}
