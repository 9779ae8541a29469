package cutover

import (
	"context"
	"fmt"
	"path/filepath"
	"slices"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/failure/hold"
	"github.com/loopx-project/loopx-migrate/internal/goal/storeops"
	"github.com/loopx-project/loopx-migrate/internal/status/reconcile"
	"github.com/loopx-project/loopx-migrate/internal/store/diagnosis"
	"github.com/loopx-project/loopx-migrate/internal/store/driver"
	"github.com/loopx-project/loopx-migrate/internal/system/atomicfile"
	"github.com/loopx-project/loopx-migrate/internal/text/human"
)

// If SQLite is a Goal's storage target, LoopX keeps an empty database and its selector beside the Markdown files. It
// ignores both until the writer fence is engaged, and `loopx connect` makes whichever is missing. It cannot mend a
// selector without its database, so the selector is always the first to go, and is never put back.

// The codes of what can lie beside Markdown files that are the authority.
const (
	strayJournal  = "journal_not_authority"
	strayDatabase = "database_not_authority"
	straySelector = "provider_preselected"
)

// preselectedStore is a database without commits that lies beside the Markdown files. The zero value means none.
type preselectedStore struct {
	identity    authority.Identity
	hasSelector bool
}

func (s preselectedStore) describe() string {
	const database = "the empty SQLite database beside the Markdown files"
	if s.hasSelector {
		return database + ", and its selector"
	}
	return database
}

// findPreselectedStore examines the files that the codes in strays name. It returns the preselected store among them,
// and a hold for everything else. selected may be nil if strays names no selector.
func (f *Flow) findPreselectedStore(
	ctx context.Context,
	strays []string,
	selected *fence.Selection,
) (found preselectedStore, holds []hold.Hold, err error) {
	if slices.Contains(strays, strayJournal) {
		holds = hold.UnusedStores([]string{strayJournal}, f.Place)
	}
	var database storeops.Verification
	var unreadable error
	if slices.Contains(strays, strayDatabase) {
		g := f.Goal()
		database, unreadable = g.Verify(ctx, g.Ref(authority.KindSQLite, driver.AccessReadOnly), nil, authority.Bookmark{})
		switch {
		case ctx.Err() != nil:
			return found, nil, ctx.Err()
		case unreadable != nil:
			holds = append(holds, f.unreadableDatabaseHold(unreadable))
		case database.End.Cursor != 0:
			holds = append(holds, f.usedDatabaseHold(database.End.Cursor))
		default:
			found.identity = database.Identity
		}
	}
	switch {
	case !slices.Contains(strays, straySelector):
	case unreadable != nil: // it is unknown whose selector this is
	case selected.StoreIdentity == database.Identity:
		found.hasSelector = found.identity != ""
	default:
		return preselectedStore{}, append(holds, f.foreignSelectorHold(*selected)), nil
	}
	return found, holds, nil
}

func (f *Flow) usedDatabaseHold(commits authority.Cursor) hold.Hold {
	return hold.Hold{
		Code:   strayDatabase,
		Record: f.Place.GoalID(),
		Detail: "the Goal is in Markdown files, but a SQLite database beside them has " + human.Count(commits, "commit"),
		Remedy: "if the Markdown files have all of its work, " + f.adviseMovingDatabase(),
		Local:  f.Place.Database() + "*",
	}
}

func (f *Flow) unreadableDatabaseHold(cause error) hold.Hold {
	return hold.Hold{
		Code:   strayDatabase,
		Record: f.Place.GoalID(),
		Detail: "the Goal is in Markdown files, but a SQLite database beside them cannot be read, and may have commits",
		Remedy: "make that database readable or, if it has no work, " + f.adviseMovingDatabase(),
		Local:  f.Place.Database() + "* (" + diagnosis.Describe(cause) + ")",
	}
}

func (f *Flow) adviseMovingDatabase() string {
	return "move any " + f.Place.Rel(f.Place.Selector()) + " and then the database out of the runtime root"
}

