package export

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"math"
	"os"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/store/checksum"
	"github.com/loopx-project/loopx-migrate/internal/store/driver"
	"github.com/loopx-project/loopx-migrate/internal/store/progress"
	"github.com/loopx-project/loopx-migrate/internal/system"
)

var (
	_ authority.Auditor  = (*Archive)(nil)
	_ driver.Checksummer = (*Archive)(nil)
)

// Archive is an archive that is open for reading. It is safe for concurrent use. Each audit reads and
// verifies the whole file again.
type Archive struct {
	// Tenant is the Goal's tenant, for an archive that was exported from NoKV. Without it the provider
	// revisions of such an archive are not checked, and the lineage has a finding that says so.
	Tenant string

	content io.ReaderAt
	closer  io.Closer
	header  Header
}

// OpenArchive opens the archive at path and verifies its header. Its errors are a *LineError that wraps an
// *authority.Error: ClassMissing if the file does not exist, ClassUnavailable if it cannot be read or is
// not a regular file, and ClassFailed if it is not an archive. The reason is ReasonFormatUnsupported for an
// unknown kind of store.
func OpenArchive(path string) (*Archive, error) {
	// Check the file type first, because opening a named pipe would block.
	info, err := os.Stat(path)
	if err == nil && !info.Mode().IsRegular() {
		err = &fs.PathError{Op: "open", Path: path, Err: errors.New("not a regular file")}
	}
	if err != nil {
		return nil, wrapReadError("open", "", err)
	}
	file, err := system.Open(path)
	if err != nil {
		return nil, wrapReadError("open", "", err)
	}
	a := &Archive{content: file, closer: file}
	if err := a.verifyHeader(); err != nil {
		return nil, errors.Join(err, file.Close())
	}
	return a, nil
}

// verifyHeader reads and verifies the first line.
func (a *Archive) verifyHeader() error {
	w := &verifier{verb: "open", lines: a.newLineReader()}
	w.next = w.lines.parseNext
	err := w.verifyHeader()
	a.header = w.header
	return err
}

// VerifyFile verifies the whole archive at path and returns its seal. Its errors are those of OpenArchive
// and Audit.
func VerifyFile(ctx context.Context, path string) (Seal, error) {
	archive, err := OpenArchive(path)
	if err != nil {
		return Seal{}, err
	}
	seal, err := archive.Verify(ctx)
	return seal, errors.Join(err, archive.Close())
}

// Header returns the archive's first line. OpenArchive verified only that line; an audit verifies that the
// rows match it.
func (a *Archive) Header() Header { return a.header }

// Close releases the file.
func (a *Archive) Close() error { return a.closer.Close() }

// Verify verifies the whole archive and returns its seal.
func (a *Archive) Verify(ctx context.Context) (Seal, error) {
	return a.audit(ctx, nil, progress.Visitor(ctx, nil))
}

// Audit verifies the whole archive:
//   - each line's JSON, digest, link to the previous line, keys and exact encoding;
//   - that cursors have no gaps and no operation id is repeated;
//   - that each delta leads to the state that its row claims;
//   - the provider revisions, where the kind of store determines them;
//   - the seal, and that nothing follows it.
//
// A bookmark in from saves no work, because states can only be rebuilt from the beginning. Rows up to it
// are not passed to visit. It may come from an audit of the exported store, or of another archive of that
// store. The row at its cursor must have the same revision, state and logical digest, or the error is
// ReasonRewritten.
//
// The lineage has the identity of the exported store.
func (a *Archive) Audit(
	ctx context.Context,
	from *authority.Bookmark,
	visit func(authority.Row) error,
) (authority.Lineage, error) {
	seal, err := a.audit(ctx, from, visit)
	return seal.Lineage, err
}

func (a *Archive) audit(ctx context.Context, from *authority.Bookmark, visit func(authority.Row) error) (Seal, error) {
	w, err := newVerifier(a, from, visit)
	if err == nil {
		err = w.run(ctx)
	}
	if err != nil {
		return Seal{}, err
	}
	return Seal{Header: w.header, SHA256: w.digest, Lineage: w.lineage(), Checksum: w.lines.sum.Sum()}, nil
}

func (a *Archive) newLineReader() *lineReader {
	sum := checksum.New()
	return &lineReader{in: bufio.NewReaderSize(io.TeeReader(a.newReader(), sum), 64<<10), sum: sum}
}

func (a *Archive) newReader() io.Reader { return io.NewSectionReader(a.content, 0, math.MaxInt64) }

// Checksum returns a keyed checksum of all bytes of the archive, which is far cheaper than an audit. Checksums of
// different processes are not comparable.
func (a *Archive) Checksum() (authority.Digest, error) {
	sum := checksum.New()
	_, err := io.Copy(sum, a.newReader())
	return sum.Sum(), err
}

// lineReader splits the file into lines, and keeps only one in memory.
type lineReader struct {
	in     *bufio.Reader
	sum    *checksum.Writer // of all that was read
	line   []byte
	number int   // the number of the line that was read last
	bytes  int64 // read so far
}

// next returns the next line without its line feed, or io.EOF after the last one. The slice is valid until
// the next call. A format error refers to line r.number.
func (r *lineReader) next() ([]byte, error) {
	r.line = r.line[:0]
	r.number++
	for {
		piece, err := r.in.ReadSlice('\n')
		r.line = append(r.line, piece...)
		r.bytes += int64(len(piece))
		switch {
		case len(bytes.TrimSuffix(r.line, []byte{'\n'})) > maxLine:
			return nil, formatViolation("", fmt.Sprintf("the line is longer than %d bytes", maxLine))
		case err == nil:
			return r.line[:len(r.line)-1], nil
		case errors.Is(err, bufio.ErrBufferFull):
			continue
		case errors.Is(err, io.EOF) && len(r.line) == 0:
			return nil, io.EOF
		case errors.Is(err, io.EOF):
			return nil, formatViolation("", "the archive is cut short: the last line has no line feed")
		}
		return nil, err
	}
}
