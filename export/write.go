package export

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/canonical"
	"github.com/loopx-project/loopx-migrate/internal/store/progress"
	"github.com/loopx-project/loopx-migrate/internal/system/atomicfile"
	"github.com/loopx-project/loopx-migrate/internal/system/faultio"
)

// Source is a store whose history can be archived. Every store in this module implements it.
type Source interface {
	authority.Auditor
	Kind() authority.Kind
	GoalID() string
	Identity(ctx context.Context) (authority.Identity, error)
	Load(ctx context.Context) (authority.Head, error)
}

// WriteArchive writes the source's history, up to its head at the time of the call, to a new file at path
// and returns its seal. The file has mode 0600, and its folder must exist. The bytes are the same as those
// of LoopX's authority-archive export. Memory use is two states, a few lines and, during the read-back, a
// digest of each operation id.
//
// The source is audited while it is written. The file appears under its name only after it has been read
// back and verified, and is then durable. An existing file is never changed; the error is ReasonExists and
// matches fs.ErrExist. A commit that cannot be archived, such as a state of another Goal or a line over 64
// MiB, is refused with its cursor. Errors of the source are returned unchanged.
//
// After an error the file does not exist. The exception is atomicfile.ErrUnsettled: the file is then
// complete, but may not survive a power loss. A killed process can leave a file PATH.partial.tmp-PID-UUID
// behind.
func WriteArchive(ctx context.Context, path string, source Source) (Seal, error) {
	if path == "" || source == nil {
		return Seal{}, errors.New("export.WriteArchive needs a path and a source")
	}
	if _, err := os.Lstat(path); !errors.Is(err, fs.ErrNotExist) {
		if err == nil {
			err = fs.ErrExist
		}
		return Seal{}, wrapWriteError(source, err)
	}
	header, err := headerFromSource(ctx, source)
	if err != nil {
		return Seal{}, err
	}
	staged, seal, err := writeAndVerifyTemp(ctx, path, source, header)
	if err != nil {
		if ctx.Err() != nil {
			return Seal{}, err
		}
		return Seal{}, wrapWriteError(source, err)
	}
	if err := atomicfile.Move(staged, path); err != nil {
		return Seal{}, wrapWriteError(source, errors.Join(err, removeTemp(staged)))
	}
	return seal, nil
}

// writeAndVerifyTemp writes the archive to a temporary file next to path, and verifies it by reading it
// back. It leaves no file after an error.
func writeAndVerifyTemp(
	ctx context.Context,
	path string,
	source Source,
	header Header,
) (staged string, seal Seal, err error) {
	t := &archiveWriter{header: header, projection: authority.Canonical("{}")}
	write := func(out io.Writer) error { return t.write(ctx, out, source) }
	if staged, err = atomicfile.Stage(path+".partial", 0o600|faultio.Private, write); err != nil {
		return "", Seal{}, err
	}
	if seal, err = VerifyFile(ctx, staged); err == nil && seal.SHA256 != t.digest {
		err = fmt.Errorf("the seal is %s, written was %s", seal.SHA256, t.digest)
	}
	if err != nil {
		return "", Seal{}, errors.Join(fmt.Errorf("read back: %w", err), removeTemp(staged))
	}
	return staged, seal, nil
}

// headerFromSource builds the header from the source's current head, which fixes where the archive ends.
func headerFromSource(ctx context.Context, source Source) (Header, error) {
	head, err := source.Load(ctx)
	if err != nil {
		return Header{}, err
	}
	identity, err := source.Identity(ctx)
	return Header{
		Goal:       source.GoalID(),
		Kind:       source.Kind(),
		Identity:   identity,
		Cursor:     head.Cursor,
		Revision:   head.Revision,
		Projection: authority.DigestOf(head.Projection),
	}, err
}

// removeTemp removes the temporary file, unless it has already been moved.
func removeTemp(staged string) error {
	if _, err := os.Lstat(staged); errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return faultio.Remove(staged)
}

