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
	"runtime"
	"time"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/format/registry"
	"github.com/loopx-project/loopx-migrate/internal/system"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// Source is a Goal to back up.
type Source struct {
	Place              authority.Place
	Project, StateFile string
	Entry              json.RawMessage
	// Registry is the registry that has the entry. The Goal's project record and counters come from it.
	Registry registry.Registry
	// Store is the Goal's store. Only its kind and tenant are written.
	Store manifest.Binding
	// Home is the user's home folder, and CodexHome has the automations. Either may be "".
	Home, CodexHome string
	// Archive is the path of the Goal's history as a portable archive, or "" for a Goal in Markdown files.
	Archive string
	// Retained is the archive of commits from before a rollback to Markdown files, or nil.
	Retained *manifest.Archive
	// Omitted has sentences about what the caller had to leave out.
	Omitted     []string
	OperationID string
	// HandOverID identifies the hand-over if the backup is one, and is otherwise "".
	HandOverID string
	At         time.Time
}

func goalMember(id string) string { return "registry-goals/" + authority.GoalHash16(id) }

func registryMember(id string) string { return goalMember(id) + "/source-registry/registry.json" }

func captureFolder(id string) string { return captures + "/" + authority.GoalHash(id) }

type writer struct {
	ctx       context.Context
	tar       *tar.Writer
	buffer    []byte
	checksums boundedList[checksum]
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
	r.PutProjectRecord(id, s.Registry.ProjectRecord(id, r.Entry(id).Text("project_id")))
	r.PutCounters(id, s.Registry.Counters(id))
	// Newest reads only this member, so it must stay first.
	if err := w.addText(registryMember(id), r.Text(), s.At); err != nil {
		return err
	}
	for _, file := range inv.files {
		if err := w.addFile(file); err != nil && !errors.Is(err, fs.ErrNotExist) { // an agent removed it meanwhile
			return err
		}
	}
	if s.Archive != "" {
		if err := w.addFile(sourceFile{member: captureFolder(id) + "/authority.jsonl", path: s.Archive}); err != nil {
			return err
		}
	}
	m := tarManifest{SchemaVersion: manifestSchema, CreatedAt: s.At.UTC().Format(time.RFC3339), Project: s.Project, RuntimeRoot: s.Place.Root(), Included: inv.targets}
	m.Execution.Members = w.checksums
	if m.OwnText, err = ownFormat.Encode(inv.buildOwnManifestSection()); err != nil {
		return err
	}
	text, err := json.MarshalIndent(m, "", "  ")
	if err != nil {
		return err
	}
	return errors.Join(w.addText(manifestName, text, s.At), w.tar.Close(), zipped.Close(), buffered.Flush())
}

func (inv *Inventory) buildOwnManifestSection() ownSection {
	s := inv.source
	return ownSection{SchemaVersion: ownFormat.Schema, OperationID: s.OperationID, HandOver: s.HandOverID != "", HandOverID: s.HandOverID, Home: s.Home,
		Retained: s.Retained, Omitted: inv.Omitted(), Store: s.Store.Kind, Tenant: s.Store.Tenant, ExecuteBits: runtime.GOOS != "windows"}
}

// addFile adds a file to the backup. LoopX either replaces its files or appends to them, so a log is cut at the
// size that it had when it was listed.
func (w *writer) addFile(source sourceFile) error {
	file, err := system.Open(source.path)
	if err != nil {
		return cannotReadError(source.path, err)
	}
	defer file.Close()
	info, err := file.Stat()
	if err != nil {
		return cannotReadError(source.path, err)
	}
	size := info.Size()
	if source.log != nil && os.SameFile(source.log, info) {
		size = min(size, source.log.Size())
	}
	return w.add(source.member, size, Mode(info), info.ModTime(), sourceReader{file})
}

func (w *writer) addText(member string, text []byte, at time.Time) error {
	return w.add(member, int64(len(text)), 0o600, at, bytes.NewReader(text))
}

func (w *writer) add(member string, size int64, mode fs.FileMode, modified time.Time, content io.Reader) error {
	if err := w.tar.WriteHeader(&tar.Header{Typeflag: tar.TypeReg, Name: member, Size: size, Mode: int64(mode), ModTime: modified.Truncate(time.Second)}); err != nil {
		return err
	}
	sum := sha256.New()
	_, err := io.CopyBuffer(io.MultiWriter(w.tar, sum), io.LimitReader(cancellableReader{w.ctx, content}, size), w.buffer)
	w.checksums = append(w.checksums, checksum{member, size, hex.EncodeToString(sum.Sum(nil))})
	return err
}

// sourceReader marks the errors of reading a Goal's file, to distinguish them from errors of writing the backup.
type sourceReader struct{ file *os.File }

// Read treats the end of the file as an error, since it is never asked for more than the file had when it was
// opened.
func (r sourceReader) Read(p []byte) (int, error) {
	n, err := r.file.Read(p)
	if errors.Is(err, io.EOF) {
		err = failure.Refuse(failure.KindConflict, "plan_changed", "%s became shorter while it was read", quotePath(r.file.Name()))
	} else if err != nil {
		err = cannotReadError(r.file.Name(), err)
	}
	return n, err
}