func (f *Flow) foreignSelectorHold(selected fence.Selection) hold.Hold {
	return hold.Hold{
		Code:   straySelector,
		Record: f.Place.GoalID(),
		Detail: "the Goal is in Markdown files, but a selector names the store " + string(selected.StoreIdentity) +
			", which is not an empty SQLite database beside them",
		Remedy: "if the Markdown files have all work of that store, move the selector out of the runtime root",
		Local:  f.Place.Selector(),
	}
}

// planStrayFiles adds the quarantine of a preselected store to the plan. It returns a hold for each other journal,
// database or selector next to a Goal in Markdown files, and one if the state file is outside the Goal's project.
func (pl planner) planStrayFiles(ctx context.Context, p *Plan) ([]hold.Hold, error) {
	cleared := map[authority.Kind]string{
		authority.KindFile:   strayJournal,
		authority.KindSQLite: strayDatabase,
	}[p.Target.Kind]
	strays := slices.DeleteFunc(slices.Clone(pl.seen.Verdict.Findings), func(code string) bool {
		return p.clearsTarget && code == cleared
	})
	found, holds, err := pl.f.findPreselectedStore(ctx, strays, pl.seen.Observation.Selector.Selection)
	if found.identity != "" {
		effect := "before the freeze, quarantine " + found.describe() + " (" + string(found.identity) + ")"
		p.Effects = append(p.Effects, effect)
		p.Notes = append(p.Notes, Note{"Quarantine", found.describe()})
	}
	return append(holds, hold.Outside(pl.f.Registration, pl.f.Place.GoalID())...), err
}

// quarantinePreselectedStore examines what lies beside the Markdown files again, and moves a preselected store to the
// quarantine. The caller holds LoopX's locks, and keeps them until the writer fence is engaged.
func (r *run) quarantinePreselectedStore(ctx context.Context) error {
	now, err := r.g.Observe(ctx)
	if err != nil {
		return err
	}
	found, holds, err := r.f.findPreselectedStore(ctx, now.Authority().Findings, now.Selector.Selection)
	if len(holds) > 0 {
		refusal := failure.Refuse(failure.KindRefused, holds[0].Code,
			"a store or selector beside the Markdown files has changed since the preview; nothing was fenced")
		refusal.Holds = holds
		return refusal
	}
	if err != nil || found.identity == "" {
		return err
	}
	// The time keeps the names apart if LoopX makes the files again between two attempts.
	folder := r.f.Folder.Quarantine(r.m.MigrationID)
	prefix := filepath.Join(folder, fmt.Sprintf("preselected-%016x-", r.f.Now().UnixNano()))
	if err := atomicfile.MkdirAll(folder, 0o700); err != nil {
		return err
	}
	if selector := r.f.Place.Selector(); found.hasSelector {
		if err := atomicfile.Move(selector, prefix+filepath.Base(selector)); err != nil {
			return err
		}
	}
	database := r.g.Ref(authority.KindSQLite, driver.AccessWrite)
	database.Identity = found.identity
	quarantined := prefix + filepath.Base(database.Path)
	if err := reconcile.Move(ctx, r.g, database, quarantined); err != nil {
		return err
	}
	r.facts["quarantine"] = r.f.Place.Rel(quarantined)
	return nil
}

// readSelector reads the selector, and counts that of a preselected store as absent. LoopX may write one whenever an
// interrupted command has left the Markdown files writable. It selects no authority, and removing it loses nothing.
func (r *run) readSelector(ctx context.Context) fence.SelectorView {
	selector := fence.ReadSelector(r.f.Place)
	if selector.Selection == nil || fence.ReadWriterFence(r.f.Place).State != fence.WriterFenceAbsent {
		return selector
	}
	if r.m.Selector.Present || !r.g.Endpoint(r.m, storeops.Source).Traits().IsMarkdown {
		return selector
	}
	found, _, err := r.f.findPreselectedStore(ctx, []string{strayDatabase, straySelector}, selector.Selection)
	if err != nil || !found.hasSelector {
		return selector
	}
	return fence.SelectorView{State: fence.SelectorAbsent}
}
