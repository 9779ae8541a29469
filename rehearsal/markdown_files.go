package rehearsal

import (
	"bytes"
	"context"
	"path/filepath"
	"time"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/canonical"
	"github.com/loopx-project/loopx-migrate/internal/failure/hold"
	"github.com/loopx-project/loopx-migrate/internal/format/head"
	"github.com/loopx-project/loopx-migrate/internal/format/markdown"
	"github.com/loopx-project/loopx-migrate/internal/goal/storeops"
	"github.com/loopx-project/loopx-migrate/internal/system/atomicfile"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// farFuture is a time at which every lease has expired. It allows writing Markdown files that have an
// active lease, which is safe because a copy has no other writer.
var farFuture = time.Date(9999, 1, 1, 0, 0, 0, 0, time.UTC)

func (c goalCopy) loadFiles() (markdown.Files, error) {
	return markdown.Load(c.place, c.registration.StateFile, c.registration.EventLogs)
}

// headFromFiles builds a head from the copy's Markdown files.
func (c goalCopy) headFromFiles() (authority.Canonical, error) {
	files, err := c.loadFiles()
	if err != nil {
		return nil, err
	}
	return markdown.Inspect(files, farFuture).Projection()
}

// headAsWritten builds a head from Markdown files without the task classes that are only inferred. LoopX leaves those
// unwritten when it changes a Todo.
func headAsWritten(files markdown.Files) (authority.Canonical, error) {
	goal := markdown.Inspect(files, farFuture)
	projection, err := goal.Projection()
	if err != nil {
		return nil, err
	}
	state := head.Of(projection)
	for _, row := range goal.Listing.Rows {
		if row.Fields["task_class"] == nil && bytes.Equal(row.Record(), state.Todos.Text(row.TodoID)) {
			todo := state.Todos.Of(row.TodoID)
			delete(todo, "task_class")
			state.Todos.Put(row.TodoID, todo.Spell())
		}
	}
	return state.Spell(), nil
}

// writeHead rewrites the copy's Markdown files, which are now as in files, so that they represent the given head.
func (c goalCopy) writeHead(files markdown.Files, projection authority.Canonical) error {
	mode := canonical.MapOf(projection).Text("handoff_mode")
	if current, _ := markdown.Parse(files.State).HandoffMode(markdown.Later); current != mode {
		files.State = markdown.InMode(files.State, mode) // Return would keep the files' own
	}
	returned, err := markdown.Return(files, projection, files.Declarations(), farFuture)
	if err != nil {
		return err
	}
	return c.writeFiles(returned)
}

// prepareMarkdownCopy gives a base copy of Markdown files a handoff mode that stores support, and the lease
// epochs that it would have in a store. All arms then follow the same rules and issue the same epochs.
func (r *run) prepareMarkdownCopy(ctx context.Context) error {
	if r.kind != authority.KindLegacy {
		return nil
	}
	files, err := r.base.loadFiles()
	if err != nil {
		return err
	}
	if mode := hold.SuggestMode(files); mode != "" {
		r.noteUnchecked("handoff mode legacy", "stores lack the handoff mode legacy, so all copies worked in "+mode)
		r.report.Plan.HandoffMode = mode
		if err := r.base.writeFiles(markdown.Returned{State: markdown.InMode(files.State, mode)}); err != nil {
			return err
		}
	}
	return r.continueLeaseEpochs(ctx)
}

// continueLeaseEpochs applies if an earlier rollback archived the Goal's history. It rewrites the files
// with the head that a new migration would start from, whose lease epochs continue that history.
func (r *run) continueLeaseEpochs(ctx context.Context) error {
	snap, err := manifest.Open(r.base.place).Load()
	archive := snap.Manifest.RetainedArchive()
	if err != nil || archive == nil {
		return err
	}
	from := r.source
	from.Retained = filepath.Join(r.base.place.Root(), filepath.FromSlash(archive.Where))
	first, err := storeops.Query(ctx, r.Stores, from, authority.History.Load)
	if err != nil {
		return err
	}
	files, err := r.base.loadFiles()
	if err != nil {
		return err
	}
	return r.base.writeHead(files, first.Projection)
}

// writeFiles writes the lease files and the state file. In a disposable copy, their order need not be
// crash-safe.
func (c goalCopy) writeFiles(r markdown.Returned) error {
	for _, lease := range r.Leases {
		path := filepath.Join(c.place.LeaseDir(), lease.Name)
		if err := atomicfile.MkdirAll(filepath.Dir(path), 0o700); err != nil {
			return err
		}
		if err := atomicfile.Replace(path, 0o600, lease.Bytes); err != nil {
			return err
		}
	}
	if err := atomicfile.MkdirAll(filepath.Dir(c.registration.StateFile), 0o700); err != nil {
		return err
	}
	return atomicfile.Replace(c.registration.StateFile, 0o600, r.State)
}
