package main

import (
	"bytes"
	"cmp"
	"context"
	"io"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/loopx-project/loopx-migrate/answer"
	"github.com/loopx-project/loopx-migrate/cutover"
	"github.com/loopx-project/loopx-migrate/hold"
	"github.com/loopx-project/loopx-migrate/internal/cli/screen"
	"github.com/loopx-project/loopx-migrate/internal/cli/wording"
	"github.com/loopx-project/loopx-migrate/internal/loopx"
	"github.com/loopx-project/loopx-migrate/internal/postgres/pgurl"
	"github.com/loopx-project/loopx-migrate/internal/stores/storename"
	"github.com/loopx-project/loopx-migrate/internal/verify/notchecked"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// dialog previews commands, asks for what they need, and executes them.
type dialog struct {
	out    io.Writer
	color  string
	prompt *prompt // nil if no questions are asked, as with --yes
	// ownerAndReasonFlags are the --owner and --reason flags for accepted holds.
	ownerAndReasonFlags []string
	wait                time.Duration   // --wait
	effect              string          // what the dialog's extra commands, such as pg install, have changed
	shownRows           map[string]bool // table rows already printed, which a repeated preview omits
	warnings            []string        // those among the rows, for JSON output
	// movesUnasked is set for a move with --yes, whose result follows its preview on the same screen.
	movesUnasked bool

	server      string // the URL of the PostgreSQL server that a move goes to
	tenant      string // the tenant that the operator entered
	offeredHook bool
}

// newDialog checks the flags that go with --confirm, --yes and --all.
func (e *env) newDialog(c *cli.Context, g globals) (*dialog, error) {
	accepting := len(c.StringSlice("accept")) > 0
	switch {
	case c.Bool("confirm") && c.Bool("yes"):
		return nil, usageError("flags_exclude", "--confirm asks and --yes does not; give one of them")
	case c.Bool("execute") || c.IsSet("plan-digest") || c.IsSet("through"):
		return nil, usageError("flags_exclude", "--execute runs an earlier preview and cannot be combined with --confirm, --yes or --all")
	case accepting && c.String("reason") == "":
		return nil, usageError(answer.Unowned, "--accept needs --reason, which is stored in the manifest")
	case c.String("owner") == answer.OwnerToFill || c.String("reason") == answer.ReasonToFill:
		return nil, unfilledPlaceholdersError()
	case !accepting && !c.Bool("confirm") && (c.IsSet("owner") || c.IsSet("reason")):
		return nil, usageError("flag_without_effect", "--owner and --reason go with --accept or --confirm only")
	case c.Bool("confirm") && e.terminal == nil:
		return nil, usageError("terminal_required", "--confirm needs a terminal to ask its questions; in a script, use --yes")
	}
	d := &dialog{out: e.stdout, color: g.color, wait: c.Duration("wait"), shownRows: map[string]bool{}, ownerAndReasonFlags: []string{
		"--owner=" + cmp.Or(c.String("owner"), manifest.Principal()), "--reason=" + cmp.Or(c.String("reason"), "confirmed at the terminal")}}
	d.movesUnasked = c.Bool("yes") && wording.Moves(c.Command.Name)
	if url, _ := storename.URL(c.String("to"), g.postgres); beginsMigration(c) && pgurl.Is(url) {
		d.server = pgurl.Conceal(url)
	}
	if c.Bool("confirm") {
		d.out, d.prompt = e.stderr, newPrompt(e.terminal, e.stderr)
	} else if g.output == outputJSON {
		d.out = io.Discard
	}
	return d, nil
}

// beginsMigration reports whether the command's --to is the target of a migration.
func beginsMigration(c *cli.Context) bool {
	name := c.Command.Name
	return name == cutover.CommandCutover || name == cutover.CommandFreeze || name == cutover.CommandImport && !c.IsSet("from")
}

// runWithConfirmation runs a changing command with --confirm or --yes.
func (e *env) runWithConfirmation(ctx context.Context, c *cli.Context, g globals) (*answer.Answer, error) {
	d, err := e.newDialog(c, g)
	if err != nil {
		return nil, err
	}
	ctx, endLoopX := e.shareLoopX(ctx)
	defer endLoopX()
	s := e.newSubcommand(g.Choice, "confirm", "yes", "owner", "reason")
	if c.IsSet("accept") {
		s.addFlags(d.ownerAndReasonFlags...)
	}
	d.postponeLeaseWait(s)
	preview, err := d.prepareServer(ctx, s, s.run(ctx))
	canMoveInstead := err == nil && leavesServerForReadOnlyFiles(preview)
	if err == nil {
		s, preview = d.offerAbortForRollback(ctx, s, preview)
		preview, err = d.confirmAndExecute(ctx, s, preview)
	}
	e.globals.Choice = s.choice
	if err != nil {
		ended := &answer.Answer{Goal: s.choice.GoalID, Effect: d.describeChangesMade()}
		if refusal := hold.AsRefusal(err); canMoveInstead && refusal.Reason == "not_confirmed" {
			const need = "decide whether the Goal should continue in SQLite"
			ended.Follow(answer.Way{Argv: moveToSQLiteWords(), Need: need})
		}
		e.addStateIfBlocked(ctx, ended)
		return ended, err
	}
	preview.Warnings = d.warnings
	g.Choice = s.choice
	if d.prompt != nil && preview.Refusal == nil {
		d.offerHookAfterCommand(ctx, c, g, s, preview)
	}
	if preview.Refusal != nil && d.effect != "" {
		preview.Effect = d.effect + " " + cmp.Or(preview.Effect, "No Goal was changed.")
	}
	return preview, nil
}

// addStateIfBlocked says that agents are still stopped after a dialog has ended early, and how to end their downtime.
func (e *env) addStateIfBlocked(ctx context.Context, a *answer.Answer) {
	const limit = 4 * time.Second // also after Ctrl-C
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), limit)
	defer cancel()
	flow, err := e.openFlow(e.globals)
	if err != nil {
		return // the command has no Goal
	}
	status, err := flow.Status(ctx)
	if err != nil || status.Nothing || !status.Verdict.Blocked {
		return
	}
	a.Fact("health", status.Health)
	e.commandFormatter().Lead(a, status.Next, false)
}

