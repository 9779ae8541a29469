package screen

import (
	"fmt"
	"io"
	"strings"
	"sync"
	"time"
	"unicode/utf8"

	"github.com/olekukonko/tablewriter/pkg/twwidth"

	"github.com/loopx-project/loopx-migrate/internal/system"
	"github.com/loopx-project/loopx-migrate/internal/text/human"
)

// Modes of the progress display.
const (
	ShowAuto    = "auto" // ShowLine on a terminal, ShowPlain otherwise
	ShowNothing = "none"
	ShowLine    = "bar"   // one line on a terminal, redrawn in place
	ShowPlain   = "plain" // a line every few seconds
)

// Sign is one progress update of a long-running operation.
type Sign struct {
	Step  string // "[3/5]", empty for a command of one step
	Act   string // "comparing"
	Onto  string // "to SQLite", empty for nothing
	Rows  string // what Done and Total count, as a regular plural: "rows"
	Done  uint64
	Total uint64 // 0 when unknown
	State string // "Goal is LIVE", empty when unknown
	Lasts bool   // the activity runs until it is stopped, so no elapsed time is shown
}

func (s Sign) count(n uint64) string { return human.Count(n, strings.TrimSuffix(s.Rows, "s")) }

// When progress is first shown, and how often it is updated.
const (
	terminalDelay          = 400 * time.Millisecond // shorter work shows no progress on a terminal
	pipeDelay              = 3 * time.Second        // the same for a pipe
	redrawInterval         = 200 * time.Millisecond
	pipeInterval           = 5 * time.Second
	minTimeForEstimate     = 2 * time.Second // an earlier estimate of the remaining time is unreliable
	minFractionForEstimate = 50              // as is one before 1/50 of the work is done
)

// Meter displays the progress of a long-running operation. It refreshes the display even while no update
// arrives, so that the user sees that the program is running.
type Meter struct {
	mu                  sync.Mutex
	out                 io.Writer
	now                 func() time.Time
	mode                string
	line                *Redraw
	sign                Sign
	began               time.Time // time of the first update
	activityBegan       time.Time // time of the current activity's first update
	doneAtActivityStart uint64    // Sign.Done at that time
	lastShown           time.Time
	ticker              *time.Ticker
	stop                chan struct{}
	muted               bool
	isLogging           bool // nobody has asked for progress, and out is no terminal
	silence             silence
}

// NewMeter returns a Meter that shows no progress until Mode is called.
func NewMeter(out io.Writer, now func() time.Time) *Meter {
	return &Meter{out: out, now: now, mode: ShowNothing, line: NewRedraw(out)}
}

// Mode sets how progress is displayed from now on.
func (m *Meter) Mode(mode string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.isLogging = mode == ShowAuto && !system.Terminal(m.out)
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

// Mute turns off warnings, and progress too unless Mode later sets a mode other than ShowAuto. It is used for
// JSON output, and while another display occupies the screen.
func (m *Meter) Mute() {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.mode, m.muted = ShowNothing, true
}

// Watch records a progress update, and displays it when it is due.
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

// startTicker refreshes the display periodically, even while no update arrives.
func (m *Meter) startTicker() {
	if m.ticker != nil {
		return
	}
	m.ticker, m.stop = time.NewTicker(redrawInterval), make(chan struct{})
	go func(ticks <-chan time.Time, stop <-chan struct{}) {
		for {
			select {
			case <-ticks:
				m.tick()
			case <-stop:
				return
			}
		}
	}(m.ticker.C, m.stop)
}

func (m *Meter) tick() {
	m.mu.Lock()
	defer m.mu.Unlock()
	now := m.now()
	if !m.began.IsZero() {
		m.showIfDue(now)
	}
	if showsProgress := !m.began.IsZero() && m.lastShown.After(m.began); !showsProgress {
		m.showSilenceIfDue(now)
	}
}

// showIfDue displays the progress if enough time has passed.
func (m *Meter) showIfDue(now time.Time) {
	var isDue bool
	switch took, pause := now.Sub(m.began), now.Sub(m.lastShown); m.mode {
	case ShowLine:
		isDue = took >= terminalDelay && pause >= redrawInterval
	case ShowPlain:
		isDue = took >= pipeDelay && (m.lastShown.Equal(m.began) || pause >= pipeInterval)
	}
	if isDue {
		m.lastShown = now
		m.silence.endAt(now)
		m.show(m.formatProgress(now))
	}
}

// show displays a progress line. It ignores write errors, which must not stop the work.
func (m *Meter) show(text string) {
	if m.mode == ShowPlain {
		_, _ = io.WriteString(m.out, text+"\n")
		return
	}
	width, _ := m.line.size()
	_ = m.line.Draw([]string{truncateToWidth(text, width-1)})
}

// formatProgress returns the progress line. It includes the remaining time only once the estimate is
// meaningful.
func (m *Meter) formatProgress(now time.Time) string {
	s, took := m.sign, now.Sub(m.activityBegan)
	what := strings.TrimSpace(s.Step + " " + s.Act)
	switch {
	case s.Total > 0:
		what += " " + s.count(s.Total)
	case s.Done > 0:
		what += ", " + s.count(s.Done) + " so far"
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
			parts = append(parts, "about "+human.Span(max(left, time.Second))+" left")
		}
	case took >= minTimeForEstimate && !s.Lasts:
		parts = append(parts, "for "+human.Span(took))
	}
	if s.State != "" {
		parts = append(parts, s.State)
	}
	return strings.Join(parts, "  ")
}

// Say prints a message, unless progress is turned off.
func (m *Meter) Say(text string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.mode == ShowNothing {
		return
	}
	for line := range strings.SplitSeq(text, "\n") { // each line is wrapped separately
		m.print(line)
	}
}

// Warn prints a message even if progress is turned off, unless the Meter is muted.
func (m *Meter) Warn(text string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if !m.muted {
		m.print(text)
	}
}

func (m *Meter) print(text string) {
	_ = m.line.Clear() // see show
	m.silence.endAt(m.now())
	if strings.Contains(text, "\n") {
		text = human.CleanLines(text, "")
	} else {
		text = Prose(m.out, text)
	}
	_, _ = io.WriteString(m.out, text+"\n")
}

// Done ends the display before an answer is printed.
func (m *Meter) Done() {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.ticker != nil && m.silence.command == "" {
		m.ticker.Stop()
		close(m.stop)
		m.ticker = nil
	}
	m.began = time.Time{}
	if m.silence.lastShown.IsZero() { // the line about a silence would flicker with each Goal of a batch
		_ = m.line.Clear() // see show
	}
}

// truncateToWidth cuts text to at most width columns. A width that is not positive means no limit.
func truncateToWidth(text string, width int) string {
	if displayWidth(text) <= width || width <= 0 {
		return text
	}
	return prefixOfWidth(text, width)
}

// prefixOfWidth returns the longest prefix of text that is at most limit columns wide, but at least one rune.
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
