package main

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/loopx-project/loopx-migrate/answer"
	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/hold"
	"github.com/loopx-project/loopx-migrate/internal/postgres/login"
	"github.com/loopx-project/loopx-migrate/internal/postgres/pgurl"
	"github.com/loopx-project/loopx-migrate/internal/recovery/reconcile"
	"github.com/loopx-project/loopx-migrate/store/pgstore"
)

// blameShell takes the second look after a command has failed without examining the Goal's health, which includes that
// look. It returns the command's answer and error, corrected if they depend on this shell.
func (e *env) blameShell(ctx context.Context, a *answer.Answer, err error) (*answer.Answer, error) {
	if err == nil {
		return a, nil
	}
	refusal := hold.AsRefusal(err)
	shell, isBlamed := errors.AsType[*login.ShellError](err)
	if !isBlamed && e.needsSecondLook(refusal) {
		snapshot, _ := e.goal.Flow.Folder.Load() // the selector may still name the server
		mayConcernRecord := isErrorOfServer(refusal) && !e.typed.Has("to", "arms", "right")
		if !mayConcernRecord && !reconcile.IsInServer(e.goal.Flow.Goal(), snapshot.Manifest) {
			return a, err
		}
		shell = reconcile.CheckDatabase(ctx, e.goal.Flow.Goal(), snapshot.Manifest, reconcile.Symptom{}).Err
		if shell == nil {
			return a, err
		}
		blamed, concernsServer := reconcile.BlameShell(refusal, shell)
		err = blamed
		if concernsServer { // all that the command has found is about another database
			a = &answer.Answer{Goal: e.globals.GoalID}
			if e.outcome.Health.Answer != "" {
				health := e.outcome.Health
				health.Summary = "this command cannot tell whether agents can work on " + a.Goal
				a.Fact("health", health)
			}
			a.SetNext(answer.NextStep{Argv: answer.Previewed(e.retry().Argv()), Need: shell.Remedy})
		}
	}
	if shell == nil {
		return a, err
	}
	if shell.IsURLTyped || shell.OnlyHookLogsIn {
		e.typed = e.typed.Without("postgres") // from the commands that are printed
	}
	return a, err
}

// isErrorOfServer reports whether a command has failed to connect to PostgreSQL, or to read it.
func isErrorOfServer(refusal *hold.Refusal) bool {
	store, ofStore := errors.AsType[*authority.Error](refusal)
	return ofStore && store.Kind == authority.KindPostgreSQL || refusal.Reason == string(pgstore.ReasonDSN)
}

// needsSecondLook reports whether a failure may follow from what a command has read in the Goal's own server.
func (e *env) needsSecondLook(refusal *hold.Refusal) bool {
	namesStore := len(e.typed.Arguments) > 0 || e.typed.Has("from", "left", "server") || pgurl.Is(e.typed.Value("to"))
	onlyReads := e.declared.ChangesNoGoal || e.declared.ReadsWithHookLogin
	isExamined := e.outcome.Health.Answer != ""
	isUnexaminable := refusal.Reason == string(pgstore.ReasonDSN) // a variable of libpq can cause this
	mayConcernServer := onlyReads && !isExamined || isUnexaminable
	isAboutCopies := e.outcome.Rehearsal != nil
	return e.goal != nil && !isAboutCopies && mayConcernServer && !namesStore && refusal.Kind != hold.KindUsage
}

// reasonsAboutLocation are the codes of failures that a wrong registry, runtime root or Goal id can cause.
var reasonsAboutLocation = []string{
	"registry_unreadable", "goal_not_found", "goal_not_registered", "goal_id_required", "runtime_root_required",
	"runtime_root_missing", "two_runtime_roots", "state_file_missing", "state_file_shows_store",
}

// nameOriginsOfLocation adds to a failure which variables or files have chosen the Goal's location.
func (e *env) nameOriginsOfLocation(a *answer.Answer) {
	if !slices.Contains(reasonsAboutLocation, a.Refusal.Reason) {
		return
	}
	var notes []string
	for _, flag := range []string{"registry", "runtime-root", "goal-id", "state-file"} {
		if origin := e.origins[flag]; origin != "" {
			notes = append(notes, fmt.Sprintf("--%s was set by %s", flag, origin))
		}
	}
	if e.getenv("LOOPX_REGISTRY") != "" && e.origins["registry"] == "" && !e.typed.Has("registry", "runtime-root") {
		notes = append(notes, "the registry was set by LOOPX_REGISTRY")
	}
	for _, note := range notes {
		a.Refusal.Err = errors.Join(a.Refusal.Err, errors.New(note))
		if a.Night != nil {
			a.Night.Notes = append(a.Night.Notes, "In this shell, "+note+".")
		}
	}
	a.Warnings = append(a.Warnings, notes...)
}
