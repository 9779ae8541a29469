//go:build torture && faultinject && unix

package crashtest

import (
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

// ledger is what writers were told, kept outside of everything that can be broken. Of a Goal from the legacy files it
// holds Todos, of another one operations.
type ledger struct {
	acked []string        // what was acknowledged, in the order of the answers
	open  map[string]bool // what has no answer: it may be there or not
	// after is how many answers of acked there were when something was begun: it has to stand behind them.
	after   map[string]int
	unsaved bool // what has no answer may still be lost in a power cut, although it is there
	sorted  bool // the order of a history is not known
}

func newLedger(acked []string) ledger {
	l := ledger{open: map[string]bool{}}
	l.rule(acked)
	return l
}

// rule lets a history count, in its order.
func (l *ledger) rule(history []string) {
	l.acked, l.after = slices.Clone(history), map[string]int{}
	for i, id := range history {
		l.after[id] = i
	}
}

func (l *ledger) clone() ledger {
	c := *l
	c.acked, c.open, c.after = slices.Clone(l.acked), maps.Clone(l.open), maps.Clone(l.after)
	return c
}

// begins has to be told before a write is tried.
func (l *ledger) begins(id string) { l.open[id], l.after[id] = true, len(l.acked) }

// recordAnswer records the result of a commit. known is false if the writer was told that the outcome is
// unknown.
func (l *ledger) recordAnswer(id string, done, known bool) {
	if known {
		delete(l.open, id)
	}
	if done {
		l.acked = append(l.acked, id)
	}
}

// explains fails unless a history holds all that was acknowledged, once and behind what had an answer before it, and
// beside it only what was begun and never answered.
func (l *ledger) explains(history []string) error {
	seen, before := map[string]bool{}, 0
	for _, id := range history {
		switch {
		case seen[id]:
			return fmt.Errorf("%s is there twice", id)
		case !l.open[id] && !slices.Contains(l.acked, id):
			return fmt.Errorf("%s is there and was never acknowledged", id)
		case !l.sorted && before < l.after[id]:
			return fmt.Errorf("%s stands before %s, which was acknowledged before it began", id, l.acked[before])
		}
		for seen[id] = true; before < len(l.acked) && seen[l.acked[before]]; before++ {
		}
	}
	if missing := slices.DeleteFunc(slices.Clone(l.acked), func(id string) bool { return seen[id] }); len(missing) > 0 {
		return fmt.Errorf("%v were acknowledged and are missing", missing)
	}
	return nil
}

// look checks the Goal as it stands now. It returns who accepts writes, and what that store holds.
func (m *machine) look() (accepting string, history []string) {
	m.t.Helper()
	accepting = m.world.acceptingStore()
	if m.world.database != nil && accepting != "" && accepting != "postgresql" && len(m.world.rows()) > 0 && m.world.standing() == "open" {
		m.t.Errorf("%s accepts writes, and the server does from other hosts", accepting)
	}
	if accepting != "" {
		history = slices.DeleteFunc(m.holds(accepting), func(id string) bool { // it follows a loss, so that no epoch is issued twice
			return m.gaveUp && strings.HasPrefix(id, "loopx-migrate:lease-epochs:")
		})
		if err := m.explains(history); err != nil {
			m.t.Errorf("%s accepts writes: %v\n holds        %v\n acknowledged %v", accepting, err, history, m.acked)
		}
		return accepting, history
	}
	if m.world.database != nil && m.explains(m.holds("postgresql")) == nil {
		return "", nil
	}
	var why []string
	err := filepath.WalkDir(m.world.root, func(path string, entry fs.DirEntry, err error) error {
		name := entry.Name()
		journal := strings.HasPrefix(name, "authority-store-") && strings.HasSuffix(name, ".json")
		if err != nil || entry.IsDir() || !journal && !strings.HasSuffix(name, ".sqlite") && path != m.world.state() {
			return err
		}
		if err := m.explains(m.read(path)); err != nil {
			why = append(why, name+": "+err.Error())
			return nil
		}
		return errFound
	})
	if !errors.Is(err, errFound) {
		m.t.Errorf("nobody accepts writes, and no store holds all that was acknowledged (%v): %s", err, strings.Join(why, "; "))
	}
	return "", nil
}

var errFound = errors.New("found")

// holds is what the store of that kind at LoopX's place holds.
func (m *machine) holds(kind string) []string {
	switch kind {
	case "postgresql":
		if m.world.files {
			return m.world.todosOnServer()
		}
		return m.world.rows()
	case "legacy":
		return m.read(m.world.state())
	}
	return m.read(m.world.path(kind))
}

// read reads a store that is a file, or the state file.
func (m *machine) read(path string) []string {
	switch {
	case path == m.world.state():
		text, err := os.ReadFile(path)
		if err != nil || proseOf(string(text)) != m.world.prose {
			m.t.Errorf("the prose of the state file is not what it was: %v", err)
		}
		return todosOf(string(text))
	case !m.world.files:
		return operations(m.t, path)
	case strings.HasSuffix(path, ".sqlite"):
		return todosIn(m.t, path)
	}
	return todosInJournal(m.t, path)
}

// settle looks while nothing runs. What has no answer is there or is not, for good, unless a power cut can still take it.
func (m *machine) settle() {
	m.t.Helper()
	accepting, history := m.look()
	if accepting != "" && !m.unsaved {
		m.open = map[string]bool{}
		m.rule(history)
	}
}
