package observe

import (
	"context"
	"slices"

	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/loopx"
	"github.com/loopx-project/loopx-migrate/internal/loopx/check"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// LoopXOfProject returns the LoopX installation that a command would use if it ran in the Goal's project
// folder.
func (env *Env) LoopXOfProject() *loopx.Installation { return env.LoopX.In(env.Registration.Project) }

// FindLoopX locates the installed LoopX and returns a checker for it. The checker's Release is
// empty if LoopX is not installed.
func (env *Env) FindLoopX(ctx context.Context) (check.Checker, error) {
	program, err := env.LoopXOfProject().Find(ctx)
	if err != nil && ctx.Err() == nil {
		err = &failure.Refusal{
			Kind:     failure.KindRefused,
			Reason:   loopx.NotUsable,
			Err:      err,
			Sentence: "the program that --loopx names cannot be used: " + failure.FirstLine(err),
		}
	}
	return check.Checker{Program: program, Installation: env.LoopXOfProject(), Goal: env.Goal()}, err
}

// LoopXHoldSubject returns the RECORD in "--accept CODE:RECORD" for a hold about LoopX. It is normally the
// LoopX release, so that accepting one release accepts no other. The hold about read-only Markdown files uses
// the Goal id instead, because operators' existing scripts pass that value.
func LoopXHoldSubject(code string, release loopx.Release, goal string) string {
	if code == loopx.LegacyReadOnly {
		return goal
	}
	return string(release)
}

// IsLoopXHoldAccepted reports whether the operator accepted a hold about a LoopX release during migration m.
// Once a rollback has begun, only the rollback's own acceptances count.
func IsLoopXHoldAccepted(m *manifest.Manifest, release loopx.Release, code string) bool {
	return m != nil && slices.ContainsFunc(m.Accepted, func(a manifest.Accepted) bool {
		counts := m.Rollback == nil || a.OperationID == m.Rollback.OperationID
		return a.Hold == code && a.Record == LoopXHoldSubject(code, release, m.GoalID) && counts
	})
}

// FindRepairAdvisor returns a checker for the installed LoopX. If there is none, it advises for the newest.
func (env *Env) FindRepairAdvisor(ctx context.Context) check.Checker {
	c, _ := env.FindLoopX(ctx) // the command's own check reports a LoopX that cannot be used
	return c
}
