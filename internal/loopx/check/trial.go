package check

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/internal/goal/storeops"
	"github.com/loopx-project/loopx-migrate/internal/loopx"
	"github.com/loopx-project/loopx-migrate/internal/store/driver"
	"github.com/loopx-project/loopx-migrate/internal/store/progress"
	"github.com/loopx-project/loopx-migrate/internal/system"
)

// Tries reports whether a move to that kind of store is first tried on a copy.
func (c Checker) Tries(kind authority.Kind) bool {
	return !c.Release.Known() && !c.Installation.SkipCheck && (kind == authority.KindFile || kind == authority.KindSQLite)
}

// Local returns the layout in which to run a trial. For PostgreSQL that is a journal, which suffices to show that
// LoopX can work on the head.
func Local(l loopx.Layout) loopx.Layout {
	if l.Kind == authority.KindPostgreSQL {
		return loopx.Layout{Kind: authority.KindFile, Fence: l.Fence}
	}
	return l
}

// Trial is what LoopX did on a disposable copy.
type Trial struct {
	// Problem is nil if the trial passed.
	Problem *loopx.Problem
	// Untried says which writes the Goal's own rules kept from being tried; "" if none.
	Untried string
}

// Try has LoopX list and work on a disposable copy in the planned layout. The copy holds the head alone, so that its
// cost does not grow with the history. A head that is imported from Markdown is not compared with a Control: LoopX
// has never written to it, so no refusal can be attributed to the Goal's rules.
func (c Checker) Try(ctx context.Context, l loopx.Layout, projection authority.Canonical, imported bool) (t Trial, err error) {
	c.Goal.ReportProgress(progress.Report{Act: "loopx", Arm: string(c.Release)})
	c.Installation = c.Installation.ForGoal(c.Goal.Registration.StateFile, 0)
	l = plannedLayout(l, projection)
	s, err := c.Installation.Isolated(ctx)
	if err != nil {
		return c.trialFromError(ctx, l, err)
	}
	defer storeops.Closing(s, &err)
	work, err := c.runCommandsOnCopy(ctx, s, l, projection)
	if err != nil {
		return c.trialFromError(ctx, l, err)
	}
	if err := c.readBackCopy(ctx, filepath.Join(s.Dir, string(l.Kind)), l.Kind); err != nil {
		return c.trialFromError(ctx, l, err)
	}
	var control *Work
	if !imported && work.Refused() != nil {
		control = c.Control(ctx, s, l, projection)
	}
	if mismatch := work.Compare(control); mismatch != nil {
		return c.trialFromError(ctx, l, &loopx.RunError{Why: mismatch.String()})
	}
	return Trial{Untried: work.Untried()}, ctx.Err()
}

// Control has LoopX work on the same head in another kind of store, to show which refusals come from the Goal's own
// rules. It returns nil if LoopX cannot use that store either.
func (c Checker) Control(ctx context.Context, s *loopx.Session, l loopx.Layout, projection authority.Canonical) *Work {
	other := loopx.Layout{Kind: authority.KindFile, Format: authority.FormatFileV1, Fence: l.Fence}
	if l.Kind == authority.KindFile {
		other = loopx.Layout{Kind: authority.KindSQLite, Selected: true, Fence: l.Fence}
	}
	work, err := c.runCommandsOnCopy(ctx, s, other, projection)
	if err != nil {
		return nil
	}
	return &work
}

// trialFromError turns a failure of LoopX into a Problem. Any other error is returned as an error.
func (c Checker) trialFromError(ctx context.Context, l loopx.Layout, err error) (Trial, error) {
	if _, is := errors.AsType[*loopx.RunError](err); !is || ctx.Err() != nil {
		return Trial{}, cmp.Or(ctx.Err(), err)
	}
	detail := c.Name() + " failed on a disposable copy of the migrated Goal: " + loopx.Explain(err)
	if loopx.Newest.Problem(l) == nil {
		detail += "; LoopX " + string(loopx.Newest) + " is tested and can read this Goal"
	}
	return Trial{Problem: &loopx.Problem{Code: loopx.TrialFailed, Detail: detail}}, nil
}

