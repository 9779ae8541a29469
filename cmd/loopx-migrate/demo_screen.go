package main

import (
	"bytes"
	"context"
	"errors"
	"io"
	"path/filepath"
	"regexp"

	migrate "github.com/loopx-project/loopx-migrate"
	"github.com/loopx-project/loopx-migrate/answer"
	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/cutover"
	"github.com/loopx-project/loopx-migrate/demo"
	"github.com/loopx-project/loopx-migrate/goals"
	"github.com/loopx-project/loopx-migrate/hold"
	"github.com/loopx-project/loopx-migrate/internal/demogoal"
	"github.com/loopx-project/loopx-migrate/internal/faultio"
	"github.com/loopx-project/loopx-migrate/internal/pgserver"
	"github.com/loopx-project/loopx-migrate/internal/screen"
	"github.com/loopx-project/loopx-migrate/internal/system"
)

func demoRegistryPath(dir string) string {
	return filepath.Join(dir, "project", ".loopx", "registry.json")
}

// demoUser simulates the operator's input: it accepts the suggested handoff mode and answers yes to all other
// questions.
type demoUser struct{ screen *bytes.Buffer }

func (o demoUser) Read(p []byte) (int, error) {
	reply := "\n"
	if bytes.HasSuffix(o.screen.Bytes(), []byte("[y/N] ")) {
		reply = "y\n"
	}
	o.screen.WriteString(reply)
	return copy(p, reply), nil
}

// runDemoForPeople is the demo for people. It runs the real commands on a Markdown Goal, without LoopX,
// which may not be installed.
func (e *env) runDemoForPeople(ctx context.Context, t *demo.Teller, dir string, server *pgserver.Cluster) (err error) {
	if err := faultio.MkdirAll(filepath.Join(dir, "runtime"), 0o700); err != nil {
		return err
	}
	set, err := goals.Open(goals.Choice{Registry: demoRegistryPath(dir), GoalID: demogoal.ID}, e.readSurroundings)
	if err != nil {
		return err
	}
	home, err := set.Home(demogoal.ID)
	if err != nil {
		return err
	}
	story := demo.Story{Flow: migrate.At(home, migrate.Options{}).Flow, Target: cutover.Target{Kind: authority.KindSQLite}}
	e.displayRoot, e.cache = dir, &sharedCache{locationShown: true}
	s := &subcommand{parent: e, choice: set.Choice, set: set, typedGlobals: []string{"--loopx=none", "--progress=none"},
		words: []string{cutover.CommandCutover, "--to=sqlite", "--max-stall=1m"}}
	to := "sqlite"
	if server != nil {
		story.ToServer(server)
		s.typedGlobals = append(s.typedGlobals, "--postgres="+story.Flow.Server, "--tenant="+demo.Tenant)
		s.words[1], to = "--to=postgres", "postgres"
		s.addFlags("--accept="+hold.RehearsalMissing, "--owner=demo", "--reason=the Goal is disposable")
	}

	var out bytes.Buffer
	defer func() { err = errors.Join(err, t.Say(out.String())) }()
	out.WriteString("A disposable Goal, with its Todos in " + filepath.Base(home.Registration.StateFile) + ".\n")
	out.WriteString("$ loopx-migrate cutover --to " + to + " --max-stall 1m --confirm\n")
	if err := e.runDemoCommand(ctx, s, &out, &out); err != nil {
		return err
	}
	const todo = "Print shipping labels"
	if err := demogoal.AddTodo(ctx, e.stores, story.Store(), todo); err != nil {
		return err
	}
	out.WriteString("\nAn agent adds \"" + todo + "\". A rollback keeps it (preview left out):\n$ loopx-migrate rollback --confirm\n")
	if err := e.runDemoCommand(ctx, s.withWords(cutover.CommandRollback), &bytes.Buffer{}, &out); err != nil {
		return err
	}
	state, err := system.ReadFile(home.Registration.StateFile)
	out.WriteString("$ grep Print " + filepath.Base(home.Registration.StateFile) + "\n")
	out.Write(regexp.MustCompile(`(?m)^.*Print.*\n`).Find(state))
	out.WriteString("\nFor your own Goals, which your LoopX then checks, run:\n  " + screen.Shell(e.program) + " cutover --all --to sqlite --confirm\n")
	return err
}

// runDemoCommand runs a command as --confirm does. It writes the dialog to questions and the outcome to
// result.
func (e *env) runDemoCommand(ctx context.Context, s *subcommand, questions *bytes.Buffer, result io.Writer) error {
	d := &dialog{out: questions, prompt: newPrompt(demoUser{questions}, questions), shownRows: map[string]bool{},
		ownerAndReasonFlags: []string{"--owner=demo", "--reason=the Goal is disposable"}}
	a, err := d.confirmAndExecute(ctx, s, s.run(ctx))
	if err != nil {
		return err
	}
	if a.Refusal != nil {
		return a.Refusal
	}
	a.Next = nil
	if a.Command == cutover.CommandRollback {
		a.Tables, a.Facts = nil, nil
	}
	return answer.Printer{Stdout: result, Now: e.now}.Text(a)
}
