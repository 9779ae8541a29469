// Package localcopy keeps a SQLite file current with a Goal in PostgreSQL, so that restore can bring back the commits
// that the server loses.
//
// The copy is no migration. It has no manifest and takes none of the Goal's locks, and the file alone shows how far it
// has come. Commits are only ever appended, and only to a history that the server has too.
//
// [Run] copies one Goal, and ends where a person must act. A [Machine] copies all Goals, and waits instead.
package localcopy

import (
	"cmp"
	"context"
	"errors"
	"path/filepath"
	"strconv"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/engine/cutover"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/format/copyrecord"
	"github.com/loopx-project/loopx-migrate/internal/goal/backup"
	"github.com/loopx-project/loopx-migrate/internal/goal/request"
	"github.com/loopx-project/loopx-migrate/internal/goal/storeops"
	"github.com/loopx-project/loopx-migrate/internal/status/reconcile"
	"github.com/loopx-project/loopx-migrate/internal/status/states"
	"github.com/loopx-project/loopx-migrate/internal/store/diagnosis"
	"github.com/loopx-project/loopx-migrate/internal/system/lockfile"
	"github.com/loopx-project/loopx-migrate/internal/system/pathname"
	"github.com/loopx-project/loopx-migrate/internal/text/human"
)

// Identity returns the store identity of every local copy of a Goal. It must never change: it lets a later command
// continue the file, and keeps that command from writing to any other store.
func Identity(goal string) authority.Identity {
	return storeops.MintIdentity(authority.KindSQLite, goal, "local copy")
}

// Progress is the state of a copy after a poll.
type Progress struct {
	Copied authority.Cursor // the last commit that was read back from the file
	Server authority.Cursor // the server's newest commit at its last answer
	Waits  string           // why the last poll has not succeeded, or ""
}

// Run previews a copy into the file r.To.Path, or keeps it current until ctx ends or r.For has passed.
func Run(ctx context.Context, f *cutover.Flow, r request.Request, show func(Progress)) (cutover.Result, error) {
	c := newCopier(f.Goal(), r.To.Path)
	if err := f.Permitted(ctx, r); err != nil {
		return cutover.Result{}, err
	}
	if err := c.checkFile(ctx); err != nil {
		return cutover.Result{Next: adviseRetry(r, err)}, err
	}
	if err := c.checkServer(ctx); err != nil {
		return cutover.Result{Next: c.adviseAfterFailure(err)}, err
	}
	plan := c.makePlan(r)
	if !r.Execute {
		return f.PreviewCopy(r, plan)
	}
	if err := cutover.CheckSamePlan(plan, r); err != nil {
		return cutover.Result{}, err
	}
	lock, err := lockFile(ctx, c.file.Path, "file")
	if err != nil {
		return cutover.Result{}, err
	}
	err = errors.Join(c.follow(ctx, r.For, show), lock.Release())
	return c.buildResult(r, err), err
}

// lockFile excludes other copies from a path. what names the thing that they would share.
func lockFile(ctx context.Context, path, what string) (*lockfile.Lock, error) {
	realPath := pathname.Resolve(path, "") // a link must lead to the same lock
	lock, err := lockfile.AcquireKernel(ctx, realPath, pollInterval, "loopx-migrate import --follow")
	if _, isBusy := errors.AsType[*lockfile.BusyError](err); isBusy {
		err = failure.Refuse(failure.KindUnreachable, "lock_timeout", "another process already keeps this %s current", what).
			WithRemedy("stop that process, or give --to another " + what)
	}
	return lock, err
}

// checkFile refuses a path at which no copy may be begun or continued.
func (c *copier) checkFile(ctx context.Context) error {
	if pathname.Resolve(c.file.Path, "") == pathname.Resolve(c.g.Place.Database(), "") {
		return failure.Refuse(failure.KindRefused, "target_not_standalone", "a copy does not go to LoopX's default location").
			WithRemedy("give --to a new file, such as sqlite:copy.sqlite")
	}
	if folder := filepath.Dir(c.file.Path); !pathname.Exists(folder) {
		return failure.Refuse(failure.KindRefused, "folder_missing", "the folder %s does not exist", folder).
			WithRemedy(backup.MissingFolderRemedy)
	}
	// Opening it for writing refuses anything else, except a copy whose creation was interrupted.
	found, err := c.g.Stores.Glance(ctx, c.file)
	failed, _ := errors.AsType[*authority.Error](err)
	switch {
	case failed != nil && failed.Field == "metadata.goal_id":
		return failure.Refuse(failure.KindRefused, "foreign_store", "%s belongs to another Goal", c.file.Path).
			WithRemedy("give --to a file for each Goal, or a folder for all")
	case err == nil && found.Identity != c.file.Identity:
		return failure.Refuse(failure.KindRefused, "foreign_store", "%s is a store that --follow has not written", c.file.Path).
			WithRemedy("move that file away, or give --to another path")
	}
	return c.g.CheckCopyTarget(c.file)
}