func (c Checker) runCommandsOnCopy(ctx context.Context, s *loopx.Session, l loopx.Layout, projection authority.Canonical) (Work, error) {
	dir := filepath.Join(s.Dir, string(l.Kind))
	goal, err := c.copyProject(dir, l, Agent)
	if err != nil {
		return Work{}, err
	}
	at, err := c.copyHead(ctx, goal.Place, l, projection)
	if err = errors.Join(err, s.Give(dir)); err != nil {
		return Work{}, err
	}
	d := Driver{Session: s, Goal: goal, Dir: dir}
	listed, err := d.List(ctx)
	if err != nil {
		return Work{}, err
	}
	if refusal := d.Refusal(listed); refusal != "" {
		return Work{}, &loopx.RunError{Why: "todo list answered " + refusal}
	}
	if difference := listed.Difference(l.Kind, at); difference != "" {
		return Work{}, &loopx.RunError{Why: difference}
	}
	return d.Work(ctx, projection)
}

// copyProject writes the copy's registry, state file and writer fence.
func (c Checker) copyProject(dir string, l loopx.Layout, extraAgents ...string) (goal loopx.Goal, err error) {
	from := c.Goal
	place, err := authority.NewPlace(filepath.Join(dir, "runtime"), from.Place.GoalID())
	if err != nil {
		return goal, err
	}
	registry, err := json.Marshal(map[string]any{"goals": []any{map[string]string{"id": place.GoalID(), "status": "active"}}})
	if from.Registration.Path != "" {
		registry, err = system.ReadFile(from.Registration.Path)
	}
	if err != nil {
		return goal, err
	}
	copied := loopx.Copy{Project: filepath.Join(dir, "project"), Place: place, Agents: extraAgents}
	if goal, err = copied.Register(registry); err != nil {
		return goal, err
	}
	for source, to := range map[string]string{from.Registration.StateFile: copied.StateFile(), from.Place.WriterFence(): place.WriterFence()} {
		text, err := system.ReadFile(source)
		if err == nil {
			err = writeFile(to, text)
		}
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return goal, err
		}
	}
	if err := os.MkdirAll(filepath.Dir(place.WriterFence()), 0o700); err != nil {
		return goal, err
	}
	switch writers := (fence.ColdImport{OperationID: Agent}); {
	case l.Kind == authority.KindLegacy, fence.ReadWriterFence(place).State != fence.WriterFenceAbsent:
		return goal, nil
	case l.Fence == fence.WriterFenceSchema:
		return goal, writers.EngageOldest(place)
	default:
		return goal, writers.Engage(place)
	}
}

func writeFile(path string, text []byte) error {
	return errors.Join(os.MkdirAll(filepath.Dir(path), 0o700), os.WriteFile(path, text, 0o600))
}

// copyHead makes the copy's store, with the head as its only commit.
func (c Checker) copyHead(ctx context.Context, place authority.Place, l loopx.Layout, projection authority.Canonical) (at authority.Head, err error) {
	ref := (&storeops.Goal{Place: place}).Ref(l.Kind, driver.AccessWrite)
	ref.Identity, ref.Format = storeops.MintIdentity(l.Kind, place.GoalID(), Agent), l.Format
	if err := os.MkdirAll(filepath.Dir(ref.Path), 0o700); err != nil {
		return at, err
	}
	store, err := c.Goal.Stores.Begin(ctx, ref)
	if err != nil {
		return at, err
	}
	defer storeops.Closing(store, &err)
	applied, err := store.Commit(ctx, authority.CommitRequest{OperationID: Agent, Events: []byte("[]"), Projection: projection, Receipts: []byte("[]")})
	if err == nil && l.Selected {
		err = fence.Select(place, fence.Selection{Provider: l.Kind, GoalID: place.GoalID(), StoreIdentity: ref.Identity})
	}
	return authority.Head{Cursor: applied.Cursor, Revision: applied.Revision, Projection: projection}, err
}
