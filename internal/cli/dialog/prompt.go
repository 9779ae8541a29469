package dialog

import (
	"bufio"
	"cmp"
	"context"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"

	"github.com/loopx-project/loopx-migrate/internal/cli/screen"
)

// prompt reads answers from one stream and writes questions to another. The end of the input counts as no.
type prompt struct {
	in  *bufio.Reader
	out io.Writer
}

// newPrompt returns a prompt. It must not be used again after the context of one of its questions was
// cancelled.
func newPrompt(in io.Reader, out io.Writer) *prompt { return &prompt{bufio.NewReader(in), out} }

// confirm asks a question whose default answer is no.
func (p *prompt) confirm(ctx context.Context, question string) (bool, error) {
	for {
		reply, typed, err := p.ask(ctx, question+" [y/N] ")
		if !typed {
			return false, err
		}
		switch reply {
		case "y", "yes":
			return true, nil
		case "n", "no", "":
			return false, nil
		}
		question = "Please answer yes or no."
	}
}

// choose asks for one of the choices, by name or by its number, counted from 1. Enter selects suggested. At
// the end of the input it returns "".
func (p *prompt) choose(ctx context.Context, question, suggested string, choices ...string) (string, error) {
	for {
		reply, typed, err := p.ask(ctx, fmt.Sprintf("%s [1-%d, Enter: %s] ", question, len(choices), suggested))
		if !typed {
			return "", err
		}
		if reply == "" || slices.Contains(choices, reply) {
			return cmp.Or(reply, suggested), nil
		}
		if n, err := strconv.Atoi(reply); err == nil && n >= 1 && n <= len(choices) {
			return choices[n-1], nil
		}
		question = "Please type a number, or Ctrl-C to cancel."
	}
}

func (p *prompt) ask(ctx context.Context, question string) (reply string, answered bool, err error) {
	reply, answered, err = p.askText(ctx, question)
	return strings.ToLower(reply), answered, err
}

func (p *prompt) askText(ctx context.Context, question string) (reply string, answered bool, err error) {
	if _, err := io.WriteString(p.out, question); err != nil {
		return "", false, err
	}
	typed := make(chan string, 1)
	go func() { // a read from a terminal cannot be cancelled
		defer close(typed)
		if line, err := p.in.ReadString('\n'); err == nil {
			typed <- line
		}
	}()
	select {
	case line, ok := <-typed:
		if ok {
			screen.NoteReply(p.out)
			return strings.TrimSpace(line), true, nil
		}
	case <-ctx.Done():
	}
	_, err = io.WriteString(p.out, "\n")
	return "", false, cmp.Or(ctx.Err(), err)
}