func (d *dialog) recordChangeMade(sentence string) {
	d.effect = strings.TrimSpace(d.effect + " " + sentence)
}

// describeChangesMade describes what the dialog has changed, for when it ends before its main command is
// executed.
func (d *dialog) describeChangesMade() string {
	if d.effect == "" {
		return ""
	}
	return d.effect + " No Goal was changed."
}

// confirmAndExecute takes a command from its first preview to its result: it resolves holds, asks for
// confirmation, waits for leases if necessary, and executes the plan.
func (d *dialog) confirmAndExecute(ctx context.Context, s *subcommand, preview *answer.Answer) (*answer.Answer, error) {
	for agreed := false; ; agreed = true {
		var err error
		if preview, err = d.resolveHolds(ctx, s, d.previewWithAssumedAnswers(ctx, s, preview)); err != nil {
			return nil, err
		}
		leases := d.leasesToWaitFor(preview)
		if !canExecute(preview) && (leases == nil || agreed) {
			return preview, nil
		}
		if leases != nil {
			preview.Tables = preview.Tables[:1] // omit the holds: the question lists the leases
		}
		d.printNewRows(preview.Tables...)
		if hosts, ok := preview.Facts["hosts"].([]string); ok {
			d.printLine("These hosts must run adopt --all afterwards: " + strings.Join(hosts, ", "))
		}
		if err := d.confirmProject(ctx, preview); err != nil {
			return nil, err
		}
		if !agreed || s.unattested != nil {
			if err := d.confirmMove(ctx, chooseImperative(preview.Command, s.words), leases, s); err != nil {
				return nil, err
			}
		}
		if leases == nil {
			return s.executePreview(ctx, preview), nil
		}
		preview = d.previewAfterLeasesEnd(ctx, s)
	}
}

// chooseImperative returns the words that ask for a command to be executed. words are its flags.
func chooseImperative(command string, words []string) string {
	switch {
	case command != "hook":
		return wording.Imperative(command)
	case slices.Contains(words, "--remove"):
		return "Remove the hook"
	}
	return "Install the hook"
}

