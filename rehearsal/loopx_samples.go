package rehearsal

import (
	"context"
	"errors"
	"path/filepath"
	"time"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/format/head"
	"github.com/loopx-project/loopx-migrate/internal/format/markdown"
	"github.com/loopx-project/loopx-migrate/internal/format/notchecked"
	"github.com/loopx-project/loopx-migrate/internal/goal/storeops"
	"github.com/loopx-project/loopx-migrate/internal/loopx/commandcheck"
	"github.com/loopx-project/loopx-migrate/internal/store/driver"
	"github.com/loopx-project/loopx-migrate/internal/system"
)

// addWorkSamples prepares a copy of a store for LoopX's everyday commands. Its times are those of the system's clock,
// which LoopX uses whatever Config.Clock is.
func (t *trial) addWorkSamples(ctx context.Context) error {
	if t.kind == authority.KindLegacy {
		return nil
	}
	return t.commitSamples(ctx, commandcheck.AddWorkSamples, time.Now())
}

// commitSamples adds samples to a copy's store in one commit, and registers their second agent.
func (t *trial) commitSamples(ctx context.Context, add commandcheck.SampleAdder, now time.Time) (err error) {
	if t.Goal, err = t.at.register(t.run.loopxRegistry, commandcheck.Peer); err != nil {
		return err
	}
	return t.commitHead(ctx, "samples", func(projection authority.Canonical) authority.Canonical {
		projection, t.samples = add(projection, now)
		return projection
	})
}

// commitHead commits an edit of the head to a copy's store. name ends the commit's operation id and its kind of event.
func (t *trial) commitHead(
	ctx context.Context,
	name string,
	edit func(authority.Canonical) authority.Canonical,
) (err error) {
	store, err := t.run.Stores.Open(ctx, t.run.storeRef(t.at, t.kind, driver.AccessWrite))
	if err != nil {
		return err
	}
	defer storeops.Closing(store, &err)
	before, err := store.Load(ctx)
	if err != nil {
		return err
	}
	record := []byte(`[{"kind":"rehearsal_` + name + `"}]`)
	_, err = store.Commit(ctx, authority.CommitRequest{
		Expected:    before.Revision,
		OperationID: t.run.ID + "-" + name,
		Events:      record,
		Projection:  edit(before.Projection),
		Receipts:    record,
	})
	return err
}

// makeArchiveCopies makes a copy of each arm that LoopX writes to, with the same samples in each.
func (r *run) makeArchiveCopies(ctx context.Context) error {
	now := time.Now()
	for _, a := range r.healthyArms() {
		var obstacle string
		prepare := func(t *trial) error {
			return errors.Join(t.forgetArchiveAttempts(), t.commitSamples(ctx, commandcheck.AddArchiveSamples, now))
		}
		switch {
		case a.role == rendered && r.program.Release.WritesLegacy():
			prepare = func(t *trial) error { return t.renderArchiveSamples(ctx, now) }
		case a.kind == authority.KindLegacy && r.program.Release.WritesLegacy():
			prepare = func(t *trial) (err error) {
				obstacle, err = t.writeArchiveSamples(now)
				return err
			}
		case a.beforeWorkload == nil:
			continue
		}
		t, err := r.newTrial(ctx, a.goalCopy, a.kind, a.name, "archive-"+a.name, prepare)
		if err != nil {
			return err
		}
		if obstacle == "" {
			a.forArchive = t
			continue
		}
		t.remove()
		r.noteUncheckedWork(a.name, obstacle, excused)
	}
	return nil
}

// forgetArchiveAttempts removes, from a copy, LoopX's records of archives that it has not yet shown in the state file.
// LoopX would refuse another limit until they are finished, and any archive in another store.
func (t *trial) forgetArchiveAttempts() error {
	for _, role := range commandcheck.Roles {
		path := filepath.Join(t.at.place.ShadowManagement(), "archive-"+role+".json")
		if head.Absent(readJSONMember(path, "attempt")) { // LoopX keeps the file after a finished archive
			continue
		}
		inRoot, err := filepath.Rel(t.at.place.Root(), path)
		if err != nil {
			return err
		}
		t.run.noteUncheckedOnce(notchecked.UnfinishedArchive(role),
			"LoopX will refuse to archive in a new store until you delete this file in the runtime root: "+
				filepath.ToSlash(inRoot))
		if err := system.RemoveAll(path); err != nil {
			return err
		}
	}
	return nil
}

// writeArchiveSamples adds samples to a copy's Markdown files, or says why these files cannot be used.
func (t *trial) writeArchiveSamples(now time.Time) (obstacle string, err error) {
	if t.Goal, err = t.at.register(t.run.loopxRegistry, commandcheck.Peer); err != nil {
		return "", err
	}
	files, err := t.at.loadFiles()
	if err != nil {
		return "", err
	}
	goal := markdown.Inspect(files, farFuture)
	if code := commandcheck.FindMarkdownObstacle(goal); code != "" {
		return "with " + code + ", LoopX edits other rows of the Markdown files than it lists", nil
	}
	projection, err := headAsWritten(files)
	if err != nil {
		return "", err
	}
	projection = commandcheck.TouchRowsWithoutID(goal, projection, now)
	projection, t.samples = commandcheck.AddArchiveSamples(projection, now)
	edited, err := markdown.Return(files, projection, files.Declarations(), farFuture)
	if err != nil {
		return "the Markdown files cannot take the Todos that the check adds", nil
	}
	return "", t.at.writeFiles(edited)
}

// renderArchiveSamples renders the source's head with the samples into a copy of the rendered arm. Appending them would
// not do: in a store, they come before those of the Goal's Todos that have no index.
func (t *trial) renderArchiveSamples(ctx context.Context, now time.Time) (err error) {
	if t.Goal, err = t.at.register(t.run.loopxRegistry, commandcheck.Peer); err != nil {
		return err
	}
	source, err := storeops.Query(ctx, t.run.Stores, t.run.source, authority.History.Load)
	if err != nil {
		return err
	}
	source.Projection, t.samples = commandcheck.AddArchiveSamples(source.Projection, now)
	files, _, err := t.run.renderHead(ctx, commandcheck.NumberInArchiveOrder(source.Projection))
	if err != nil {
		return err
	}
	return t.at.writeFiles(files)
}

// commandCopy describes a copy with samples for package commandcheck.
func (t *trial) commandCopy() commandcheck.Copy {
	c := commandcheck.Copy{Driver: t.Driver, Release: t.run.program.Release, Samples: t.samples}
	c.Load = func(ctx context.Context) (head.Head, error) {
		now, err := t.loadHead(ctx)
		return head.Of(now.Projection), err
	}
	if c.IsMarkdown = t.kind == authority.KindLegacy; c.IsMarkdown {
		var reader commandcheck.MarkdownReader
		c.Load = func(context.Context) (head.Head, error) {
			files, err := t.at.loadFiles()
			return reader.Read(markdown.Inspect(files, farFuture)), err
		}
	}
	return c
}
