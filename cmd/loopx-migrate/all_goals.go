package main

import (
	"context"
	"path/filepath"
	"slices"
	"time"

	"github.com/urfave/cli/v2"

	migrate "github.com/loopx-project/loopx-migrate"
	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/cli/dialog"
	"github.com/loopx-project/loopx-migrate/internal/cli/output"
	"github.com/loopx-project/loopx-migrate/internal/cli/render"
	"github.com/loopx-project/loopx-migrate/internal/cli/screen"
	"github.com/loopx-project/loopx-migrate/internal/engine/cutover"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/failure/hold"
	"github.com/loopx-project/loopx-migrate/internal/format/registry"
	"github.com/loopx-project/loopx-migrate/internal/goal/discovery"
	"github.com/loopx-project/loopx-migrate/internal/goal/locate"
	"github.com/loopx-project/loopx-migrate/internal/goal/request"
	"github.com/loopx-project/loopx-migrate/internal/system/pathname"
	"github.com/loopx-project/loopx-migrate/internal/text/cmdline"
	"github.com/loopx-project/loopx-migrate/internal/text/reason"
	"github.com/loopx-project/loopx-migrate/rehearsal"
)

func allFlag() cli.Flag {
	return &cli.BoolFlag{Name: "all", Usage: "every Goal of this machine, or of the registry that --registry names"}
}

// isBatch reports whether --all repeats the command for each Goal.
func (e *env) isBatch(c *cli.Context) bool { return c.Bool("all") && e.declared.ActionForAll != nil }

// runForAllGoals runs a command with --all.
func (e *env) runForAllGoals(ctx context.Context, c *cli.Context, g globals) (*output.Answer, error) {
	if c.IsSet("rehearsal") {
		return e.adviseRehearsedGoal(c.String("rehearsal")), usageError("flags_exclude", "--rehearsal applies to one Goal: give --goal-id in place of --all")
	}
	forOneGoal := []string{"goal-id", "state-file", "operation-id", "watch", "every"}
	if !e.declared.ShowsDetailsForAll {
		forOneGoal = append(forOneGoal, "details")
	}
	for _, name := range forOneGoal {
		if e.typed.Has(name) {
			return nil, usageError("flags_exclude", "--%s applies to one Goal and cannot be combined with --all", name)
		}
	}
	g.GoalID, g.StateFile = "", "" // a configured default Goal does not limit --all
	return e.declared.ActionForAll(ctx, c, g)
}

// batchAction is the work of a command on several Goals.
type batchAction func(context.Context, *cli.Context, globals, []discovery.Found) (*output.Answer, error)

// forSelectedGoals returns an action that runs a batch for the Goals that --all selects, and names the others.
func (e *env) forSelectedGoals(run batchAction) action {
	return func(ctx context.Context, c *cli.Context, g globals) (*output.Answer, error) {
		ctx, endLoopX := e.shareLoopX(ctx)
		defer endLoopX()
		selected, others, err := e.selectGoals(g.Choice)
		if err != nil && !e.hasNothingToMigrate(g.Choice, err) {
			return e.answerWithOtherGoals(others), err
		}
		a, err := run(ctx, c, g, selected)
		e.nameOtherGoals(a, others)
		return a, err
	}
}

// hasNothingToMigrate reports whether cutover --all has failed to select Goals only because LoopX was never used
// here, as at the first start of a container. Under sudo, or without a home folder, it has looked in the wrong place.
func (e *env) hasNothingToMigrate(c locate.Choice, err error) bool {
	around, unknown := e.readSurroundings()
	isOwnHome := unknown == nil && pathname.Exists(around.Home) && e.getenv("SUDO_USER") == ""
	if !e.declared.BeginsMigration || !isOwnHome || !isMissingRegistry(c, err) || around.Registry != "" {
		return false
	}
	project, _ := registry.Nearest(around.Folder)
	return project == "" && len(e.findUnlistedFiles(c)) == 0
}

func (e *env) showAllStatuses(ctx context.Context, c *cli.Context, g globals) (*output.Answer, error) {
	if c.Bool("strict") {
		return e.checkAllGoalsStrictly(ctx, g)
	}
	return e.forSelectedGoals(e.examineAll)(ctx, c, g)
}

