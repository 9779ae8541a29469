package filestore

import (
	"encoding/binary"
	"errors"
	"io"
	"math/bits"

	"github.com/loopx-project/loopx-migrate/internal/canonical"
	"github.com/loopx-project/loopx-migrate/internal/system"
)

// span is a range of bytes of the document.
type span struct{ start, end int64 }

// windowSize is the minimum number of bytes that a window buffers. For a longer value, the buffer doubles until
// the value fits.
const windowSize = 1 << 20

// largestValue limits the size of a commit or head that is read. It is at least LoopX's limit for the whole
// journal, because journals from earlier releases may contain commits of any size.
const largestValue = 512 << 20

// largestCommit limits the size of a commit that is written. It is four times the limit of LoopX's SQLite store.
const largestCommit = 64 << 20

var errValueTooLarge = &system.LimitError{Name: "the journal", Limit: system.MiB(largestValue) + " a commit"}

// window is a sliding buffer over a byte range of a document. Slices of it are valid until it moves.
type window struct {
	source io.ReaderAt
	buf    []byte
	pos    int   // index in buf of the next unread byte
	base   int64 // offset of buf[0] in the document
	end    int64 // document offset at which the range ends
}

func newWindow(source io.ReaderAt, at span) *window {
	return &window{source: source, base: at.start, end: at.end}
}

// offset returns the document offset of the next unread byte.
func (w *window) offset() int64 { return w.base + int64(w.pos) }

// rest returns the buffered bytes that are still unread.
func (w *window) rest() []byte { return w.buf[w.pos:] }

// fill reads more bytes, at least doubling the unread part if the range allows. It returns io.EOF if the end of
// the range is already buffered.
func (w *window) fill() error {
	if len(w.rest()) >= largestValue {
		return errValueTooLarge
	}
	left := copy(w.buf, w.rest())
	w.base, w.pos = w.offset(), 0
	size := int(min(int64(max(windowSize, 2*left)), largestValue, w.end-w.base))
	size = max(size, left)
	if cap(w.buf) < size {
		grown := make([]byte, size)
		copy(grown, w.buf[:left])
		w.buf = grown
	}
	want := size - left
	w.buf = w.buf[:size]
	if want == 0 {
		return io.EOF
	}
	n, err := w.source.ReadAt(w.buf[left:], w.base+int64(left))
	w.buf = w.buf[:left+n]
	if n < want {
		// The file is shorter than it was when it was opened.
		return errors.Join(err, io.ErrUnexpectedEOF)
	}
	return nil
}

// bufferAtLeast reads until n unread bytes are buffered or the range ends. It ignores errors, because the next fill
// returns them again.
func (w *window) bufferAtLeast(n int) {
	for len(w.rest()) < n && w.fill() == nil {
	}
}

// peek returns the next byte, or 0 at the end. No JSON token starts with 0.
func (w *window) peek() (byte, error) {
	if w.pos == len(w.buf) {
		if err := w.fill(); err == io.EOF {
			return 0, nil
		} else if err != nil {
			return 0, err
		}
	}
	return w.buf[w.pos], nil
}

// skipSpace skips white space and returns the byte after it, 0 at the end.
func (w *window) skipSpace() (byte, error) {
	for {
		c, err := w.peek()
		if err != nil || c != ' ' && c != '\t' && c != '\n' && c != '\r' {
			return c, err
		}
		w.pos++
	}
}

// readValue buffers the next whole value and consumes it.
func (w *window) readValue() ([]byte, error) {
	for {
		var f valueScanner
		// Skip is faster than valueScanner, but cannot tell a truncated value from one that ends with the buffer.
		if n := canonical.Skip(w.rest()); n > 0 && n < len(w.rest()) && isSelfDelimiting(w.rest()) {
			return w.take(n), nil
		}
		if n, done := f.feed(w.rest()); done {
			return w.take(n), nil
		}
		if err := w.fill(); err == io.EOF {
			return w.takeTrailingScalar(&f)
		} else if err != nil {
			return nil, err
		}
	}
}