// checkServer refuses a database in which the agents do not commit. A copy of it would only look current.
func (c *copier) checkServer(ctx context.Context) error {
	var now authority.Glance
	server, err := c.locateServer()
	if err == nil {
		now, err = c.askServer(ctx, server)
	}
	_, isPaused := errors.AsType[pausedError](err)
	switch {
	case err != nil && !isPaused:
		return err
	case now.Standby:
		return diagnosis.StandbyError(now)
	}
	return c.checkIsAgentsDatabase(ctx)
}

func (c *copier) checkIsAgentsDatabase(ctx context.Context) (err error) {
	c.checkedRecord = c.readRecordedURL()
	c.database, err = reconcile.CompareWithAgentsDatabase(ctx, c.g, c.server)
	return err
}

func (c *copier) readRecordedURL() string {
	host, _ := c.g.Folder.LoadHost() // the check of the database reports an unreadable record
	return host.Postgres
}

func (c *copier) makePlan(r request.Request) cutover.Plan {
	return cutover.Plan{
		SchemaVersion: cutover.PlanSchema,
		Command:       r.Command,
		GoalID:        c.file.Goal,
		OperationID:   r.OperationID,
		Source:        cutover.PlanSide{Kind: authority.KindPostgreSQL},
		Target: cutover.PlanSide{
			Kind:      c.file.Kind,
			Identity:  c.file.Identity,
			Elsewhere: true,
			Place:     r.To.LocationDigest(),
		},
		Effects: []string{
			"compare the file with the server, and copy the commits that it lacks",
			"copy and read back each new commit, until this command is stopped",
			human.StepKeepAuthority,
		},
	}
}

func (c *copier) buildResult(r request.Request, err error) cutover.Result {
	copied := c.verified.End.Cursor
	result := cutover.Result{
		Command:     r.Command,
		Status:      "done",
		OperationID: r.OperationID,
		Facts: map[string]string{
			"copied_through": copied.String(),
			"source_cursor":  c.serverEnd.String(),
			"behind":         strconv.FormatUint(uint64(max(c.serverEnd, copied)-copied), 10),
		},
	}
	if err == nil {
		if c.waitsFor != nil {
			text := "the copy may lack later commits, since " + diagnosis.Describe(c.waitsFor)
			result.Notes = []cutover.Note{{Label: "Warning", Text: text}}
		}
		if c.unrecorded != nil && !errors.Is(c.unrecorded, context.Canceled) {
			result.Notes = append(result.Notes, cutover.Note{Label: "Warning", Text: c.describeUnrecorded()})
		}
		return result
	}
	result.Status = "ended"
	result.Next = c.adviseAfterFailure(err)
	switch {
	case errors.Is(err, errFileReplaced):
		return cutover.Result{Next: adviseRetry(r, err), Effect: "nothing more was copied"}
	case copied == 0:
		return cutover.Result{Next: result.Next}
	}
	result.Effect = "the file keeps its commits, through cursor " + copied.String()
	return result
}

func (c *copier) describeUnrecorded() string {
	return "`status` cannot name the copy, since " + copyrecord.File + " was not written: " + c.unrecorded.Error()
}

func adviseRetry(r request.Request, err error) []states.NextStep {
	need := cmp.Or(failure.AsRefusal(err).Remedy, "give --to a file on a local disk")
	return []states.NextStep{states.Position{}.Remedy(need, r)}
}

// adviseAfterFailure replaces the advice of the reason codes that the copy shares with migrations.
func (c *copier) adviseAfterFailure(err error) []states.NextStep {
	next := request.Request{Command: "status"}
	refusal := failure.AsRefusal(err)
	switch {
	case errors.Is(err, errServerBehind):
		next = request.Request{Command: "restore", Backup: c.file.Path}
	case refusal.Reason != "history_rewritten" && refusal.Reason != "authority_changed":
		return nil
	}
	return []states.NextStep{states.Position{}.Remedy(refusal.Remedy, next)}
}