func (e *env) examineAll(
	ctx context.Context, _ *cli.Context, g globals, found []discovery.Found,
) (*output.Answer, error) {
	return e.dialogEnv(g).ExamineAll(ctx, found)
}

func (e *env) moveAll(ctx context.Context, c *cli.Context, g globals, all []discovery.Found) (*output.Answer, error) {
	d, r, err := e.newBatch(c, g)
	var since time.Time
	if err == nil && c.IsSet("since") {
		since, err = parseSince(c.String("since"), e.now())
	}
	if err != nil {
		return nil, err
	}
	a, err := d.MoveAll(ctx, r, since, all)
	if len(all) == 0 && err == nil {
		a.Sentence = "No Goal was found, so nothing was changed. If this user's home folder is not the agents', give --runtime-root."
	}
	return a, err
}

// adviseRehearsedGoal advises the typed command for the one Goal that a rehearsal has tried.
func (e *env) adviseRehearsedGoal(file string) *output.Answer {
	a := &output.Answer{}
	if rehearsed, err := rehearsal.Read(file); err == nil && rehearsed != nil {
		a.Next = e.retry().Without("all").WithGlobal("goal-id", rehearsed.GoalID).Argv()
	}
	return a
}

// checkAllGoalsStrictly runs status --all --strict. It fails if it finds no Goal, since it has then checked nothing.
func (e *env) checkAllGoalsStrictly(ctx context.Context, g globals) (*output.Answer, error) {
	ctx, endLoopX := e.shareLoopX(ctx)
	defer endLoopX()
	selected, others, err := e.selectGoalsFor(discovery.ToMonitor, g.Choice)
	if err != nil {
		return e.answerWithOtherGoals(others), err
	}
	if len(selected) == 0 {
		a := &output.Answer{}
		e.nameOtherGoals(a, others)
		return a, noGoalFoundError("nothing was checked")
	}
	a, err := e.dialogEnv(g).ExamineAll(ctx, selected)
	if a == nil {
		return nil, err
	}
	a.Headline += " " + describeStrictVerdict(err)
	e.nameOtherGoals(a, others)
	return a, err
}

func noGoalFoundError(consequence string) error {
	return failure.Refuse(failure.KindRefused, "goal_not_registered",
		"no Goal was found, so %s", consequence).
		WithRemedy("if this user's home folder is not the agents', give --runtime-root")
}

// newBatch checks every flag before the first Goal is read.
func (e *env) newBatch(c *cli.Context, g globals) (d *dialog.Dialog, r request.Request, err error) {
	if d, err = e.newDialog(c, g); err != nil {
		return nil, r, err
	}
	if r, err = e.parseRequest(c); err != nil {
		return nil, r, err
	}
	for _, a := range r.Accept {
		if _, listed := reason.Lookup(a.Hold); !listed {
			return nil, r, usageError("acceptance_without_hold", "--accept names %s, and there is no such hold", a.Hold)
		}
		// The batch checks that this is one server.
		givesUpServer := r.Command == migrate.Restore && a.Hold == reason.ServerLost && a.Record != ""
		if hold.ByRecord(a.Hold) && !givesUpServer {
			return nil, r, usageError("hold_accepted_by_record", "the hold %s must be accepted for one Goal at a time, without --all", a.Hold)
		}
	}
	if r.Command == request.CommandCutover {
		if r.To, err = g.goalAt(locate.Home{}).ParseTarget(c.String("to")); err != nil {
			return nil, r, err
		}
		if r.To.Kind == authority.KindLegacy {
			const remedy = "run `loopx-migrate rollback --all --confirm` for the Goals that came from Markdown, " +
				"and `loopx-migrate cutover --to markdown --goal-id ID --confirm` for each other one"
			refusal := failure.Refuse(failure.KindUsage, "store_url_invalid", "Markdown files cannot be a target of --all")
			return nil, r, refusal.WithRemedy(remedy)
		}
		if r.To.Kind == "" || r.To.Elsewhere() {
			return nil, r, usageError("target_required",
				"cutover --all needs --to sqlite, --to journal or a PostgreSQL server")
		}
	}
	return d, r, (&cutover.Flow{Actor: g.actor}).Validate(r)
}

