package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/cli/dialog"
	"github.com/loopx-project/loopx-migrate/internal/cli/output"
	"github.com/loopx-project/loopx-migrate/internal/cli/screen"
	"github.com/loopx-project/loopx-migrate/internal/cli/serversetup"
	"github.com/loopx-project/loopx-migrate/internal/engine/assemble"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/failure/hold"
	"github.com/loopx-project/loopx-migrate/internal/goal/demogoal"
	"github.com/loopx-project/loopx-migrate/internal/goal/locate"
	"github.com/loopx-project/loopx-migrate/internal/goal/request"
	"github.com/loopx-project/loopx-migrate/internal/goal/storeops"
	"github.com/loopx-project/loopx-migrate/internal/goal/testwriter"
	"github.com/loopx-project/loopx-migrate/internal/postgres/pgserver"
	"github.com/loopx-project/loopx-migrate/internal/selftest/tour"
	"github.com/loopx-project/loopx-migrate/internal/store/driver"
	"github.com/loopx-project/loopx-migrate/internal/system/faultio"
	"github.com/loopx-project/loopx-migrate/internal/text/cmdline"
	"github.com/loopx-project/loopx-migrate/internal/text/human"
)

const (
	demoRehearsal = "rehearse --arms markdown,journal,sqlite --operations 24"
	// demoMarkdownFolder is the folder of the Goal in Markdown files, inside the demo's.
	demoMarkdownFolder = "markdown"
)

func demoRegistryPath(dir string) string {
	return filepath.Join(dir, "project", ".loopx", "registry.json")
}

// demoTour is the demo for people. It runs the real commands, without LoopX, which may not be installed.
type demoTour struct {
	*env
	teller  *tour.Teller
	dir     string
	command *dialog.Command // selects the Goal
	story   tour.Story
	old     authority.Transaction // a commit from before the migration
}

// demoStep is a command, or else an action of a simulated agent that returns what happened.
type demoStep struct {
	heading, command string
	act              func(context.Context) (string, error)
}

func (e *env) runDemoForPeople(ctx context.Context, t *tour.Teller, dir string, server *pgserver.Cluster) error {
	guide := &demoTour{env: e, teller: t, dir: dir}
	if err := guide.openGoal(dir, tour.Goal); err != nil {
		return err
	}
	journal := guide.story.Flow.Goal().Ref(authority.KindFile, driver.AccessWrite)
	if err := demogoal.LabelPriorities(ctx, e.stores, journal); err != nil {
		return err
	}
	freeze, promote := "freeze --to sqlite", "promote --yes"
	if server != nil {
		guide.story.ToServer(server)
		guide.command.Line = guide.command.Line.WithGlobal("postgres", guide.story.Flow.Server).
			WithGlobal("tenant", tour.Tenant)
		freeze = "freeze --to postgres --accept " + serversetup.NeedsHook + " --owner demo --reason disposable"
		promote += " --accept " + hold.RehearsalMissing + " --owner demo --reason disposable"
	}
	for _, step := range []demoStep{
		{act: guide.introduce},
		{heading: "1. Preview. A command changes nothing until you add --confirm or --yes.", command: freeze},
		{heading: "2. Freeze the journal under a writer fence. Further previews are left out.", command: freeze + " --yes"},
		{act: guide.tryToWrite},
		{heading: "3. Import the whole history.", command: "import --yes"},
		{heading: "4. Check parity: ask both stores the same questions.", command: "compare --yes"},
		{heading: "5. Promote the copy. The command cutover does steps 2 to 5 at once.", command: promote},
		{heading: "6. Work goes on.", act: guide.retryOldOperation},
		{act: guide.addTodo},
		{heading: "7. Roll back by a fenced export, which keeps the new work.", command: "rollback --yes"},
		{act: guide.findTodoInJournal},
		{heading: "8. Rehearse. Three copies, called arms, get the same work and are compared.", act: guide.openMarkdownGoal},
		{command: demoRehearsal},
	} {
		if err := guide.showStep(ctx, step); err != nil {
			return err
		}
	}
	return t.Say("\nFor your own Goals, which your LoopX then checks, run:\n  " + cmdline.Shell(e.program) + " cutover --all --to sqlite --confirm\n")
}

func (d *demoTour) openGoal(dir, id string) error {
	set, err := locate.Open(locate.Choice{Registry: demoRegistryPath(dir), GoalID: id}, d.readSurroundings)
	if err != nil {
		return err
	}
	home, err := set.Home(id)
	if err != nil {
		return err
	}
	d.displayRoot, d.cache = dir, &sharedCache{locationShown: true}
	d.story = tour.Story{
		Flow:   assemble.Flow(home, assemble.Options{}),
		Target: request.Target{Kind: authority.KindSQLite},
	}
	d.command = d.dialogEnv(d.globals).NewCommand(set.Choice, set)
	d.command.Line = cmdline.Line{}.WithGlobal("loopx", "none").WithGlobal("progress", "none")
	return nil
}

