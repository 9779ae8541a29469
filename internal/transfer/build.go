package transfer

import (
	"bufio"
	"context"
	"errors"
	"io"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"strings"

	"github.com/loopx-project/loopx-migrate/bootstrap"
	"github.com/loopx-project/loopx-migrate/cutover"
	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/hold"
	"github.com/loopx-project/loopx-migrate/internal/atomicfile"
	"github.com/loopx-project/loopx-migrate/internal/backup"
	"github.com/loopx-project/loopx-migrate/internal/faultio"
	"github.com/loopx-project/loopx-migrate/internal/registry"
	"github.com/loopx-project/loopx-migrate/internal/system"
	"github.com/loopx-project/loopx-migrate/manifest"
	"github.com/loopx-project/loopx-migrate/side"
)

// build makes the stage hold, durably, everything that install needs. The backup is not read again afterwards.
func (x *restore) build(ctx context.Context, op cutover.Operation) (manifest.Binding, error) {
	proof, err := x.proveStore(ctx)
	if err != nil {
		return manifest.Binding{}, err
	}
	state, err := x.displayed(proof.Newest())
	if err == nil {
		err = side.PutFile(x.stage.StateFile(), state)
	}
	for _, step := range []func() error{func() error { return x.buildFence(op) }, x.repointRuns, x.syncStage} {
		if err == nil {
			err = step()
		}
	}
	return proof.Bound(manifest.Binding{Kind: x.store.Kind}), err
}

// proveStore verifies the staged store, and has it skip the lease epochs that this host knows.
func (x *restore) proveStore(ctx context.Context) (side.Proof, error) {
	g, ref := x.f.Goal(), x.store
	proof, err := g.ProveCandidate(ctx, ref, nil)
	if err == nil {
		err = bootstrap.Done(x.history.Lineage, proof.Lineage)
	}
	if err != nil || len(x.here.epochs) == 0 {
		return proof, err
	}
	if err := side.PassOver(ctx, g, ref, x.r.OperationID, x.here.epochs); err != nil {
		return proof, err
	}
	if err := g.Stores.Settle(ctx, ref); err != nil {
		return proof, err
	}
	return g.ProveCandidate(ctx, ref, &proof)
}

// buildFence stages the writer fence: the backup's, this host's, or one made from the first commit.
func (x *restore) buildFence(op cutover.Operation) error {
	staged, first := x.stage.Place, x.history.first
	switch fence.ReadWriterFence(staged).State {
	case fence.WriterFenceEngaged:
		return nil
	case fence.WriterFenceUnreadable:
		if err := faultio.Remove(staged.WriterFence()); err != nil {
			return err
		}
	}
	if err := atomicfile.MkdirAll(staged.Transition(), 0o700); err != nil {
		return err
	}
	if fence.ReadWriterFence(x.f.Place).State == fence.WriterFenceEngaged {
		return atomicfile.Copy(x.f.Place.WriterFence(), staged.WriterFence())
	}
	created := x.entry.Text("creation_operation_id")
	if created == "" {
		return fence.ColdImport{OperationID: op.OperationID, Plan: op.Fingerprint}.EngageOldest(staged)
	}
	text, err := manifest.Encode(map[string]any{"schema_version": fence.NewGoalFenceSchema, "state": "engaged", "goal_id": x.goal.ID,
		"fence_id": "new-goal:" + created, "creation_operation_id": created, "creation_identity_sha256": first.Text("creation_identity_sha256"), "creation_completed": true})
	if err == nil {
		err = atomicfile.Replace(staged.WriterFence(), 0o600, text)
	}
	if err == nil && fence.ReadWriterFence(staged).State != fence.WriterFenceEngaged {
		err = hold.Refuse(hold.KindRefused, "backup_invalid", "the first commit in the backup is not the Goal's creation")
	}
	return err
}

// repointRuns makes the index of the run history name the files at their new place.
func (x *restore) repointRuns() error {
	index := filepath.Join(x.stage.Files(), "runs", "index.jsonl")
	file, err := system.Open(index)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	} else if err != nil {
		return err
	}
	defer file.Close()
	runs := filepath.Join(backup.GoalFiles(x.f.Place), "runs")
	return atomicfile.ReplaceFrom(index, 0o600, func(out io.Writer) error {
		lines := bufio.NewScanner(file)
		lines.Buffer(nil, system.MaxState)
		for lines.Scan() {
			if _, err := out.Write(append(repointed(lines.Bytes(), runs), '\n')); err != nil {
				return err
			}
		}
		return errors.Join(lines.Err(), file.Close()) // Windows cannot replace an open file
	})
}

// repointed keeps only the base name of each path, so that a row cannot make LoopX read another file.
func repointed(line []byte, runs string) []byte {
	row, err := registry.ParseObject(line)
	if err != nil {
		return line[:len(line):len(line)] // LoopX skips it
	}
	for _, key := range []string{"json_path", "markdown_path"} {
		if old := row.Text(key); old != "" {
			row.SetText(key, filepath.Join(runs, path.Base(path.Clean("/"+strings.ReplaceAll(old, `\`, "/")))))
		}
	}
	return row.JSON()
}

// syncStage makes the extracted files durable, and drops the locks that an import left among them.
func (x *restore) syncStage() error {
	return filepath.WalkDir(x.stage.Dir, func(name string, entry fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case name == x.stage.Place.Migration(), name == filepath.Join(x.stage.Place.Root(), "authority"):
			return fs.SkipDir // the source of the copy
		case entry.IsDir():
			return faultio.SyncDir(name)
		case name == x.contents.Archive, backup.Transient(entry.Name()):
			return faultio.Remove(name)
		}
		file, err := faultio.OpenFile(name, os.O_RDWR, 0)
		if err != nil {
			return err
		}
		return errors.Join(file.Sync(), file.Close())
	})
}