// selectGoals returns the Goals that a command with --all may change, and the others that were found.
func (e *env) selectGoals(choice locate.Choice) (selected, others []discovery.Found, err error) {
	return e.selectGoalsFor(discovery.ToChange, choice)
}

// selectGoalsFor searches the home folder only on a machine without a runtime root, where the command has no work
// and other roots are the likely cause.
func (e *env) selectGoalsFor(p discovery.Purpose, c locate.Choice) (selected, others []discovery.Found, err error) {
	around, err := e.readSurroundings()
	if err != nil {
		return nil, nil, err
	}
	selected, others, err = discovery.Select(c, around, p)
	if isMissingRegistry(c, err) && !discovery.IsLocationNamed(c, around) {
		others = discovery.SearchHome(around)
	}
	return selected, others, e.blameUnlistedFile(c, err)
}

// answerWithOtherGoals is the answer of a command that has found no Goal to act on. It is nil without others.
func (e *env) answerWithOtherGoals(others []discovery.Found) *output.Answer {
	if len(others) == 0 {
		return nil
	}
	a := &output.Answer{}
	e.nameOtherGoals(a, others)
	return a
}

// otherGoal is a Goal that a command with --all has left alone.
type otherGoal struct {
	Goal     string   `json:"goal_id,omitempty"` // empty if its registry was not read
	Sentence string   `json:"sentence"`
	Argv     []string `json:"argv,omitempty"`
}

// nameOtherGoals lists the Goals that a command has left alone, each with the same command for that Goal,
// without the global flags in omitted. It adds the project's state files that no registry lists.
func (e *env) nameOtherGoals(a *output.Answer, others []discovery.Found, omitted ...string) {
	unlisted := e.findUnlistedFilesNearby(e.globals.Choice)
	if a == nil || len(others)+len(unlisted) == 0 {
		return
	}
	line := e.typed.Without(omitted...).
		Without("all", "yes", "writers-stopped", "handoff-mode", "accept", "owner", "reason", "execute", "plan-digest", "operation-id")
	writesToFolder := slices.Contains([]string{"export", "import"}, line.Name())
	table, facts := screen.Table{Title: "Not included", Commands: true}, []otherGoal{}
	var offers []screen.Table
	for _, found := range others {
		other := otherGoal{Sentence: found.Excluded}
		if found.Err != nil {
			other.Sentence = failure.AsRefusal(found.Err).Sentence
		}
		if found.Original != "" {
			other.Sentence += "; the Goal belongs to " + e.shortenPath(found.Original)
		}
		if found.Original != "" && render.Moves(e.typed.Name()) {
			other.Sentence += ". " + adviseRehearsalOnCopy(found.ID)
		}
		// In the typed folder, its file could displace that of a Goal with the same id.
		needsOwnFolder := found.IsOutside && found.Set != nil && writesToFolder
		if needsOwnFolder {
			other.Sentence += "; use a folder of its own"
		}
		table.Add(found.ID + ": " + other.Sentence)
		if found.Err == nil && !filepath.IsAbs(found.ID) {
			other.Goal = found.ID
		}
		if found.Set != nil && !needsOwnFolder {
			location, path := "registry", found.Set.Choice.Registry
			if path == "" {
				location, path = "runtime-root", found.Set.Root
			}
			own := line.WithGlobal("goal-id", found.ID).WithGlobal(location, path)
			other.Argv = slices.Concat(e.program, own.Argv())
			if e.declared.hasFlag("confirm") {
				own = own.Without("confirm").With(cmdline.On("confirm"))
			}
			offer := screen.Table{Title: "To do the same for " + found.ID + ":", Commands: true}
			offer.Add(own.Offer(e.program...))
			offers = append(offers, offer)
		}
		facts = append(facts, other)
	}
	for _, file := range unlisted {
		other := otherGoal{Sentence: e.describeWithAdvice(file)}
		table.Add(render.Sentence(other.Sentence))
		facts = append(facts, other)
	}
	if followsPreview := e.asSubcommand != nil && e.typed.Has("execute"); !followsPreview {
		a.Show(table)
		a.Show(offers...)
	}
	a.Fact("other_goals", facts)
}
