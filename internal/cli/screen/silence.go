package screen

import (
	"io"
	"os"
	"time"

	"github.com/loopx-project/loopx-migrate/internal/system"
	"github.com/loopx-project/loopx-migrate/internal/text/human"
)

// longestSilence is how long a command may print nothing before the Meter says that it is still running.
const longestSilence = 3 * time.Second

// silence is what a Meter knows about a command that reports no progress.
type silence struct {
	command    string    // empty unless the command is watched
	since      time.Time // the last output, not counting the line about the silence
	lastShown  time.Time // of that line; zero if there was other output since
	isLineOpen bool      // the output has stopped inside a line, as a question does
}

// BreakSilence displays the name of a command whenever that has printed nothing for some seconds, until stop is called.
// All other output to the terminal must go through Share.
func (m *Meter) BreakSilence(command string) (stop func()) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.silence = silence{command: command, since: m.now()}
	m.startTicker()
	return func() {
		m.mu.Lock()
		m.silence = silence{}
		m.mu.Unlock()
		m.Done()
	}
}

func (m *Meter) showSilenceIfDue(now time.Time) {
	s := &m.silence
	if s.command == "" || s.isLineOpen || m.isLogging || now.Sub(s.since) < longestSilence {
		return
	}
	if m.mode == ShowLine || m.mode == ShowPlain && now.Sub(s.lastShown) >= pipeInterval {
		s.lastShown = now
		m.show("running " + s.command + "  for " + human.Span(now.Sub(s.since)))
	}
}

func (s *silence) endAt(now time.Time) {
	s.since = now
	s.lastShown = time.Time{}
}

// Share returns a writer to w that first erases the progress line. It returns w itself unless that is a terminal.
func (m *Meter) Share(w io.Writer) io.Writer {
	if file, is := w.(*os.File); is && system.Terminal(file) {
		return sharedTerminal{file, m}
	}
	return w
}

// openFile is an *os.File or a sharedTerminal.
type openFile interface {
	io.Writer
	Fd() uintptr
}

type sharedTerminal struct {
	openFile
	meter *Meter
}

// Write erases the progress line, and writes text in its place.
func (t sharedTerminal) Write(text []byte) (int, error) {
	if len(text) == 0 {
		return 0, nil
	}
	m := t.meter
	m.mu.Lock()
	defer m.mu.Unlock()
	_ = m.line.Clear() // see show
	m.silence.endAt(m.now())
	m.silence.isLineOpen = text[len(text)-1] != '\n'
	return t.openFile.Write(text)
}

// NoteReply tells the Meter that shares w, if there is one, that the user's reply has ended the line of a question.
func NoteReply(w io.Writer) {
	if t, is := w.(sharedTerminal); is {
		t.meter.mu.Lock()
		defer t.meter.mu.Unlock()
		t.meter.silence.endAt(t.meter.now())
		t.meter.silence.isLineOpen = false
	}
}
