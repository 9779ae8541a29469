package output

import (
	"cmp"
	"io"
	"slices"
	"strings"

	"github.com/loopx-project/loopx-migrate/internal/cli/render"
	"github.com/loopx-project/loopx-migrate/internal/cli/screen"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/failure/advice"
	"github.com/loopx-project/loopx-migrate/internal/failure/hold"
	"github.com/loopx-project/loopx-migrate/internal/goal/request"
	"github.com/loopx-project/loopx-migrate/internal/store/diagnosis"
	"github.com/loopx-project/loopx-migrate/internal/system"
	"github.com/loopx-project/loopx-migrate/internal/text/human"
)

// printFailure prints to Stderr the cause of a failure, the Goal's state, one remedy and the next commands.
// Unlike JSON output, it may include paths, because it goes to the operator's own terminal.
func (p Printer) printFailure(a *Answer) error {
	if !a.hasFailureScreen() {
		return nil
	}
	r := a.Refusal
	var text string
	if r.Kind == failure.KindInterrupted {
		text = human.Wrap(a.describeInterruption(), human.Width) + "\n"
	} else {
		problem := screen.Problem{
			Action:  a.describeFailedAction(),
			Cause:   r.Sentence,
			Code:    r.Reason,
			Details: slices.Concat(p.Lines.nameFailedServer(a), describeInnerErrors(r, p.Lines.typed().Has("details")), a.describeHolds()),
			State:   a.describeState(),
			Wrap:    system.Terminal(p.Stderr),
		}
		text = problem.Text(screen.WantColor(a.Color, problem.Wrap))
		if len(a.tablesToPrint()) > 0 {
			text = "\n" + text
		}
	}
	if steps := p.describeRemedyAndSteps(a); steps != "" {
		text += "\n" + steps
	}
	_, err := io.WriteString(p.Stderr, text)
	return err
}

func (a *Answer) hasFailureScreen() bool {
	return a.Refusal != nil && a.Night == nil && !a.isStatusOfSeveralGoals()
}

func (a *Answer) describeFailedAction() string {
	switch r := a.Refusal; {
	case r.Reason == "goals_blocked", r.Reason == "timeout" && r.Kind == failure.KindUnproved:
		return "Incomplete"
	case a.Command == request.CommandCompare && (r.Kind == failure.KindDiffers || r.Reason == "candidate_diverged" || r.Reason == "insufficient_evidence"):
		return strings.TrimSpace("Compared " + a.Goal)
	case a.authorityChanged, r.Reason == "loopx_check_failed" && render.Moves(a.Command):
		return "Moved " + a.Goal + ", but a check failed"
	}
	return render.Failure(a.Command, a.Goal)
}

// nameFailedServer returns a line with the URL of the server that a move could not use, unless the operator typed one.
func (l Lines) nameFailedServer(a *Answer) []string {
	isTyped := slices.ContainsFunc(l.Words, func(word string) bool { return strings.Contains(word, "://") || strings.Count(word, "=") > 1 })
	if isTyped || !render.IsStage(a.Command) || l.Served == nil || diagnosis.Of(a.Refusal.Err).Condition == "" {
		return nil
	}
	if url, _ := l.Served(); url != "" {
		return []string{"server: " + human.Clean(url)}
	}
	return nil
}

func (a *Answer) describeInterruption() string {
	effect := a.Effect
	if a.Facts["effect"] != nil { // the refusal's sentence includes it
		effect = ""
	}
	return joinSentences(render.Sentence(a.Refusal.Sentence), effect, a.sayWhetherAgentsCanWork())
}

// describeState says what a failed command changed, and whether agents can work.
func (a *Answer) describeState() string {
	effect := cmp.Or(a.Effect, exitKinds[a.Refusal.Kind].unchanged)
	if effect == "" && a.wasPreview {
		effect = "Nothing was changed."
	}
	if a.Refusal.Kind == failure.KindUsage {
		return effect
	}
	return joinSentences(effect, a.sayWhetherAgentsCanWork())
}

func joinSentences(sentences ...string) string {
	return strings.Join(strings.Fields(strings.Join(sentences, " ")), " ")
}

// soleHold returns the holds of a failure if they are all of one kind, and no table has more to say about them. The
// failure screen then gives them as its cause.
func (a *Answer) soleHold() (hold.Group, bool) {
	if !a.hasFailureScreen() {
		return hold.Group{}, false
	}
	groups := hold.ByKind(a.Refusal.Holds)
	if len(groups) != 1 || len(a.Tables) > 0 && !slices.ContainsFunc(a.Tables, a.listsOnlyRefusalsHolds) {
		return hold.Group{}, false
	}
	return groups[0], true
}

func (a *Answer) listsOnlyRefusalsHolds(t screen.Table) bool {
	return slices.Equal(t.Summarizes, render.HoldKeys(a.Refusal.Holds))
}

// tablesToPrint returns the tables, without what the failure screen would repeat.
func (a *Answer) tablesToPrint() []screen.Table {
	if _, isCause := a.soleHold(); !isCause {
		return a.tablesWithoutRequiredCure()
	}
	return slices.DeleteFunc(slices.Clone(a.Tables), a.listsOnlyRefusalsHolds)
}

// tablesWithoutRequiredCure omits a hold's remedy if the failure screen gives it as a command.
func (a *Answer) tablesWithoutRequiredCure() []screen.Table {
	if !a.hasFailureScreen() || len(a.Ways) == 0 || listRequiredCures(a, a.Ways[0]) == nil {
		return a.Tables
	}
	obstacle, _ := advice.OnlyObstacle(a.Refusal.Holds)
	remedy := []string{"", render.Sentence(advice.ForHold(obstacle))}
	isRemedy := func(row screen.Row) bool { return slices.Equal(row.Cells, remedy) }
	tables := slices.Clone(a.Tables)
	for i, t := range tables {
		tables[i].Rows = slices.DeleteFunc(slices.Clone(t.Rows), isRemedy)
	}
	return tables
}

// describeHolds returns what neither the refusal's sentence nor a table says of its holds.
func (a *Answer) describeHolds() (lines []string) {
	if group, isCause := a.soleHold(); isCause {
		if !strings.Contains(a.Refusal.Sentence, group.Means()) {
			lines = append(lines, group.Means())
		}
		lines = append(lines, render.HoldSubjects(group)...)
	} else if len(a.Tables) == 0 {
		for _, row := range render.Holds(a.Refusal.Holds, false).Rows {
			lines = append(lines, strings.Join(row.Cells, "  "))
		}
	}
	for i, line := range lines {
		lines[i] = human.Clean(line)
	}
	return lines
}
