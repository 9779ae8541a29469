package main

import (
	"cmp"
	"context"
	"errors"
	"strings"

	migrate "github.com/loopx-project/loopx-migrate"
	"github.com/loopx-project/loopx-migrate/internal/cli/output"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/goal/locate"
	"github.com/loopx-project/loopx-migrate/internal/goal/request"
	"github.com/loopx-project/loopx-migrate/internal/postgres/pgurl"
	"github.com/loopx-project/loopx-migrate/internal/status/health"
	"github.com/loopx-project/loopx-migrate/internal/status/preflight"
	"github.com/loopx-project/loopx-migrate/internal/status/states"
	"github.com/loopx-project/loopx-migrate/internal/store/login"
	"github.com/loopx-project/loopx-migrate/internal/store/pgstore"
)

// The Go API runs the preflight of each request. This file connects the commands that are no requests.

// typedRequest returns as much of the typed command as selects its preflight rule.
func (e *env) typedRequest() request.Request {
	name := cmp.Or(strings.Join(e.typed.Words, " "), e.declared.Name)
	return request.Request{Command: name, HandOver: e.typed.Has("hand-over")}
}

// refuseGuessedGoal keeps a command from changing another project's Goal. goal is nil if none was found.
func (e *env) refuseGuessedGoal(c locate.Choice, goal *migrate.Goal) error {
	isNamed := cmp.Or(c.GoalID, c.Registry, c.RuntimeRoot, c.StateFile) != "" || e.typed.Has("from", "left", "right")
	if isNamed || preflight.RuleOf(e.typedRequest()).Goal != preflight.Refuse {
		return nil
	}
	if files := e.findUnlistedProject(c); len(files) > 0 && e.declared.BeginsMigration {
		return e.refuseUnlistedFile(failure.KindUsage, locate.GoalOpen, files[0]) // it says how to register that Goal
	}
	if goal == nil {
		return nil
	}
	around, _ := e.readSurroundings() // the Goal was found with them
	return preflight.AskGoal(around, goal.Found.GoalID, goal.Flow.Registration.Project)
}

// explainFailure has the preflight name the cause of a reader's failure, and keeps a wrong --postgres out of the
// commands that are printed.
func (e *env) explainFailure(ctx context.Context, a *output.Answer, err error) (*output.Answer, error) {
	if err != nil && e.hasFailedUnexamined(err) {
		flow := e.goal.Flow
		err = preflight.Failure{
			Goal:      flow.Goal(),
			LoopX:     flow.LoopX,
			Request:   e.typedRequest(),
			Err:       err,
			OnlyReads: !e.typed.Has("to", "arms", "right"),
		}.NameCause(ctx)
		if input := preflight.FindWrongDatabase(err); input != nil {
			a = e.answerOfWrongDatabase(a, input)
		}
	}
	if input, is := errors.AsType[*login.ShellError](err); is && (input.IsURLTyped || input.OnlyHookLogsIn) {
		e.typed = e.typed.Without("postgres")
	}
	return a, err
}

// hasFailedUnexamined reports whether a command has failed on the Goal's own stores, without asking the preflight.
func (e *env) hasFailedUnexamined(err error) bool {
	refusal := failure.AsRefusal(err)
	_, isExplained := errors.AsType[*login.ShellError](err)
	namesStore := len(e.typed.Arguments) > 0 || e.typed.Has("from", "left", "server") || pgurl.Is(e.typed.Value("to"))
	if e.goal == nil || isExplained || namesStore || e.outcome.Rehearsal != nil || refusal.Kind == failure.KindUsage {
		return false
	}
	onlyReads := e.declared.ChangesNoGoal || e.declared.ReadsWithHookLogin
	return (onlyReads && e.outcome.Health.Answer == "") || refusal.Reason == string(pgstore.ReasonDSN)
}

// answerOfWrongDatabase shows nothing of what a command has read in another database. Scripts keep its facts.
func (e *env) answerOfWrongDatabase(own *output.Answer, input *login.ShellError) *output.Answer {
	a := &output.Answer{Goal: e.globals.GoalID}
	if own != nil {
		a.Facts = own.Facts
	}
	if h := e.outcome.Health; h.Answer != "" {
		h.Summary = health.WithheldVerdict(a.Goal)
		a.Fact("health", h)
	}
	a.SetNext(output.NextStep{Argv: output.Previewed(e.retry().Argv()), Need: input.Remedy})
	return a
}

// adviseNewAddress makes recording url the next step. No request can say that, since it applies to all Goals.
func (e *env) adviseNewAddress(a *output.Answer, s *health.Status, url string) {
	const need = "wait for any failover to finish, and make sure that the database has moved to this address for good"
	s.Next = []states.NextStep{s.Position.Remedy(need, request.Request{Command: request.CommandAdopt})}
	e.typed = e.typed.Without("postgres", "goal-id")
	e.commandFormatter().SetNext(a, s.Next, false)
	a.InsertFlags([]string{"--all", "--postgres", url})
}
