package filestore

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"io"
	"iter"
	"math/bits"
	"strconv"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/canonical"
	"github.com/loopx-project/loopx-migrate/internal/store/checksum"
	"github.com/loopx-project/loopx-migrate/internal/store/digestcache"
	"github.com/loopx-project/loopx-migrate/internal/system/atomicfile"
)

// MaxUnits is the maximum length of a string in Node.js, in UTF-16 code units. LoopX reads a journal into one
// string, so it cannot read a longer journal.
const MaxUnits = 1<<29 - 24

// errNoRows aborts an append of zero rows before the file is replaced.
var errNoRows = errors.New("nothing to append")

// appendResult is the new head and the revisions of the appended rows.
type appendResult struct {
	head      authority.Applied
	revisions []authority.Revision
}

// replaceFile atomically rewrites the journal with its existing rows followed by the new ones.
func (s *Store) replaceFile(ctx context.Context, b *commitBase, rows iter.Seq2[*row, error]) (appendResult, error) {
	a, sum := s.newAppender(b), checksum.New()
	err := atomicfile.ReplaceFrom(s.path, 0o600|s.private, func(out io.Writer) error {
		defer b.close() // Windows does not replace a file that is open
		return a.write(ctx, io.MultiWriter(out, sum), rows)
	})
	if err != nil {
		return appendResult{}, classifyWriteError(err)
	}
	if made := a.cacheEntry(sum.Sum()); made != nil {
		s.proofs.add(made)
	}
	return a.appendResult, nil
}

// checkSizeLimit fails if appending next would make the journal longer than MaxUnits. It writes nothing.
func (s *Store) checkSizeLimit(ctx context.Context, b *commitBase, next *row) error {
	longest := int64(2*len(next.projection) + len(next.entry.events) + len(next.entry.receipts) + len(next.operation))
	const frame = 4 << 10 // header and keys, with room to spare
	if b.document != nil {
		longest += 2 * b.document.size // a non-canonical document may grow; a canonical one never doubles
	}
	if longest+frame <= MaxUnits {
		return nil
	}
	return s.newAppender(b).write(ctx, io.Discard, func(yield func(*row, error) bool) { yield(next, nil) })
}

type appender struct {
	store  *Store
	base   *commitBase
	format authority.Format
	hasher *revisionHasher
	out    *unitWriter
	state  []byte // the newest projection
	text   []byte
	end    int64 // byte offset of the end of the rows
	appendResult

	replayed     []byte // a buffer for verifying a delta
	onlyMeasures bool   // only the length of the output is used
}

func (s *Store) newAppender(b *commitBase) *appender {
	b.rowIndex = b.clone() // appending changes the index, and may then fail
	a := &appender{store: s, base: b, format: s.options.NewFormat, hasher: newRevisionHasher(s.options.GoalID, b.identity)}
	if b.document != nil {
		a.format = b.document.header.format
	}
	a.state = append(a.state, b.projection...)
	a.head = b.head
	return a
}

func (a *appender) write(ctx context.Context, out io.Writer, rows iter.Seq2[*row, error]) error {
	a.out = &unitWriter{out: out}
	if err := a.writeExistingRows(ctx); err != nil {
		return err
	}
	return a.writeRowsAndHeader(ctx, rows)
}

// writeRowsAndHeader writes the new rows and then the header.
func (a *appender) writeRowsAndHeader(ctx context.Context, rows iter.Seq2[*row, error]) error {
	for next, err := range rows {
		if err == nil {
			err = a.writeRow(next)
		}
		if err = errors.Join(err, ctx.Err()); err != nil {
			return err
		}
	}
	if len(a.revisions) == 0 {
		return errNoRows
	}
	return a.writeHeader()
}

// writeExistingRows writes the document up to the end of its existing rows. It copies them byte for byte if they
// were verified as canonical, and converts them otherwise.
func (a *appender) writeExistingRows(ctx context.Context) error {
	d := a.base.document
	if d == nil {
		return a.writeBytes([]byte(rowsOpen))
	}
	if !d.nonCanonical {
		_, err := io.Copy(a.out, io.NewSectionReader(d.file, 0, d.rows.end))
		return err
	}
	if err := a.writeBytes([]byte(rowsOpen)); err != nil {
		return err
	}
	return d.eachRawRow(ctx, func(place authority.Cursor, raw []byte, _ span) error {
		text := a.text[:0]
		if place > 1 {
			text = append(text, ',')
		}
		text, err := canonical.Append(text, raw)
		if err != nil {
			return jsonError(err)
		}
		a.text = text
		return a.writeBytes(text)
	})
}

