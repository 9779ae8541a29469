package answer

import (
	"errors"
	"io/fs"
	"path/filepath"
	"slices"
	"strings"

	"github.com/loopx-project/loopx-migrate/hold"
	"github.com/loopx-project/loopx-migrate/internal/failure/advice"
	"github.com/loopx-project/loopx-migrate/internal/failure/reason"
	"github.com/loopx-project/loopx-migrate/store/pgstore"
)

// failure is a command that failed without examining a Goal's state.
type failure struct {
	Lines
	answer *Answer
	advice advice.Advice
}

// failureRule is one row in the table that chooses the next step of such a command.
type failureRule struct {
	name    string
	applies func(failure) bool
	step    func(failure) Way
	alone   bool // see Answer.Alone
}

// chooseStep returns the step of the first rule that applies.
func (f failure) chooseStep() Way {
	rules := slices.Concat(rulesThatCorrectTheCommand(), rulesOfTheCatalogue())
	rule := rules[slices.IndexFunc(rules, func(rule failureRule) bool { return rule.applies(f) })]
	f.answer.Alone = rule.alone
	return rule.step(f)
}

func (f failure) hasReason(code string) bool { return f.answer.Refusal.Reason == code }

func (f failure) knownTenant() string {
	_, tenant := f.Served()
	return tenant
}

// typedOtherPathAsRegistry reports whether a typed --registry names no JSON file, so that repeating it cannot help.
func (f failure) typedOtherPathAsRegistry() bool {
	paths := flagValues(f.Globals, "--registry")
	return len(paths) > 0 && (filepath.Ext(paths[0]) != ".json" || errors.Is(f.answer.Refusal, fs.ErrNotExist))
}

// rulesThatCorrectTheCommand returns the rules for failures after which the right command is known.
func rulesThatCorrectTheCommand() []failureRule {
	return []failureRule{
		{name: "the Goal's tenant is known",
			applies: func(f failure) bool {
				return f.hasReason(string(pgstore.ReasonTenant)) && f.Tenant == "" && f.knownTenant() != ""
			},
			step: func(f failure) Way { return Way{Argv: append([]string{"--tenant=" + f.knownTenant()}, f.Words...)} }},
		{name: "an acceptance was not filled in",
			applies: func(f failure) bool { return f.hasReason(Unowned) && slices.Equal(ToFill(f.Words), f.Words) },
			step:    func(f failure) Way { return Way{Argv: f.Words, Need: "fill in --owner and --reason"} }},
		{name: "an acceptance lacks its owner or reason",
			applies: func(f failure) bool { return f.hasReason(Unowned) },
			step:    func(f failure) Way { return Way{Argv: ToFill(f.Words)} }},
		{name: "there was no preview",
			applies: func(f failure) bool { return f.hasReason("plan_required") },
			step:    previewAgain},
		{name: "there is no terminal for questions",
			applies: func(f failure) bool { return f.hasReason("terminal_required") && f.wasTyped("--confirm") },
			step: func(f failure) Way {
				const need = "read the preview, which the command prints without --confirm"
				return Way{Argv: replaceFlag(f.Words, "--confirm", "--yes"), Need: need, isVerbatim: true}
			}},
		{name: "--registry names something else", alone: true,
			applies: func(f failure) bool { return f.hasReason("registry_unreadable") && f.typedOtherPathAsRegistry() },
			step: func(f failure) Way {
				const need = "change to the project's folder, or give --registry its .loopx/registry.json"
				globals := slices.DeleteFunc(slices.Clone(f.Globals), func(word string) bool { return strings.HasPrefix(word, "--registry=") })
				return Way{Argv: append(globals, withoutFlag(f.Words, "--yes")...), Need: need, isVerbatim: true}
			}},
		{name: "the soak is running already", alone: true,
			applies: func(f failure) bool { return f.hasReason("soak_running") },
			step: func(f failure) Way {
				isOtherWord := func(word string) bool { return !strings.HasPrefix(word, "--dir=") }
				return Way{Argv: append([]string{"soak", "status"}, slices.DeleteFunc(slices.Clone(f.Words), isOtherWord)...)}
			}},
	}
}

// rulesOfTheCatalogue returns the rules that follow from the kind of step which the reason code calls for.
func rulesOfTheCatalogue() []failureRule {
	return []failureRule{
		{name: "the command needs more flags",
			applies: func(f failure) bool { return f.advice.Step == reason.Repeat },
			step:    func(f failure) Way { return Way{Argv: slices.Concat(f.Words, f.advice.Flags)} }},
		{name: "only the user knows the right command", alone: true,
			applies: func(f failure) bool {
				return f.answer.Refusal.Kind == hold.KindUsage || f.advice.Step == reason.Help || f.advice.Step == reason.None
			},
			step: explainReason},
		{name: "another command helps",
			applies: func(f failure) bool {
				needsNoGoal := strings.HasPrefix(f.advice.Command, "pg ")
				return f.advice.Step == reason.Run && (f.Placed || needsNoGoal)
			},
			step: func(f failure) Way { return Way{Argv: strings.Fields(f.advice.Command)} }},
		{name: "a new operation can succeed", // the same one would only get its stored outcome
			applies: func(f failure) bool { return f.advice.MayPass && f.answer.Refusal.Kind.Decided() },
			step:    previewAgain},
		{name: "the same operation can succeed",
			applies: func(f failure) bool { return f.advice.MayPass },
			step:    func(f failure) Way { return Way{Argv: f.Words} }},
		{name: "status itself has failed",
			applies: func(f failure) bool { return f.Placed && f.answer.Command == "status" },
			step:    func(failure) Way { return Way{Argv: []string{"inspect"}} }},
		{name: "the Goal is known",
			applies: func(f failure) bool { return f.Placed && !f.wasTyped("--left") },
			step:    func(failure) Way { return Way{Argv: []string{"status"}} }},
		{name: "no command helps", alone: true,
			applies: func(failure) bool { return true },
			step:    explainReason},
	}
}

func previewAgain(f failure) Way { return Way{Argv: Previewed(f.Words)} }

func explainReason(f failure) Way {
	return Way{Argv: []string{"explain", f.answer.Refusal.Reason}, hidden: true}
}
