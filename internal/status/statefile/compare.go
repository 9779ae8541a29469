package statefile

import (
	"context"
	"errors"
	"io/fs"
	"slices"
	"strings"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/failure/hold"
	"github.com/loopx-project/loopx-migrate/internal/format/markdown"
	"github.com/loopx-project/loopx-migrate/internal/goal/records"
	"github.com/loopx-project/loopx-migrate/internal/goal/storeops"
	"github.com/loopx-project/loopx-migrate/internal/goal/transferlog"
	"github.com/loopx-project/loopx-migrate/internal/loopx/gateway"
	"github.com/loopx-project/loopx-migrate/internal/status/observe"
	"github.com/loopx-project/loopx-migrate/internal/status/reconcile"
	"github.com/loopx-project/loopx-migrate/internal/system"
	"github.com/loopx-project/loopx-migrate/internal/text/cmdline"
	"github.com/loopx-project/loopx-migrate/internal/text/reason"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// Displayed says how the state file compares with the Goal's store.
type Displayed struct {
	// Committed is the newest commit, and Shown the last one that the file shows. They are equal if it is current.
	Committed, Shown authority.Cursor
	Served           bool     // the Goal is in PostgreSQL, where LoopX's commands do not update the file
	Unknown          []string // Todos that are in the file but not in the store
	// Missing is set if the Goal is in Markdown files and the file is missing, so that LoopX cannot read the Goal.
	Missing bool
	// Elsewhere is the revision of the store from which the file was rendered. It is set only if this runtime
	// root lacks that store, so that the file wrongly counts as the authority.
	Elsewhere authority.Revision
	// Remarks describe work that was written outside the authority and obstacles to a rollback,
	// each with advice.
	Remarks []hold.Hold
}

// Pending reports whether the store has commits that the file does not show yet.
func (d Displayed) Pending() bool { return d.Shown < d.Committed }

// Compare compares the state file with the newest commit. Committed is 0 if the file shows no
// commit. The result is nil if there is no authority, or if the file is the authority and nothing
// is wrong with it.
func Compare(ctx context.Context, env *observe.Env) (*Displayed, error) {
	seen, err := env.ReadAuthority(ctx)
	if err != nil || seen.Verdict.Blocked {
		return nil, err
	}
	var head authority.Head
	if env.InStore(seen) {
		if head, err = env.LoadHead(ctx, storeops.QuickReadRef(env.Goal(), seen.Authority())); err != nil {
			return nil, err
		}
	}
	return CompareWithHead(ctx, env, seen, head)
}

// CompareWithHead is [Compare] for a caller that has already read the Goal's state and head.
func CompareWithHead(
	ctx context.Context,
	env *observe.Env,
	seen observe.State,
	head authority.Head,
) (*Displayed, error) {
	state, err := markdown.ReadState(env.Registration.StateFile)
	if !env.InStore(seen) && env.Registration.StateFile != "" {
		if remark := markdownSizeWarnings(env.Goal()); remark != nil {
			return &Displayed{Remarks: remark}, nil
		}
	}
	switch {
	case !env.InStore(seen) && env.Registration.StateFile != "" && errors.Is(err, fs.ErrNotExist):
		return &Displayed{Missing: true}, nil
	case err != nil:
		return warningsDespiteStateFileError(env.Goal(), seen, err)
	case !env.InStore(seen):
		if marks, err := markdown.Watermarks(state); err == nil && len(marks) > 0 {
			return &Displayed{Elsewhere: marks[0].Revision}, nil
		}
		return nil, nil
	}
	d := &Displayed{Served: seen.Authority().Tenant != "", Unknown: markdown.Unknown(state, head.Projection)}
	d.Remarks = findStatusWarnings(ctx, env.Goal(), seen, head)
	if shown, found := storeops.FindRenderedCursor(env.Goal(), seen.Snapshot.Manifest, head); found {
		d.Committed = head.Cursor
		d.Shown = shown
	}
	return d, nil
}

// markdownSizeWarnings returns a warning for status if the Markdown files are too large to migrate.
func markdownSizeWarnings(g *storeops.Goal) []hold.Hold {
	_, err := g.AdmitFiles()
	if limit, is := errors.AsType[*system.LimitError](err); is {
		return []hold.Hold{{
			Code:   reason.FileTooLarge,
			Record: limit.Name,
			Detail: "the Goal is too large to migrate: " + limit.Sentence(),
		}}
	}
	return nil
}

// findStatusWarnings returns the warnings that status shows for a Goal in a journal or database. They report
// work that was written to the Markdown files instead of the store, and obstacles to a rollback.
func findStatusWarnings(ctx context.Context, g *storeops.Goal, seen observe.State, head authority.Head) []hold.Hold {
	m := seen.Snapshot.Manifest
	if m != nil && m.Intent != nil {
		return nil // a command may be replacing the files
	}
	found := storeops.StrayWork(ctx, g, seen.Authority(), head)
	state, _ := markdown.ReadState(g.Registration.StateFile) // checkStateFile reports a file that cannot be read
	var origin []hold.Hold
	if reconcile.ShownCursor(state) > head.Cursor {
		origin, _ = FindLostCommits(ctx, g, seen.Authority(), state) // the store has just been read
	}
	project := cmdline.GoalCommand(ctx, g.Place.GoalID(), "project --confirm")
	for i := range found {
		other, foreign := errors.AsType[*failure.Refusal](storeops.CheckSameProject(g, m))
		switch stray := &found[i]; {
		case foreign:
			stray.Local = other.Err.Error()
			stray.Detail = "the store of this Goal id was made from another project's state file, and LoopX's next write here replaces this project's Todos. " +
				"To keep them, give this Goal another id in its registry"
		case isWrittenByOtherStore(ctx, g, seen, state, head):
			stray.Detail += ". The next write here erases it from the state file"
			origin = []hold.Hold{{
				Code:   ShowsOtherStore,
				Record: "state_file",
				Detail: "another store wrote the state file, as happens when two machines migrate one synced or cloned project. " +
					"Each now has a separate Goal: serve one, and have the other machine join it",
			}}
		case isStateFileMalformed(state): // neither a tested LoopX nor the project command overwrites such a file
			stray.Detail += ". To keep it, add it with loopx todo add"
		case storeops.FilesAreNewer(g, m, authority.DigestOf(head.Projection)):
			stray.Detail += ". LoopX's next write discards it. " +
				"To keep it, run rollback: the store is as it was imported, so the newer files stay"
		case origin == nil && reconcile.ShownCursor(state) > head.Cursor && !gateway.Joined(g.Place):
			stray.Detail += ". LoopX's next write discards it. " +
				"Either this store has lost commits, or another machine's store wrote the file, which this machine should `join`. " +
				"To keep the work, copy the state file now and repeat it. " +
				"Then, or to discard it, run " + project
		default:
			stray.Detail += ". LoopX's next write may discard it. " +
				"To keep it, copy the state file now and repeat the work with a current LoopX. " +
				"Then, or to discard it, run " + project + " and delete added rows that remain"
		}
	}
	return slices.Concat(origin, found, findRollbackObstacles(g, m))
}

// ShowsOtherStore is the reason code of a state file that was rendered from a store that is not here.
const ShowsOtherStore = "state_file_shows_store"

// isWrittenByOtherStore reports whether the state file's watermark is from no store that this runtime root has had.
// It is false where that cannot be told.
func isWrittenByOtherStore(
	ctx context.Context,
	g *storeops.Goal,
	seen observe.State,
	state []byte,
	head authority.Head,
) bool {
	marks, err := markdown.Watermarks(state)
	// Git brings a joined host the serving host's watermarks.
	if err != nil || len(marks) == 0 || gateway.Joined(g.Place) {
		return false
	}
	revision := marks[0].Revision
	cursor := reconcile.ShownCursor(state)
	stores := []manifest.Binding{seen.Authority()}
	for _, m := range records.Manifests(g.Folder, seen.Snapshot.Manifest) {
		stores = append(stores, m.Source, m.Target)
		for _, a := range m.Accepted {
			if a.Hold == hold.IdentityRotated {
				stores = append(stores, manifest.Binding{Identity: authority.Identity(a.Record)})
			}
		}
	}
	for _, transfer := range transferlog.History(g.Folder) {
		stores = append(stores, transfer.Store)
	}
	givenUp, _ := records.ListLostServers(manifest.Open(g.Place)) // status reports a list that cannot be read
	for _, server := range givenUp {
		stores = append(stores, manifest.Binding{Kind: authority.KindPostgreSQL, Identity: server.Identity})
	}
	for _, store := range stores {
		if strings.HasPrefix(string(revision), string(store.Identity)+":") {
			return false
		}
		// A journal's revision does not name its store, so a later one may be that of a lost commit.
		if cursor > head.Cursor && strings.HasPrefix(string(revision), string(store.Kind)+":"+cursor.String()+":") {
			return false
		}
	}
	own, err := observe.LoadCommit(ctx, g, seen, head, cursor)
	if err != nil || own.Revision == revision {
		return false
	}
	_, sameTodos, _ := markdown.Shows(state, own.Projection) // Watermarks has parsed the file
	return !sameTodos
}

// isStateFileMalformed reports whether the state file has a syntax that we cannot render into.
func isStateFileMalformed(state []byte) bool {
	_, err := markdown.Parse(state).Read(markdown.Later)
	return err != nil
}

// warningsDespiteStateFileError returns the warnings that do not depend on the state file, or err if
// there are none.
func warningsDespiteStateFileError(g *storeops.Goal, seen observe.State, err error) (*Displayed, error) {
	found := findRollbackObstacles(g, seen.Snapshot.Manifest)
	if limit, is := errors.AsType[*system.LimitError](err); is {
		found = append(found, hold.Hold{
			Code:   reason.FileTooLarge,
			Record: "state_file",
			Detail: "the state file was not checked: it " + limit.Error(),
		})
	}
	if found == nil {
		return nil, err
	}
	return &Displayed{Remarks: found}, nil
}

func findRollbackObstacles(g *storeops.Goal, m *manifest.Manifest) []hold.Hold {
	if m == nil || m.Phase != manifest.PhasePromoted || m.Final() {
		return nil
	}
	holds := storeops.MountHolds(g, m)
	for i := range holds {
		holds[i].Detail = "rollback is blocked: " + holds[i].Detail
	}
	return holds
}