func (d *demoTour) showStep(ctx context.Context, step demoStep) (err error) {
	var out bytes.Buffer
	defer func() { err = errors.Join(err, d.teller.Say(out.String())) }()
	if step.heading != "" {
		out.WriteString("\n" + step.heading + "\n")
	}
	if step.act == nil {
		out.WriteString("$ loopx-migrate " + step.command + "\n")
		return d.runCommand(ctx, cmdline.Split(strings.Fields(step.command)), &out)
	}
	happened, err := step.act(ctx)
	if err == nil {
		out.WriteString(human.Wrap(happened, human.Width) + "\n")
	}
	return err
}

// rowsAboutLoopX are the labels of the rows that matter only for a Goal that LoopX works on.
var rowsAboutLoopX = []string{human.LoopXLabel, acceptLaterLabel, notCheckedLabel}

// runCommand prints a command's result without its advice. Of a preview that --yes executes, only a comparison is shown.
func (d *demoTour) runCommand(ctx context.Context, line cmdline.Line, out *bytes.Buffer) error {
	command := d.command.Derive(line.Without("yes"))
	a := command.Run(ctx)
	if a.CanExecute() && line.Has("yes") {
		if a.Command == request.CommandCompare {
			if err := screen.Tables(out, a.Summary(), out, false); err != nil {
				return err
			}
		}
		a = command.ExecutePreview(ctx, a)
	}
	if a.Refusal != nil {
		return a.Refusal
	}
	a.Next, a.Facts = nil, nil
	for i, table := range a.Tables {
		a.Tables[i].Rows = slices.DeleteFunc(table.Rows, func(row screen.Row) bool { return slices.Contains(rowsAboutLoopX, row.Cells[0]) })
	}
	return output.Printer{Stdout: out, Now: d.now}.Text(a.Answer)
}

func (d *demoTour) journal() driver.Ref {
	return d.story.Flow.Goal().Ref(authority.KindFile, driver.AccessReadOnly)
}

func (d *demoTour) introduce(ctx context.Context) (_ string, err error) {
	d.old, err = demogoal.ReadOldCommit(ctx, d.stores, d.journal())
	return "This is a disposable copy of " + tour.Goal + ", a Goal in a JSON journal (file-v0). Every command is really executed. " +
		"LoopX is not needed: its agents are simulated.", err
}

func (d *demoTour) tryToWrite(ctx context.Context) (string, error) {
	_, err := testwriter.Writer{Place: d.story.Flow.Place, Stores: d.stores}.Write(ctx, "demo-frozen")
	if err == nil {
		return "", errors.New("the fence did not refuse the demo's write")
	}
	if refusal := failure.AsRefusal(err); refusal.Kind == failure.KindRefused {
		return screen.Coded("An agent tries to write, and is refused", refusal.Reason), nil
	}
	return "", err
}

func (d *demoTour) retryOldOperation(ctx context.Context) (string, error) {
	receipt, err := demogoal.Retry(ctx, d.stores, d.story.Store(), d.old)
	return fmt.Sprintf("An agent retries the old operation %s. It is not applied again: %s answers with the original receipt, of commit %s.",
		d.old.OperationID, d.story.Target.Kind.Called(), receipt.Cursor), err
}

const demoTodo = "Print shipping labels"

func (d *demoTour) addTodo(ctx context.Context) (string, error) {
	return fmt.Sprintf("An agent adds the Todo %q.", demoTodo), demogoal.AddTodo(ctx, d.stores, d.story.Store(), demoTodo)
}

func (d *demoTour) findTodoInJournal(ctx context.Context) (string, error) {
	head, err := storeops.Query(ctx, d.stores, d.journal(), authority.History.Load)
	if err == nil && !bytes.Contains(head.Projection, []byte(demoTodo)) {
		err = errors.New("the journal lacks the demo's Todo")
	}
	return fmt.Sprintf("The journal now has %q, in commit %s.", demoTodo, head.Cursor), err
}

func (d *demoTour) openMarkdownGoal(context.Context) (string, error) {
	dir := filepath.Join(d.dir, demoMarkdownFolder)
	if err := errors.Join(demogoal.Unpack(demogoal.Markdown, dir), faultio.MkdirAll(filepath.Join(dir, "runtime"), 0o700)); err != nil {
		return "", err
	}
	return "In another project, " + demogoal.ID + " has its Todos in ACTIVE_GOAL_STATE.md.", d.openGoal(dir, demogoal.ID)
}
