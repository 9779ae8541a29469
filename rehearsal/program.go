package rehearsal

import (
	"context"
	"errors"
	"io/fs"
	"path/filepath"
	"time"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/goal/storeops"
	"github.com/loopx-project/loopx-migrate/internal/loopx"
	"github.com/loopx-project/loopx-migrate/internal/loopx/check"
	"github.com/loopx-project/loopx-migrate/internal/loopx/commandcheck"
	"github.com/loopx-project/loopx-migrate/internal/store/driver"
	"github.com/loopx-project/loopx-migrate/internal/system"
	"github.com/loopx-project/loopx-migrate/internal/text/reason"
)

// loopXProgram describes the installed LoopX that a rehearsal runs on copies of the arms.
type loopXProgram struct {
	// Path is the program's path, or a name to look up in Search; empty means loopx. A version manager's shim
	// starts the release that it would choose in the source's project.
	Path string
	// Registry is the source's registry. Each copy is registered with the Goal's entry from it. The default
	// is the path of Config.Registration.
	Registry string
	// Search is the PATH in which LoopX and Node.js are looked up; empty means that of this process. From
	// the rest of the environment, LoopX gets only what Python needs to find its packages.
	Search string
	// Patience is the timeout for one command. Zero means one minute, and more for a large Goal.
	Patience time.Duration
}

// installation returns the LoopX installation for the arms' migrations. They consult only the table of
// releases and never run LoopX, because the rehearsal has its own checks.
func (p loopXProgram) installation(project string) *loopx.Installation {
	return (&loopx.Installation{Program: p.Path, Search: p.Search, Timeout: p.Patience, SkipCheck: true}).In(project)
}

// notUsableError returns the refusal for an installed LoopX that cannot be run on the Goal.
func notUsableError(why string, err error) *failure.Refusal {
	return &failure.Refusal{
		Kind:     failure.KindRefused,
		Reason:   loopx.NotUsable,
		Err:      err,
		Sentence: "the installed LoopX cannot be used: " + why,
	}
}

// explainLoopXError returns the refusal for a LoopX that gave no answer, and any other error unchanged.
func explainLoopXError(ctx context.Context, err error) error {
	run, is := errors.AsType[*loopx.RunError](err)
	if !is {
		return err
	}
	refusal := notUsableError(explainRunError(run), run.Err)
	switch {
	case run.TimedOut:
		option := reason.Options(ctx).LoopXTimeout
		return refusal.WithRemedy("allow more time with `" + option + "`, or wait until the machine is less busy")
	case run.GaveUp:
		return refusal.WithRemedy("wait until the machine is less busy")
	}
	return refusal
}

// trial is a LoopX session on a separate copy of an arm, so that LoopX cannot change the arm itself.
type trial struct {
	check.Driver
	run  *run
	at   goalCopy
	kind authority.Kind
	arm  string
	// samples were added to the copy for LoopX's commands to work on.
	samples commandcheck.Samples
}

// newTrial duplicates a copy of the Goal and sets up LoopX for it. prepare, if not nil, can change the
// duplicate first. The duplicate has only the Goal's agents, since another one can change their turns.
func (r *run) newTrial(
	ctx context.Context,
	from goalCopy,
	kind authority.Kind,
	arm, folder string,
	prepare func(*trial) error,
) (_ *trial, err error) {
	t := &trial{run: r, kind: kind, arm: arm}
	if t.at, err = r.duplicateGoalCopy(ctx, from, kind, filepath.Join(r.dir, "loopx-"+folder)); err != nil {
		return nil, err
	}
	if err := r.Guard.Copy(t.at.dir); err != nil {
		return nil, err
	}
	if err := t.upgradeJournalForLoopX(ctx); err != nil {
		return nil, err
	}
	t.Dir = t.at.dir
	if t.Goal, err = t.at.writeRegistry(r.loopxRegistry); err != nil {
		return nil, err
	}
	if prepare != nil {
		if err := prepare(t); err != nil {
			return nil, err
		}
	}
	t.Session, err = r.sessionFor(ctx, t.at, kind)
	return t, err
}

// remove frees the memory of a trial that has ended, and its disk space unless the copies are kept.
func (t *trial) remove() {
	if t.run.needsOwnSession(t.kind) {
		_ = t.Session.Close() // the rehearsal's end closes it again, and reports a failure
	}
	if !t.run.Keep {
		_ = system.RemoveAll(t.Dir) // what remains goes with the rehearsal's folder
	}
}

// register is writeRegistry for a copy that takes trial writes, which also lists check.Agent.
func (c goalCopy) register(source []byte, agents ...string) (loopx.Goal, error) {
	return c.writeRegistry(source, append([]string{check.Agent}, agents...)...)
}

// writeRegistry creates a LoopX registry for a copy, from the Goal's entry in the source's registry. It lists the
// Goal's agents and any further ones.
func (c goalCopy) writeRegistry(source []byte, agents ...string) (loopx.Goal, error) {
	// LoopX binds this file to the path of the source's runtime root, and would refuse every write to the copy.
	if err := system.RemoveAll(filepath.Join(c.place.ShadowManagement(), "state.json")); err != nil {
		return loopx.Goal{}, err
	}
	described := loopx.Copy{
		Project:   filepath.Join(c.dir, "project"),
		Place:     c.place,
		EventLogs: c.registration.EventLogs,
		Agents:    agents,
	}
	return described.Register(source)
}

func (t *trial) loadHead(ctx context.Context) (authority.Head, error) {
	return storeops.Query(ctx, t.run.Stores, t.run.storeRef(t.at, t.kind, driver.AccessReadOnly), authority.History.Load)
}

// explainRunError omits the error for a path, which the screen shows on a line of its own.
func explainRunError(run *loopx.RunError) string {
	if _, hasPath := errors.AsType[*fs.PathError](run); hasPath {
		return run.Why
	}
	return loopx.Explain(run)
}
