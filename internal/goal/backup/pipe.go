package backup

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"io"
	"io/fs"
	"math"
	"os"
	"path/filepath"
	"sync"
	"time"
	"uuid"

	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/system"
	"github.com/loopx-project/loopx-migrate/internal/system/faultio"
	"github.com/loopx-project/loopx-migrate/internal/text/human"
)

// Stdio is the path that stands for standard input, or for standard output.
const Stdio = "-"

// Abs is filepath.Abs for the path of a backup.
func Abs(path string) (string, error) {
	if path == Stdio {
		return path, nil
	}
	return filepath.Abs(path)
}

// IsPipe reports whether a path is Stdio or a pipe, such as those of a shell's process substitution.
func IsPipe(path string) bool {
	info, err := os.Stat(path)
	return path == Stdio || err == nil && info.Mode()&fs.ModeNamedPipe != 0
}

// pipes are the standard streams of a command, and the backups that it has read from pipes.
type pipes struct {
	stdin  io.Reader
	stdout io.Writer

	mu   sync.Mutex
	read map[string]*File
	// listed has the folders that were searched for backups, so that a batch reads each only once.
	listed sync.Map
}

type pipesKey struct{}

// WithStdio returns a context for one command. Under it, Stdio means these streams, and Open reads
// each pipe only once, so that a preview and its execution see the same backup.
func WithStdio(ctx context.Context, stdin io.Reader, stdout io.Writer) context.Context {
	return context.WithValue(ctx, pipesKey{}, &pipes{stdin: stdin, stdout: stdout, read: map[string]*File{}})
}

func pipesFromContext(ctx context.Context) *pipes {
	if p, given := ctx.Value(pipesKey{}).(*pipes); given {
		return p
	}
	return &pipes{stdin: os.Stdin, stdout: os.Stdout, read: map[string]*File{}}
}

func (p *pipes) open(ctx context.Context, path string) (*File, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if f := p.read[path]; f != nil {
		return f, nil
	}
	if path == Stdio && isTerminal(p.stdin) {
		return nil, failure.Refuse(failure.KindUsage, "flag_value", "- reads the backup from a pipe, but standard input is a terminal")
	}
	name := filepath.Join(os.TempDir(), "loopx-migrate-pipe-"+uuid.NewV4().String())
	spool, err := faultio.OpenFile(name, os.O_RDWR|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return nil, err
	}
	var f *File
	if err = runUntilCancelled(ctx, func() error { return p.receive(ctx, path, spool) }); err == nil {
		f, err = openFile(ctx, name)
	}
	// The copy may hold decrypted data. Unlink it, so that it lasts only as long as this process.
	if err := errors.Join(err, faultio.Remove(name)); err != nil {
		return nil, errors.Join(err, spool.Close())
	}
	f.Path, f.spool, p.read[path] = path, spool, f
	return f, nil
}

// receive copies a pipe to a file, since a restore reads a backup twice.
func (p *pipes) receive(ctx context.Context, path string, spool io.Writer) error {
	from := p.stdin
	if path != Stdio {
		pipe, err := openPipe(ctx, path)
		if err != nil {
			return unreadableError(err)
		}
		defer pipe.Close()
		from = pipe
	}
	in := bufio.NewReaderSize(from, bufferSize)
	if head := peekHeader(in); !isGzip(head) && !isTar(head) && !bytes.HasPrefix(head, []byte("{")) {
		return unknownFormatError(head)
	}
	room := int64(math.MaxInt64)
	if free, err := system.FreeSpace(os.TempDir()); err == nil {
		room = int64(free / 2)
	}
	switch _, err := io.CopyN(spool, in, room); {
	case errors.Is(err, io.EOF):
		return nil
	case err != nil:
		return err
	}
	return failure.Refuse(failure.KindRefused, "no_space", "the backup in the pipe is larger than %s, half of what is free in %s", human.Size(room), os.TempDir())
}

// openPipe opens a named pipe for reading, and gives up if no program opens it for writing. Once a writer has
// opened it, there is no time limit.
func openPipe(ctx context.Context, path string) (*os.File, error) {
	const writerWait = 5 * time.Second
	waiting, cancel := context.WithTimeout(ctx, writerWait)
	defer cancel()
	opened := make(chan *os.File, 1)
	err := runUntilCancelled(waiting, func() error {
		pipe, err := system.OpenFile(path, os.O_RDONLY, 0)
		opened <- pipe
		return err
	})
	switch {
	case err == nil:
		return <-opened, nil
	case ctx.Err() == nil && errors.Is(err, context.DeadlineExceeded):
		return nil, errors.New("it is a named pipe, and no program writes to it")
	}
	return nil, err
}

// Send copies a finished backup into a pipe, or to Stdio.
func Send(ctx context.Context, file, pipe string) error {
	return runUntilCancelled(ctx, func() error {
		from, err := system.Open(file)
		if err != nil {
			return err
		}
		defer from.Close()
		if pipe == Stdio {
			_, err = io.Copy(pipesFromContext(ctx).stdout, from)
			return err
		}
		to, err := faultio.OpenFile(pipe, os.O_WRONLY, 0)
		if err != nil {
			return err
		}
		_, err = io.Copy(to, from)
		return errors.Join(err, to.Close())
	})
}

// runUntilCancelled runs do, but returns when the context ends, even if do is blocked on the other end of a pipe.
func runUntilCancelled(ctx context.Context, do func() error) error {
	result := make(chan error, 1)
	go func() { result <- do() }()
	select {
	case err := <-result:
		return err
	case <-ctx.Done():
		return ctx.Err()
	}
}

func isTerminal(stream io.Reader) bool {
	file, is := stream.(*os.File)
	return is && system.Terminal(file)
}
