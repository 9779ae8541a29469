package tour

import (
	"errors"
	"fmt"
	"io"
	"strings"
	"syscall"

	"github.com/loopx-project/loopx-migrate/internal/text/human"
)

// Teller prints the chapters of a Story, unless Quiet is set, and collects their facts in Steps.
type Teller struct {
	To    io.Writer
	Quiet bool
	Steps []map[string]any
}

// Say prints text, unless Quiet is set.
func (t *Teller) Say(text string) error {
	if t.Quiet {
		return nil
	}
	_, err := io.WriteString(t.To, text)
	if errors.Is(err, syscall.EPIPE) {
		return nil // continue to the end, so that the demo still cleans up
	}
	return err
}

// Hear prints a chapter and records its facts.
func (t *Teller) Hear(c Chapter) error {
	c.Facts["step"], c.Facts["milliseconds"] = c.Step, c.Took.Milliseconds()
	t.Steps = append(t.Steps, c.Facts)
	const width = 76
	text := fmt.Sprintf("%d. %s  (%d ms)\n", len(t.Steps), strings.ToUpper(c.Step), c.Took.Milliseconds())
	if c.Command != "" {
		text += "     $ loopx-migrate " + c.Command + "\n"
	}
	for paragraph := range strings.SplitSeq(c.Words, "\n") {
		for line := range strings.SplitSeq(human.Wrap(paragraph, width), "\n") {
			text += "   " + line + "\n"
		}
	}
	return t.Say(text + "\n")
}
