// Package prompt asks questions on a terminal. The end of the input counts as no.
package prompt

import (
	"bufio"
	"cmp"
	"context"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"
)

// Prompt reads answers from one stream and writes questions to another.
type Prompt struct {
	in  *bufio.Reader
	out io.Writer
}

// New returns a Prompt. It must not be used again after a context has ended a question.
func New(in io.Reader, out io.Writer) *Prompt { return &Prompt{bufio.NewReader(in), out} }

// Confirm asks a question whose default answer is no.
func (p *Prompt) Confirm(ctx context.Context, question string) (bool, error) {
	for {
		reply, err := p.ask(ctx, question+" [y/N] ")
		switch reply {
		case "y", "yes":
			return true, nil
		case "", "n", "no":
			return false, err
		}
		question = "Please answer yes or no."
	}
}

// Choose asks for one of the choices, by name or by its number from 1. An empty answer chooses none.
func (p *Prompt) Choose(ctx context.Context, question string, choices ...string) (string, error) {
	for {
		reply, err := p.ask(ctx, fmt.Sprintf("%s [1-%d] ", question, len(choices)))
		if reply == "" || slices.Contains(choices, reply) {
			return reply, err
		}
		if n, err := strconv.Atoi(reply); err == nil && n >= 1 && n <= len(choices) {
			return choices[n-1], nil
		}
		question = "Please type a number, or Enter to cancel."
	}
}

func (p *Prompt) ask(ctx context.Context, question string) (string, error) {
	if _, err := io.WriteString(p.out, question); err != nil {
		return "", err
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
			return strings.ToLower(strings.TrimSpace(line)), nil
		}
	case <-ctx.Done():
	}
	_, err := io.WriteString(p.out, "\n")
	return "", cmp.Or(ctx.Err(), err)
}
