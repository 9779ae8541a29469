package main

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"os"
	"time"

	"github.com/loopx-project/loopx-migrate/internal/cli/screen"
	"github.com/loopx-project/loopx-migrate/internal/loopx/gateway"
)

const (
	maxPastedBytes = 1 << 20
	// pastePause is how long the input must be idle before a paste counts as finished.
	pastePause = 500 * time.Millisecond
)

// readInvitation reads an invitation from standard input, because an argument would be visible in ps and in
// the shell's history. If the invitation is optional, empty input gives the zero value.
func (e *env) readInvitation(ctx context.Context, optional bool) (gateway.Invitation, error) {
	if e.terminal == nil {
		return readPastedInvitation(ctx, os.Stdin, optional, nil)
	}
	restore, err := screen.Raw(e.terminal)
	if err != nil {
		return gateway.Invitation{}, err
	}
	defer restore()
	say := func(text string) { _, _ = fmt.Fprint(e.stderr, text) }
	if optional {
		say("This host has joined already. Press Enter to repair its project with the token\r\nthat it has, or paste a new invitation (it is not shown): ")
	} else {
		say("Paste the invitation (it is not shown): ")
	}
	defer say("\r\n")
	// A read from a terminal cannot be cancelled, so a later question takes over the one that is pending.
	typed := readChunks(ctx, e.terminal)
	e.terminal = chunkReader{ctx, typed}
	pasting, stop := context.WithCancel(ctx)
	defer stop()
	return readPastedInvitation(ctx, chunkReader{pasting, typed}, optional, func() { say("\r\nThe invitation is not complete. Paste the rest, or press Ctrl-C: ") })
}

// readPastedInvitation reads until the text contains a complete invitation. incomplete is set only if in is a
// terminal, and is called when a paste ends too early. From a terminal it reads to the end of the paste,
// because the shell would execute any input that is left.
func readPastedInvitation(ctx context.Context, in io.Reader, optional bool, incomplete func()) (gateway.Invitation, error) {
	const ctrlC, ctrlD = 3, 4
	reading, stop := context.WithCancel(ctx)
	defer stop()
	var text []byte
	var pause <-chan time.Time
	omitted := func() bool { return optional && len(bytes.Trim(text, " \t\r\n\x04")) == 0 }
	for chunks := readChunks(reading, io.LimitReader(in, maxPastedBytes)); ; {
		select {
		case <-ctx.Done():
			return gateway.Invitation{}, ctx.Err()
		case <-pause:
			if invitation, err := gateway.ParseInvitation(string(text)); err == nil || omitted() {
				return invitation, nil
			}
			incomplete()
		case chunk, open := <-chunks:
			text = append(text, chunk...)
			invitation, err := gateway.ParseInvitation(string(text))
			switch terminal := incomplete != nil; {
			case terminal && bytes.IndexByte(chunk, ctrlC) >= 0:
				return gateway.Invitation{}, context.Canceled
			case !open, !terminal && err == nil, terminal && bytes.IndexByte(chunk, ctrlD) >= 0:
				if omitted() && terminal { // only Enter agrees to the repair
					return gateway.Invitation{}, context.Canceled
				}
				if omitted() {
					return gateway.Invitation{}, nil
				}
				return invitation, err
			case terminal:
				pause = time.After(pastePause)
			}
		}
	}
}

// readChunks reads in the background and sends each chunk on the returned channel, which it closes at the end
// of the input.
func readChunks(ctx context.Context, in io.Reader) <-chan []byte {
	chunks := make(chan []byte)
	go func() {
		defer close(chunks)
		for {
			chunk := make([]byte, 32<<10)
			n, err := in.Read(chunk)
			select {
			case chunks <- chunk[:n]:
			case <-ctx.Done():
				return
			}
			if err != nil {
				return
			}
		}
	}()
	return chunks
}

// chunkReader reads the chunks from readChunks until ctx ends. Read assumes that a chunk fits into p, which
// holds for a paste and for a line typed at a prompt.
type chunkReader struct {
	ctx    context.Context
	chunks <-chan []byte
}

func (r chunkReader) Read(p []byte) (int, error) {
	select {
	case chunk, open := <-r.chunks:
		if open {
			return copy(p, chunk), nil
		}
	case <-r.ctx.Done():
	}
	return 0, io.EOF
}

// rejectInvitationArgument returns an error if the arguments contain an invitation. It also drops all
// arguments from there on, since a shell may have split the invitation, so that no message repeats the
// secret.
func rejectInvitationArgument(args []string) ([]string, error) {
	for i, arg := range args {
		if gateway.MentionsInvitation(arg) {
			return args[:i], usageError("stray_argument", "an invitation is a secret, and no argument; run loopx-migrate join alone and paste it "+
				"at the prompt, or pipe it in. This one may now be in the shell's history")
		}
	}
	return args, nil
}