// wrapWriteError returns the error for an archive that could not be written. An *authority.Error, from the
// source or about a row, is returned unchanged.
func wrapWriteError(source Source, err error) error {
	var refusal *authority.Error
	if errors.As(err, &refusal) {
		return err
	}
	refusal = &authority.Error{
		Verb:   "export",
		Kind:   KindArchive,
		Goal:   source.GoalID(),
		Class:  authority.ClassFailed,
		Reason: authority.ReasonWriteUnavailable,
		Detail: "the archive could not be written",
		Err:    err,
	}
	switch {
	case errors.Is(err, fs.ErrExist):
		refusal.Class = authority.ClassConflict
		refusal.Reason = ReasonExists
		refusal.Detail = "there is already a file at the archive's place"
	case errors.Is(err, atomicfile.ErrUnsettled):
		refusal.Class = authority.ClassAmbiguous
		refusal.Reason = authority.ReasonOutcomeUnknown
		refusal.Detail = "the archive is already there, and complete"
	}
	return refusal
}

type archiveWriter struct {
	header     Header
	out        io.Writer
	lines      int
	digest     authority.Digest // of the previous line
	cursor     authority.Cursor
	revision   authority.Revision
	state      authority.Digest
	projection authority.Canonical
	encoder    lineEncoder
}

func (t *archiveWriter) write(ctx context.Context, out io.Writer, source Source) error {
	t.out = out
	t.digest = t.encoder.encodeHeader(t.header)
	if err := t.writeLine(); err != nil {
		return err
	}
	if _, err := source.Audit(ctx, nil, progress.Visitor(ctx, t.writeRow)); err != nil {
		return err
	}
	identity, err := source.Identity(ctx)
	if err != nil {
		return err
	}
	if identity != t.header.Identity || t.revision != t.header.Revision || t.state != t.header.Projection {
		d := formatViolation("", "the source's history changed while it was read")
		d.Reason = authority.ReasonRewritten
		return t.wrapError(d, t.header.Cursor, "")
	}
	t.digest = t.encoder.encodeSeal(t.header, t.digest)
	return t.writeLine()
}

func (t *archiveWriter) writeRow(row authority.Row) error {
	if row.Cursor > t.header.Cursor {
		return nil
	}
	if row.Cursor != t.cursor+1 {
		d := formatViolation("cursor", fmt.Sprintf("cursor %s after %s", row.Cursor, t.cursor))
		return t.wrapError(d, row.Cursor, row.OperationID)
	}
	if !stateBelongsToGoal(row.Projection, t.header.Goal) {
		const detail = "a commit's state has no goal_id that names this Goal, and LoopX takes no archive with such a state"
		d := formatViolation("projection.goal_id", detail)
		return t.wrapError(d, row.Cursor, row.OperationID)
	}
	delta, err := canonical.Diff(t.projection, row.Projection)
	if err != nil {
		return t.wrapError(jsonViolation("projection", err), row.Cursor, row.OperationID)
	}
	t.digest = t.encoder.encodeTransaction(row, delta, t.digest)
	if len(t.encoder.text) > maxLine {
		d := formatViolation("", fmt.Sprintf("the line would be longer than %d bytes", maxLine))
		d.Reason = authority.ReasonCapacity
		return t.wrapError(d, row.Cursor, row.OperationID)
	}
	t.cursor = row.Cursor
	t.revision = row.Revision
	t.state = row.StateDigest
	t.projection = append(t.projection[:0], row.Projection...)
	return t.writeLine()
}

func (t *archiveWriter) writeLine() error {
	t.lines++
	_, err := t.out.Write(t.encoder.text)
	return err
}

func (t *archiveWriter) wrapError(d *formatError, cursor authority.Cursor, operation string) error {
	return d.toLineError("export", t.header.Goal, t.lines+1, cursor, operation)
}
