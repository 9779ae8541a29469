package backup

import (
	"archive/tar"
	"bufio"
	"bytes"
	"compress/gzip"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"io"
	"io/fs"
	"os"
	"time"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/hold"
	"github.com/loopx-project/loopx-migrate/internal/registry"
	"github.com/loopx-project/loopx-migrate/internal/system"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// Source is a Goal to back up.
type Source struct {
	Place              authority.Place
	Project, StateFile string
	Entry              json.RawMessage
	// Home is the user's home folder, and CodexHome has the automations. Either may be "".
	Home, CodexHome string
	// Archive is the path of the Goal's history as a portable archive, or "" for a Goal in Markdown files.
	Archive string
	// Retained is the history that the Markdown files of a rolled-back Goal continue, or nil.
	Retained *manifest.Archive
	// Omitted has sentences about what the caller had to leave out.
	Omitted     []string
	OperationID string
	HandOver    bool
	At          time.Time
}

func goalMember(id string) string { return "registry-goals/" + authority.GoalHash16(id) }

type writer struct {
	ctx       context.Context
	tar       *tar.Writer
	buffer    []byte
	checksums list[checksum]
}

// Write writes the Goal of an inventory in the layout of loopx backup-state. It leaves out the selector
// and the migration's records, so the file has no address of a server.
func Write(ctx context.Context, out io.Writer, inv *Inventory) error {
	buffered := bufio.NewWriterSize(out, bufferSize)
	zipped, err := gzip.NewWriterLevel(buffered, gzip.BestSpeed)
	if err != nil {
		return err
	}
	s, id := inv.source, inv.source.Place.GoalID()
	w := &writer{ctx: ctx, tar: tar.NewWriter(zipped), buffer: make([]byte, bufferSize)}
	var r registry.Registry
	r.SetRoot(s.Place.Root())
	r.Put(s.Entry)
	if err := w.addText(goalMember(id)+"/source-registry/registry.json", r.Text(), s.At); err != nil {
		return err
	}
	for _, file := range inv.files {
		if err := w.addFile(file.member, file.path); err != nil && !errors.Is(err, fs.ErrNotExist) { // an agent removed it meanwhile
			return err
		}
	}
	if capture := captures + "/" + authority.GoalHash(id); s.Archive != "" {
		if err := errors.Join(w.addFile(capture+"/writer-fence.json", s.Place.WriterFence()), w.addFile(capture+"/authority.jsonl", s.Archive)); err != nil {
			return err
		}
	}
	m := tarManifest{SchemaVersion: manifestSchema, CreatedAt: s.At.UTC().Format(time.RFC3339), Project: s.Project, RuntimeRoot: s.Place.Root(), Included: inv.targets}
	m.Execution.Members = w.checksums
	if m.OwnText, err = ownFormat.Encode(own{ownFormat.Schema, s.OperationID, s.HandOver, s.Home, s.Retained, inv.Omitted()}); err != nil {
		return err
	}
	text, err := json.MarshalIndent(m, "", "  ")
	if err != nil {
		return err
	}
	return errors.Join(w.addText(manifestName, text, s.At), w.tar.Close(), zipped.Close(), buffered.Flush())
}

// addFile adds a file as long as it is now. LoopX replaces its files or appends to them.
func (w *writer) addFile(member, path string) error {
	file, err := system.Open(path)
	if err != nil {
		return cannotRead(path, err)
	}
	defer file.Close()
	info, err := file.Stat()
	if err != nil {
		return cannotRead(path, err)
	}
	return w.add(member, info.Size(), info.ModTime(), sourceReader{file})
}

func (w *writer) addText(member string, text []byte, at time.Time) error {
	return w.add(member, int64(len(text)), at, bytes.NewReader(text))
}

func (w *writer) add(member string, size int64, modified time.Time, content io.Reader) error {
	if err := w.tar.WriteHeader(&tar.Header{Typeflag: tar.TypeReg, Name: member, Size: size, Mode: 0o600, ModTime: modified.Truncate(time.Second)}); err != nil {
		return err
	}
	sum := sha256.New()
	_, err := io.CopyBuffer(io.MultiWriter(w.tar, sum), io.LimitReader(cancellable{w.ctx, content}, size), w.buffer)
	w.checksums = append(w.checksums, checksum{member, size, hex.EncodeToString(sum.Sum(nil))})
	return err
}

// sourceReader tells the errors of reading a Goal's file from those of writing the backup.
type sourceReader struct{ file *os.File }

// Read is never asked for more than the file had when it was opened, so its end is an error too.
func (r sourceReader) Read(p []byte) (int, error) {
	n, err := r.file.Read(p)
	if errors.Is(err, io.EOF) {
		err = hold.Refuse(hold.KindConflict, "plan_changed", "%s became shorter while it was read", quote(r.file.Name()))
	} else if err != nil {
		err = cannotRead(r.file.Name(), err)
	}
	return n, err
}