func (a *appender) writeRow(next *row) error {
	place := a.head.Cursor + 1
	if next.number != 0 && next.number != place {
		return failedError(authority.ReasonInvalidCommit, "the transactions to append do not have consecutive cursors").
			At(uint64(next.number)).Field("cursor")
	}
	if err := a.base.checkOperationIsNew(next); err != nil {
		return err
	}
	a.base.operations[next.key] = uint32(place)
	next.number, next.previous = place, string(a.head.Revision)
	next.storedRevision = a.revisionOf(next)
	text, err := a.encodeRow(a.text[:0], next)
	if err != nil {
		return err
	}
	a.text = text
	a.state = append(a.state[:0], next.projection...)
	a.head = authority.Applied{Cursor: place, Revision: authority.Revision(next.storedRevision)}
	a.revisions = append(a.revisions, a.head.Revision)
	a.indexRow(next, text)
	return a.writeBytes(text)
}

func (a *appender) revisionOf(r *row) string {
	if a.onlyMeasures { // every digest has the same length
		return formatRevision(r.number, authority.Digest{})
	}
	return a.hasher.revision(r, digestcache.Uncached(r.projection))
}

// encodeRow appends a row in the journal's format, with its keys in canonical order.
func (a *appender) encodeRow(b []byte, r *row) ([]byte, error) {
	if r.number > 1 {
		b = append(b, ',')
	}
	b = append(b, `{"cursor":"`...)
	b = strconv.AppendUint(b, uint64(r.number), 10)
	b = append(b, `","events":`...)
	b = append(b, r.entry.events...)
	b = append(b, `,"operation_id":`...)
	b = append(b, r.operation...)
	if a.format == authority.FormatFileV0 {
		b = append(b, `,"projection":`...)
		b = append(b, r.projection...)
	}
	b = append(b, `,"provider_revision":`...)
	b = canonical.AppendString(b, r.storedRevision)
	b = append(b, `,"receipts":`...)
	b = append(b, r.entry.receipts...)
	if a.format == authority.FormatFileV1 {
		return a.encodeState(append(b, `,"state":`...), r)
	}
	return append(b, '}'), nil
}

// encodeState appends the checkpoint or delta of a v1 row. Like LoopX's writer, it verifies a delta by applying
// it.
func (a *appender) encodeState(b []byte, r *row) ([]byte, error) {
	if isCheckpoint(r.number) {
		b = append(b, `{"kind":"checkpoint","projection":`...)
		b = append(b, r.projection...)
		return append(b, "}}"...), nil
	}
	delta, err := canonical.Diff(a.state, r.projection)
	if err != nil {
		return nil, jsonError(err)
	}
	if err := a.verifyDelta(delta, r); err != nil {
		return nil, err
	}
	b = append(b, `{"delta":`...)
	b = delta.AppendSorted(b)
	return append(b, `,"kind":"delta"}}`...), nil
}

func (a *appender) verifyDelta(delta canonical.Delta, r *row) (err error) {
	if a.onlyMeasures {
		return nil
	}
	a.replayed, err = delta.Apply(a.replayed[:0], a.state)
	if err != nil || !bytes.Equal(a.replayed, r.projection) {
		return violation("authority state delta does not reconstruct its commit").At(uint64(r.number)).
			Field("state.delta").Because(err)
	}
	return nil
}

func (a *appender) writeHeader() error {
	a.end = a.out.bytes
	b := append(a.text[:0], `],"cursor":"`...)
	b = strconv.AppendUint(b, uint64(a.head.Cursor), 10)
	b = append(b, `","goal_id":`...)
	b = append(b, a.hasher.goal...)
	b = append(b, `,"head":`...)
	b = append(b, a.state...)
	b = append(b, `,"provider_revision":`...)
	b = canonical.AppendString(b, string(a.head.Revision))
	b = append(b, `,"schema_version":"`...)
	b = append(b, schemaOf(a.format)...)
	b = append(b, `","store_identity":`...)
	b = append(b, a.hasher.identity...)
	return a.writeBytes(append(b, '}'))
}

func schemaOf(format authority.Format) string {
	if format == authority.FormatFileV0 {
		return schemaV0
	}
	return schemaV1
}

func (a *appender) writeBytes(text []byte) error {
	_, err := a.out.Write(text)
	return err
}

// unitWriter counts the UTF-16 code units of the UTF-8 text written through it, and fails beyond MaxUnits.
type unitWriter struct {
	out   io.Writer
	units int64
	bytes int64
}

// Write counts one unit per character, or two for a four-byte character.
func (u *unitWriter) Write(text []byte) (int, error) {
	rest := text
	for ; len(rest) >= 8; rest = rest[8:] {
		const highBits = 0x8080808080808080
		w := binary.LittleEndian.Uint64(rest)
		continuing, leadingFour := w&^(w<<1)&highBits, w&(w<<1)&(w<<2)&(w<<3)&highBits
		u.units += int64(8 - bits.OnesCount64(continuing) + bits.OnesCount64(leadingFour))
	}
	for _, c := range rest {
		if c&0xC0 != 0x80 {
			u.units++
		}
		if c >= 0xF0 {
			u.units++
		}
	}
	if u.units > MaxUnits {
		return 0, failedError(authority.ReasonCapacity, "the journal would be longer than LoopX can read")
	}
	u.bytes += int64(len(text))
	return u.out.Write(text)
}
