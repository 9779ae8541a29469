package system

import (
	"bytes"
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
)

// The largest files that are read whole, in bytes (docs/locations.md).
const (
	MaxMarker = 1 << 20  // a selector, fence, lock holder or lease
	MaxRecord = 4 << 20  // a record of LoopX's own migrations
	MaxState  = 16 << 20 // a state file
	MaxFolder = 32 << 20 // all files of a lease folder together
	MaxFile   = 1 << 30  // any other file; the first releases wrote and read that much
)

// Errors for a path that cannot be read as an ordinary file.
var (
	ErrNotRegular = errors.New("is no regular file")
	ErrTooLong    = errors.New("is too large")
)

// LimitError refuses a file beyond a stated limit. It matches ErrTooLong.
type LimitError struct {
	Name  string // without its directory, so that it may be shared
	Limit string // such as "32 MiB"
}

// TooLarge is the error for a path beyond a limit.
func TooLarge(path, limit string) error {
	return &fs.PathError{Op: "read", Path: path, Err: &LimitError{Name: filepath.Base(path), Limit: limit}}
}

// MiB formats a number of bytes as whole mebibytes.
func MiB(limit int) string { return strconv.Itoa(limit>>20) + " MiB" }

// Error names the limit.
func (e *LimitError) Error() string { return "exceeds the limit of " + e.Limit }

// Sentence names the file and the limit.
func (e *LimitError) Sentence() string { return e.Name + " " + e.Error() }

// Unwrap returns ErrTooLong.
func (e *LimitError) Unwrap() error { return ErrTooLong }

// Open opens a file for reading. It refuses named pipes and devices with ErrNotRegular, since opening a pipe
// blocks until there is a writer, and a device may never end. As with os.Open, a folder can be opened but not
// read.
func Open(path string) (*os.File, error) {
	file, err := OpenFile(path, os.O_RDONLY|NonBlock, 0)
	if err != nil {
		return nil, err
	}
	info, err := file.Stat()
	if err == nil && !info.Mode().IsRegular() && !info.IsDir() {
		err = &fs.PathError{Op: "open", Path: path, Err: ErrNotRegular}
	}
	if err != nil {
		return nil, errors.Join(err, file.Close())
	}
	return file, nil
}

// ReadFile opens a file with Open and reads all of it, up to MaxFile bytes.
func ReadFile(path string) ([]byte, error) { return ReadAtMost(path, MaxFile) }

// ReadAtMost is ReadFile with another limit. A larger file is refused unread, with a *LimitError.
func ReadAtMost(path string, limit int) ([]byte, error) {
	file, err := Open(path)
	if err != nil {
		return nil, err
	}
	text, err := ReadAll(file, limit)
	return text, errors.Join(err, file.Close())
}

// ReadAll reads an open file of at most limit bytes.
func ReadAll(file *os.File, limit int) ([]byte, error) {
	info, err := file.Stat()
	if err != nil {
		return nil, err
	}
	if info.Size() > int64(limit) && !info.IsDir() {
		return nil, TooLarge(file.Name(), MiB(limit))
	}
	text := make([]byte, 0, max(info.Size(), 0)+1) // the extra byte lets Read reach EOF without growing the buffer
	for {
		n, err := file.Read(text[len(text):cap(text)])
		text = text[:len(text)+n]
		switch {
		case errors.Is(err, io.EOF):
			return text, nil
		case err != nil:
			return nil, err
		case len(text) > limit:
			return nil, TooLarge(file.Name(), MiB(limit))
		case len(text) == cap(text):
			text = append(text, 0)[:len(text)]
		}
	}
}

// FileContains searches a file for a text, from its end.
func FileContains(path string, text []byte) (found bool, err error) {
	file, err := Open(path)
	if err != nil {
		return false, err
	}
	defer func() { err = errors.Join(err, file.Close()) }()
	info, err := file.Stat()
	if err != nil {
		return false, err
	}
	const step = 256 << 10
	buffer := make([]byte, step+len(text)) // windows overlap
	for end := info.Size(); end > 0 && !found && err == nil; end -= step {
		window := buffer[:min(end, int64(len(buffer)))]
		_, err = file.ReadAt(window, end-int64(len(window)))
		found = bytes.Contains(window, text)
	}
	return found, err
}

// ReadBeginning returns the first bytes of a file, or nil if it cannot be read, as with a lock file that is held
// on Windows.
func ReadBeginning(path string, most int64) []byte {
	file, err := Open(path)
	if err != nil {
		return nil
	}
	defer file.Close()
	text, _ := io.ReadAll(io.LimitReader(file, most))
	return text
}
