package output

import (
	"errors"
	"io/fs"
	"path/filepath"
	"slices"
	"strings"

	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/failure/advice"
	"github.com/loopx-project/loopx-migrate/internal/store/pgstore"
	"github.com/loopx-project/loopx-migrate/internal/text/cmdline"
	"github.com/loopx-project/loopx-migrate/internal/text/reason"
)

// failedCommand is a command that failed without examining a Goal's state.
type failedCommand struct {
	Lines
	answer *Answer
	advice advice.Advice
}

// failureRule is one row in the table that chooses the next step of such a command.
type failureRule struct {
	name    string
	applies func(failedCommand) bool
	step    func(failedCommand) NextStep
	alone   bool // see Answer.Alone
}

// chooseStep returns the step of the first rule that applies.
func (f failedCommand) chooseStep() NextStep {
	rules := slices.Concat(rulesThatCorrectTheCommand(), rulesOfTheCatalogue())
	rule := rules[slices.IndexFunc(rules, func(rule failureRule) bool { return rule.applies(f) })]
	f.answer.Alone = rule.alone
	return rule.step(f)
}

func (f failedCommand) hasReason(code string) bool { return f.answer.Refusal.Reason == code }

func (f failedCommand) knownTenant() string {
	_, tenant := f.Served()
	return tenant
}

// typedOtherPathAsRegistry reports whether a typed --registry names no JSON file, so that repeating it cannot help.
func (f failedCommand) typedOtherPathAsRegistry() bool {
	globals := cmdline.Split(f.Globals)
	return globals.Has("registry") && (filepath.Ext(globals.Value("registry")) != ".json" || errors.Is(f.answer.Refusal, fs.ErrNotExist))
}

// rulesThatCorrectTheCommand returns the rules for failures after which the right command is known.
func rulesThatCorrectTheCommand() []failureRule {
	return []failureRule{
		{name: "the Goal's tenant is known",
			applies: func(f failedCommand) bool {
				return f.hasReason(string(pgstore.ReasonTenant)) && f.Tenant == "" && f.knownTenant() != ""
			},
			step: func(f failedCommand) NextStep {
				return NextStep{Argv: f.typed().WithGlobal("tenant", f.knownTenant()).Argv()}
			}},
		{name: "an acceptance was not filled in",
			applies: func(f failedCommand) bool {
				return f.hasReason(Unowned) && slices.Equal(AddPlaceholders(f.Words), f.Words)
			},
			step: func(f failedCommand) NextStep { return NextStep{Argv: f.Words, Need: "fill in --owner and --reason"} }},
		{name: "an acceptance lacks its owner or reason",
			applies: func(f failedCommand) bool { return f.hasReason(Unowned) },
			step:    func(f failedCommand) NextStep { return NextStep{Argv: AddPlaceholders(f.Words)} }},
		{name: "there was no preview",
			applies: func(f failedCommand) bool { return f.hasReason("plan_required") },
			step:    previewAgain},
		{name: "the Goal's state file must be registered first",
			applies: func(f failedCommand) bool {
				return f.hasReason("goal_not_registered") && f.answer.Refusal.Remedy != "" && f.Goal != ""
			},
			step: func(f failedCommand) NextStep {
				return NextStep{Argv: f.typed().Without("yes").Argv(), Need: f.answer.Refusal.Remedy}
			}},
		{name: "a redirection hides the questions",
			applies: func(f failedCommand) bool { return f.hasReason("terminal_required") && f.answer.Refusal.Remedy != "" },
			step:    func(f failedCommand) NextStep { return NextStep{Argv: f.Words, Need: f.answer.Refusal.Remedy} }},
		{name: "there is no terminal for questions",
			applies: func(f failedCommand) bool { return f.hasReason("terminal_required") && f.typed().Has("confirm") },
			step: func(f failedCommand) NextStep {
				const need = "read the preview, which the command prints without --confirm"
				unasked := f.typed().Replace("confirm", cmdline.On("yes"))
				return NextStep{Argv: unasked.Argv(), Need: need, isVerbatim: true, isShownAsPreview: true}
			}},
		{name: "--registry names something else", alone: true,
			applies: func(f failedCommand) bool { return f.hasReason("registry_unreadable") && f.typedOtherPathAsRegistry() },
			step: func(f failedCommand) NextStep {
				const need = "change to the project's folder, or give --registry its .loopx/registry.json"
				retry := f.typed().WithGlobalsOf(cmdline.Split(f.Globals)).Without("registry", "yes")
				return NextStep{Argv: retry.Argv(), Need: need, isVerbatim: true}
			}},
		{name: "the soak is running already", alone: true,
			applies: func(f failedCommand) bool { return f.hasReason("soak_running") },
			step: func(f failedCommand) NextStep {
				return NextStep{Argv: cmdline.New("soak status", f.typed().Select("dir")...).Argv()}
			}},
	}
}

// rulesOfTheCatalogue returns the rules that follow from the kind of step which the reason code calls for.
func rulesOfTheCatalogue() []failureRule {
	return []failureRule{
		{name: "the command needs more flags",
			applies: func(f failedCommand) bool { return f.advice.Step == reason.Repeat },
			step: func(f failedCommand) NextStep {
				return NextStep{Argv: f.typed().With(cmdline.SplitOptions(f.advice.Flags)...).Argv()}
			}},
		{name: "only the user knows the right command", alone: true,
			applies: func(f failedCommand) bool {
				return f.answer.Refusal.Kind == failure.KindUsage || f.advice.Step == reason.Help || f.advice.Step == reason.None
			},
			step: explainReason},
		{name: "another command helps",
			applies: func(f failedCommand) bool {
				needsNoGoal := strings.HasPrefix(f.advice.Command, "pg ")
				return f.advice.Step == reason.Run && (f.Placed || needsNoGoal)
			},
			step: func(f failedCommand) NextStep { return NextStep{Argv: strings.Fields(f.advice.Command)} }},
		{name: "a new operation can succeed", // the same one would only get its stored outcome
			applies: func(f failedCommand) bool { return f.advice.MayPass && f.answer.Refusal.Kind.IsFinal() },
			step:    previewAgain},
		{name: "the same operation can succeed",
			applies: func(f failedCommand) bool { return f.advice.MayPass },
			step:    func(f failedCommand) NextStep { return NextStep{Argv: f.Words} }},
		{name: "status itself has failed",
			applies: func(f failedCommand) bool { return f.Placed && f.answer.Command == "status" },
			step:    func(failedCommand) NextStep { return NextStep{Argv: []string{"inspect"}} }},
		{name: "the Goal is known",
			applies: func(f failedCommand) bool { return f.Placed && !f.typed().Has("left") },
			step:    func(failedCommand) NextStep { return NextStep{Argv: []string{"status"}} }},
		{name: "no command helps", alone: true,
			applies: func(failedCommand) bool { return true },
			step:    explainReason},
	}
}

func previewAgain(f failedCommand) NextStep { return NextStep{Argv: Previewed(f.Words)} }

func explainReason(f failedCommand) NextStep {
	return NextStep{Argv: []string{"explain", f.answer.Refusal.Reason}, hidden: true}
}
