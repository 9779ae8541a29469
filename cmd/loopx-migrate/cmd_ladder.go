package main

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"os/exec"
	"slices"
	"strings"

	"github.com/urfave/cli/v2"

	"github.com/loopx-project/loopx-migrate/internal/cli/config"
	"github.com/loopx-project/loopx-migrate/internal/cli/output"
	"github.com/loopx-project/loopx-migrate/internal/cli/render"
	"github.com/loopx-project/loopx-migrate/internal/cli/screen"
	"github.com/loopx-project/loopx-migrate/internal/evidence"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/loopx"
	"github.com/loopx-project/loopx-migrate/internal/selftest/ladder"
)

func (e *env) ladderCommand() *command {
	return &command{
		Name:  "ladder",
		Usage: "test this program's guarantees on this machine",
		Description: "Each claim is pass, fail, unverified (its environment is missing, or a simulated writer replaced\n" +
			"LoopX) or pending (not built). Works on disposable copies; exits with 0 only if all pass, except\n" +
			"the one that only make crash can test.",
		Flags: []cli.Flag{
			&cli.StringSliceFlag{Name: "only", Usage: "claims whose id begins with this `ID` (repeatable)"},
			&cli.StringFlag{Name: "with-loopx", Usage: "LoopX's own program `PATH`, to be the writer behind the fence"},
			&cli.BoolFlag{Name: "allow-unverified", Usage: "claims that could not be tried here do not count"},
			&cli.BoolFlag{Name: "allow-pending", Usage: "claims that are not built do not count"},
		},
		Action: e.newAction(e.ladder),

		ChangesNoGoal: true,
	}
}

func (e *env) ladder(ctx context.Context, c *cli.Context, _ globals) (*output.Answer, error) {
	selected, unknown, err := ladder.Select(c.StringSlice("only"))
	switch {
	case err != nil:
		return nil, err
	case unknown != "":
		return nil, usageError("unknown_claim", "no claim's id begins with %q; ladder --output json lists them all", unknown)
	}
	loopx := loopx.FoundProgram{Name: loopx.NameLoopX, Path: c.String("with-loopx")}
	if loopx.Path != "" {
		if loopx.Path, err = exec.LookPath(loopx.Path); err != nil {
			return nil, failure.Unreachable("loopx_unreachable", "--with-loopx names no program", err)
		}
		loopx.Ask(ctx)
	}
	l, err := e.newLadder(loopx.Path)
	if err != nil {
		return nil, err
	}
	with, err := ladder.Observe(ctx, buildEnvironment())
	with.LoopX = loopx.Version
	all := l.Climb(ctx, selected, func(done int) {
		e.progress.Watch(screen.Sign{Act: "trying", Rows: "claims", Done: uint64(done), Total: uint64(len(selected))})
	})
	private, unread := l.Private()
	err = errors.Join(err, unread, l.Close())
	if stopped := ctx.Err(); errors.Is(stopped, context.Canceled) {
		return nil, &failure.Refusal{
			Kind:     failure.KindInterrupted,
			Reason:   "interrupted",
			Err:      errors.Join(stopped, err),
			Sentence: "the ladder was stopped and gives no result; its disposable copies are gone",
		}
	}
	if err := errors.Join(err, ctx.Err()); err != nil {
		return nil, err
	}
	return ladderAnswer(all, with, private, c.Bool("allow-unverified"), c.Bool("allow-pending"))
}

// newLadder sets up the self-test, which the ladder command runs against this program.
func (e *env) newLadder(loopx string) (*ladder.Ladder, error) {
	return ladder.New(ladder.Ladder{
		Program:     e.runInProcess,
		Path:        e.executablePath,
		Environment: childEnvironment(),
		LoopX:       loopx,
		Stores:      e.stores,
		Operation:   e.newOperationID,
		Fill:        strings.NewReplacer(output.OwnerToFill, "ladder", output.ReasonToFill, "the goal is disposable"),
	})
}

// runInProcess runs a command in this process, as if its only environment variables were those in
// environment. Configuration files are ignored unless environment says otherwise.
func (e *env) runInProcess(ctx context.Context, environment, args []string, stdout, stderr io.Writer) int {
	own := newEnv("loopx-migrate", stdout, stderr)
	own.program, own.executablePath, own.now, own.random = e.program, e.executablePath, e.now, e.random
	own.getenv = func(name string) string {
		for _, entry := range environment {
			if value, found := strings.CutPrefix(entry, name+"="); found {
				return value
			}
		}
		if name == config.Variable("config") {
			return config.Off
		}
		return ""
	}
	return own.run(ctx, args)
}

// ladderAnswer builds the answer from the self-test's results. Like evidence, they are first scanned for
// private data, and no flag disables that.
func ladderAnswer(all []ladder.Result, with ladder.Circumstances, private evidence.Private, allowUnverified, allowPending bool) (*output.Answer, error) {
	text, err := json.Marshal([]any{all, with})
	if err != nil {
		return nil, err
	}
	if err := private.Scan("ladder.json", text); err != nil {
		return nil, err
	}
	sum := ladder.Add(all)
	a := &output.Answer{Status: output.Done, Sentence: sum.Sentence(), Headline: sum.Sentence()}
	a.Fact("claims", all, "counts", sum, "tried_with", with)
	a.Show(render.Claims(all))
	if sum[ladder.Fail] > 0 { // for the report to the maintainers
		a.Show(render.TriedWith(with))
	}
	testableHere := func(r ladder.Result) bool { return r.State == ladder.Unverified && r.TestedBy == "" }
	testedAllItCan := sum[ladder.Pass] > 0 && !slices.ContainsFunc(all, testableHere)
	if err := sum.Verdict(allowUnverified || testedAllItCan, allowPending); err != nil {
		a.Headline = "These claims did not pass:" // the error has the counts
		return a, err
	}
	return a, nil
}