// isSelfDelimiting reports whether text starts with an object, array or string, which has a closing delimiter.
func isSelfDelimiting(text []byte) bool {
	kind := canonical.Kind(text)
	return kind == canonical.Object || kind == canonical.Array || kind == canonical.String
}

// takeTrailingScalar consumes a number or keyword that ends at the end of the range. Any other value is truncated.
func (w *window) takeTrailingScalar(f *valueScanner) ([]byte, error) {
	if !f.scalar {
		return nil, w.syntaxError("unexpected end")
	}
	return w.take(len(w.rest())), nil
}

func (w *window) take(n int) []byte {
	taken := w.buf[w.pos : w.pos+n]
	w.pos += n
	return taken
}

// skipValue skips the next value without buffering all of it, and returns its byte range.
func (w *window) skipValue() (span, error) {
	place := span{start: w.offset()}
	var f valueScanner
	for {
		n, done := f.feed(w.rest())
		w.pos += n
		place.end = w.offset()
		if done {
			return place, nil
		}
		err := w.fill()
		switch {
		case err == io.EOF && f.scalar:
			return place, nil
		case err == io.EOF:
			return place, w.syntaxError("unexpected end")
		case err != nil:
			return place, err
		}
	}
}

func (w *window) syntaxError(reason string) error {
	return &canonical.SyntaxError{Offset: int(w.offset()), Reason: reason}
}

// valueScanner finds the end of a JSON value incrementally, by its quotes and brackets alone. It leaves validation
// to package canonical.
type valueScanner struct {
	depth    int
	inString bool
	escaped  bool
	scalar   bool // the value is a number or keyword, which has no closing delimiter
}

// Classes of bytes outside strings.
const (
	plain = iota
	opening
	closing
	quote
	delimiter
)

var byteClass = func() (table [256]byte) {
	table['{'], table['['] = opening, opening
	table['}'], table[']'] = closing, closing
	table['"'] = quote
	for _, c := range " \t\r\n,:" {
		table[c] = delimiter
	}
	return table
}()

// feed scans the next chunk of a value. It returns how many bytes of text belong to the value, and whether the
// value has ended.
func (f *valueScanner) feed(text []byte) (n int, done bool) {
	for i := 0; i < len(text); i++ {
		if f.inString {
			i = f.scanString(text, i)
			if f.inString || i == len(text) {
				return len(text), false
			}
			if f.depth == 0 {
				return i + 1, true
			}
			continue
		}
		switch byteClass[text[i]] {
		case plain:
			f.scalar = f.scalar || f.depth == 0
		case opening:
			f.depth++
		case closing:
			if f.depth == 0 {
				return i, true
			}
			if f.depth--; f.depth == 0 {
				return i + 1, true
			}
		case quote:
			f.inString = true
		case delimiter:
			if f.depth == 0 {
				return i, true
			}
		}
	}
	return len(text), false
}

// scanString continues inside a string. It returns the index of the closing quote, or len(text).
func (f *valueScanner) scanString(text []byte, i int) int {
	if f.escaped {
		f.escaped = false
		i++
	}
	for i < len(text) {
		if i+8 <= len(text) {
			ends := quoteOrBackslashMask(binary.LittleEndian.Uint64(text[i:]))
			if ends == 0 {
				i += 8
				continue
			}
			i += bits.TrailingZeros64(ends) / 8
		}
		switch text[i] {
		case '"':
			f.inString = false
			return i
		case '\\':
			if i+1 == len(text) {
				f.escaped = true
				return len(text)
			}
			i++
		}
		i++
	}
	return len(text)
}

// quoteOrBackslashMask sets the high bit of the first byte that is a quote or a backslash, and
// perhaps of later ones.
func quoteOrBackslashMask(word uint64) uint64 {
	const ones, highs = 0x0101010101010101, 0x8080808080808080
	quotes, slashes := word^ones*'"', word^ones*'\\'
	return ((quotes-ones)&^quotes | (slashes-ones)&^slashes) & highs
}