// resolveHolds asks about the handoff mode and each kind of hold, and returns a new preview that includes the
// replies. If it offered a rehearsal and that failed, it returns the rehearsal's answer instead.
func (d *dialog) resolveHolds(ctx context.Context, s *subcommand, preview *answer.Answer) (*answer.Answer, error) {
	for d.prompt != nil && (canExecute(preview) || canResolveInteractively(holdsOf(preview))) {
		groups, before := acceptableHoldGroups(holdsOf(preview)), slices.Clone(s.words)
		if s.suggestedMode == "" && len(groups) == 0 {
			break
		}
		d.printNewRows(preview.Tables[:min(1, len(preview.Tables))]...)
		if s.suggestedMode != "" {
			if err := d.chooseHandoffMode(ctx, s); err != nil {
				return nil, err
			}
			if !slices.Equal(before, s.words) {
				groups = nil // the other mode may have other holds
			}
		}
		for _, group := range groups {
			if failed, err := d.resolveHoldGroup(ctx, s, preview, group); failed != nil || err != nil {
				return failed, err
			}
		}
		if slices.Equal(before, s.words) {
			break
		}
		preview = d.previewWithAssumedAnswers(ctx, s, s.run(ctx))
		if len(preview.Tables) > 0 { // the operator has just accepted them
			listsAcceptedHolds := func(row screen.Row) bool { return row.Cells[0] == screen.AcceptedLabel }
			preview.Tables[0].Rows = slices.DeleteFunc(preview.Tables[0].Rows, listsAcceptedHolds)
		}
	}
	return preview, nil
}

func (d *dialog) resolveHoldGroup(ctx context.Context, s *subcommand, preview *answer.Answer, group hold.Group) (failed *answer.Answer, err error) {
	if group.Code == hold.RehearsalMissing {
		switch rehearsed, err := d.offerRehearsal(ctx, s, planOf(preview)); {
		case err != nil || rehearsed != nil && rehearsed.Refusal != nil:
			return rehearsed, err
		case rehearsed != nil:
			return nil, nil
		}
	}
	if yes, err := d.askToAcceptHolds(ctx, s, group); !yes {
		return nil, cmp.Or(err, notConfirmedError())
	}
	s.addFlags(d.acceptanceFlags(group)...)
	return nil, nil
}

// askForConfirmation asks a yes-or-no question, and returns an error unless the reply is yes. With --yes it
// asks nothing.
func (d *dialog) askForConfirmation(ctx context.Context, question string) error {
	if d.prompt == nil {
		return nil
	}
	defer d.printLine("")
	if yes, err := d.prompt.confirm(ctx, screen.Wrap(question, screen.Width-len(" [y/N] y"))); !yes {
		return cmp.Or(err, notConfirmedError())
	}
	return nil
}

func unfilledPlaceholdersError() error {
	return usageError(answer.Unowned, "the command was not filled in: write who is responsible in place of %s, and why in place of %s",
		answer.OwnerToFill, answer.ReasonToFill)
}

func notConfirmedError() error {
	return hold.Refuse(hold.KindRefused, "not_confirmed", "you did not confirm")
}

// printNewRows prints tables without the rows that an earlier preview has shown, or that the result will repeat.
func (d *dialog) printNewRows(tables ...screen.Table) {
	d.warnings = screen.AppendWarnings(d.warnings, tables...)
	earlier := maps.Clone(d.shownRows)
	var fresh []screen.Table
	for _, t := range tables {
		t.Rows = slices.DeleteFunc(slices.Clone(t.Rows), func(row screen.Row) bool {
			key := t.Title + "\n" + strings.Join(row.Cells, "\n")
			d.shownRows[key] = true
			return earlier[key]
		})
		if d.movesUnasked {
			t.Rows = withoutMissingLoopX(t.Rows)
		}
		if len(t.Rows) > 0 {
			fresh = append(fresh, t)
		}
	}
	var text bytes.Buffer
	terminal := screen.Terminal(d.out)
	if err := screen.Tables(&text, fresh, d.out, screen.WantColor(d.color, terminal)); err != nil {
		d.printLine(err.Error())
	} else if text.Len() > 0 {
		d.write(text.String() + "\n")
	}
}

// withoutMissingLoopX removes from a preview's rows that no LoopX was found. It keeps what else that row says, such as
// the release that the Goal will need.
func withoutMissingLoopX(rows []screen.Row) (kept []screen.Row) {
	for _, row := range rows {
		if len(row.Cells) != 2 {
			kept = append(kept, row)
			continue
		}
		if rest, isMissing := notchecked.CutCause(row.Cells[1], loopx.NotOnPath); !isMissing {
			kept = append(kept, row)
		} else if rest != "" {
			kept = append(kept, screen.Row{Cells: []string{row.Cells[0], rest}})
		}
	}
	return kept
}

func (d *dialog) printLine(text string) { d.write(screen.Wrap(text, screen.Width) + "\n") }

// write ignores errors: a closed terminal fails the next question, and a closed pipe must not stop a move.
func (d *dialog) write(text string) { _, _ = io.WriteString(d.out, text) }
