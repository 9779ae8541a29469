package backup

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"io"
	"io/fs"
	"path"
	"path/filepath"
	"time"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/registry"
	"github.com/loopx-project/loopx-migrate/internal/system"
)

// Source is a Goal to back up.
type Source struct {
	Place              authority.Place
	Project, StateFile string
	Entry              json.RawMessage
	// Archive is the path of the Goal's history as a portable archive, or "" for a Goal in Markdown files.
	Archive     string
	OperationID string
	HandOver    bool
	At          time.Time
}

type writer struct {
	ctx      context.Context
	tar      *tar.Writer
	at       time.Time
	manifest tarManifest
}

// Write writes one Goal in the layout of loopx backup-state. It leaves out locks, the selector
// and the migration folder, so the file has no address of a server.
func Write(ctx context.Context, out io.Writer, s Source) error {
	zipped, err := gzip.NewWriterLevel(out, gzip.BestSpeed)
	if err != nil {
		return err
	}
	id := s.Place.GoalID()
	folder := "registry-goals/" + authority.GoalHash16(id)
	entry, state := folder+"/source-registry/registry.json", folder+"/active-state/"+filepath.Base(s.StateFile)
	w := &writer{ctx: ctx, tar: tar.NewWriter(zipped), at: s.At, manifest: tarManifest{SchemaVersion: manifestSchema,
		Own: &own{ownSchema, s.OperationID, s.HandOver}, CreatedAt: s.At.UTC().Format(time.RFC3339), Project: s.Project, RuntimeRoot: s.Place.Root(),
		Included: list[target]{{"runtime_root", s.Place.Root(), "runtime-root"}, {"registry_active_state:" + id, s.StateFile, state}}}}

	var r registry.Registry
	r.SetRoot(s.Place.Root())
	r.Put(s.Entry)
	if err := w.text(entry, r.Text()); err != nil {
		return err
	}
	if err := w.file(state, s.StateFile); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	if err := w.tree("runtime-root/goals/"+id, GoalFiles(s.Place)); err != nil {
		return err
	}
	if capture := "authority-captures/" + authority.GoalHash(id); s.Archive != "" {
		if err := errors.Join(w.file(capture+"/writer-fence.json", s.Place.WriterFence()), w.file(capture+"/authority.jsonl", s.Archive)); err != nil {
			return err
		}
	}
	text, err := json.MarshalIndent(w.manifest, "", "  ")
	if err != nil {
		return err
	}
	return errors.Join(w.text(manifestName, text), w.tar.Close(), zipped.Close())
}

func (w *writer) tree(member, dir string) error {
	dir, err := filepath.EvalSymlinks(dir)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	} else if err != nil {
		return err
	}
	return filepath.WalkDir(dir, func(from string, entry fs.DirEntry, err error) error {
		if err == nil && !entry.IsDir() && !Transient(entry.Name()) {
			rest, _ := Below(dir, from)
			name := path.Join(member, rest)
			if entry.Type().IsRegular() {
				err = w.file(name, from)
			} else { // the reader decides whether the Goal can do without it
				err = w.tar.WriteHeader(&tar.Header{Typeflag: tar.TypeSymlink, Name: name, Linkname: "omitted", ModTime: w.at})
			}
		}
		if errors.Is(err, fs.ErrNotExist) { // an agent removed it meanwhile
			return nil
		}
		return err
	})
}

// file adds a file as long as it is now. LoopX replaces its files or appends to them.
func (w *writer) file(member, from string) error {
	file, err := system.Open(from)
	if err != nil {
		return err
	}
	defer file.Close()
	info, err := file.Stat()
	if err != nil {
		return err
	}
	return w.add(member, info.Size(), file)
}

func (w *writer) text(member string, text []byte) error {
	return w.add(member, int64(len(text)), bytes.NewReader(text))
}

func (w *writer) add(member string, size int64, content io.Reader) error {
	if err := w.tar.WriteHeader(&tar.Header{Typeflag: tar.TypeReg, Name: member, Size: size, Mode: 0o600, ModTime: w.at}); err != nil {
		return err
	}
	sum := sha256.New()
	_, err := io.CopyN(io.MultiWriter(w.tar, sum), cancellable{w.ctx, content}, size)
	w.manifest.Execution.Members = append(w.manifest.Execution.Members, checksum{member, size, hex.EncodeToString(sum.Sum(nil))})
	return err
}
