package argparse

import (
	"errors"
	"slices"
	"strings"
	"testing"
)

// program is a small command line that has one of everything.
var program = Command{
	Name: "tool", Summary: "Move things.", Text: "Each move is previewed.",
	Flags: []Flag{{Name: "goal-id", Value: "ID"}, {Name: "output", Value: "table|json", Default: "table"}, {Name: "timeout", Kind: Time}, {Name: "registry", Value: "FILE"}},
	Commands: []Command{
		{Name: "status", Summary: "where it stands", Effect: ChangesNoGoal, Flags: []Flag{{Name: "watch", Kind: Switch}}},
		{Name: "cutover", Summary: "move it", Effect: Previews, Flags: []Flag{{Name: "to", Value: storePlaceholder}, {Name: "max-stall", Kind: Time}, {Name: "execute", Kind: Switch, Printed: true}, {Name: "accept", Repeats: true}}},
		{Name: "verify", Arguments: storePlaceholder}, {Name: "grant", Arguments: principalPlaceholder},
		{Name: "manifest", Arguments: "show|export", Commands: []Command{{Name: "show"}, {Name: "export"}}},
		{Name: "completion", Arguments: "bash|zsh"},
		{Name: "version"}, {Name: "secret", Hidden: true, Arguments: "[PLAN]"}, {Name: "several", Hidden: true, Arguments: "PLAN CODE..."},
	},
}

// goals are what the caller knows. One is hostile: shells insert what they are offered.
func goals(flag string) []Candidate {
	if flag != "goal-id" {
		return nil
	}
	return []Candidate{{Word: "harbour-crane"}, {Word: "harbour-pilot"}, {Word: "$(reboot)"}}
}

func TestRead(t *testing.T) {
	for typed, want := range map[string]string{
		"status": "status",
		"cutover --goal-id a --to sqlite: --execute": "--goal-id=a cutover --to=sqlite: --execute",
		"--output=json verify file: --goal-id=b":     "--output=json --goal-id=b verify -- file:",
		"verify -- file:":                            "verify -- file:",
		"cutover --accept a --accept b":              "cutover --accept=a --accept=b",
		"manifest show --output json":                "--output=json manifest show",
		"--version":                                  "version",
		"secret":                                     "secret",
		"cutover --execute=false --accept=false":     "cutover --accept=false",
		"status --watch=true":                        "status --watch",
		"secret spring":                              "secret -- spring",
		"several spring a b c":                       "several -- spring a b c",
	} {
		line, err := Read(program, strings.Fields(typed), goals)
		if got := strings.Join(line.Argv(), " "); err != nil || got != want || line.Help {
			t.Errorf("%s: %q, %v", typed, got, err)
		}
	}
	for _, typed := range []string{"help cutover", "cutover --help", "cutover --accept=a -h"} {
		if line, err := Read(program, strings.Fields(typed), goals); err != nil || !line.Help || !slices.Equal(line.Words, []string{"cutover"}) {
			t.Errorf("%s: %+v, %v", typed, line, err)
		}
	}
}

// What is refused, why, and the line that was meant: "" where nobody can know.
func TestMeant(t *testing.T) {
	for typed, want := range map[string]string{
		"statsu":                                 "unknown_command: status",
		"stat --watch":                           "unknown_command: status --watch",
		"migrate --to sqlite3":                   "unknown_command: cutover --to sqlite",
		"frobnicate":                             "unknown_command: ",
		"manifest shwo":                          "unknown_command: manifest show",
		"manifest burn":                          "unknown_command: ",
		"secre":                                  "unknown_command: ",
		"status --goalid a":                      "unknown_flag: status --goal-id a",
		"status --goal_id=a":                     "unknown_flag: status --goal-id=a",
		"status --json":                          "unknown_flag: status --output=json",
		"status --execute":                       "unknown_flag: status",
		"status --to sqlite:":                    "unknown_flag: status",
		"cutover --dry-run --to sqlite:":         "unknown_flag: cutover --to sqlite:",
		"cutover --exceute --to=sqlite:":         "unknown_flag: cutover --execute --to=sqlite:",
		"cutover --execute --dry-run":            "unknown_flag: ",
		"cutover -n --exceute":                   "unknown_flag: ",
		"cutover --execute=no":                   "flag_value: cutover --execute=false",
		"cutover --execute=maybe":                "flag_value: ",
		"cutover --to sqlite3":                   "store_url_invalid: cutover --to sqlite",
		"cutover --to=sqlite3 --max-stall=5":     "store_url_invalid: cutover --to sqlite --max-stall 5s",
		"cutover --to pg":                        "store_url_invalid: cutover --to postgres",
		"cutover sqlite":                         "stray_argument: cutover --to sqlite",
		"cutover harbour-crane":                  "stray_argument: cutover --goal-id harbour-crane",
		"-v":                                     "unknown_flag: --version",
		"--verson":                               "unknown_flag: --version",
		"status --watch=yes":                     "flag_value: status --watch",
		"cutover –to sqlite —goal-id a":          "stray_argument: cutover --to sqlite --goal-id a",
		"cutover help":                           "stray_argument: cutover --help",
		"cutover a-goal":                         "stray_argument: ",
		"cutover --goal-id a b":                  "stray_argument: ",
		"cutover --max-stall 5":                  "flag_value: cutover --max-stall 5s",
		"cutover --max-stall 2min":               "flag_value: cutover --max-stall 2m",
		"cutover --max-stall 1d":                 "flag_value: cutover --max-stall 24h",
		"cutover --max-stall soon":               "flag_value: ",
		"status --output jsno":                   "flag_value: status --output json",
		"status --output xml":                    "flag_value: ",
		"cutover --to sqlite: --to sqlite:":      "flag_twice: ",
		"cutover --to --execute":                 "flag_without_value: ",
		"verify":                                 "argument_missing: ",
		"verify sqlite3":                         "store_url_invalid: verify sqlite",
		"verify old/a.sqlite":                    "store_url_invalid: verify sqlite:old/a.sqlite",
		"grant anna":                             "argument_invalid: grant os:anna",
		"manifest":                               "command_required: ",
		"completion bsh":                         "argument_invalid: completion bash",
		"statsu --x postgres://u:secret@h/d":     "unknown_command: ",
		"stats --goalid postgres://u:secret@h/d": "unknown_command: ",
	} {
		_, err := Read(program, strings.Fields(typed), goals)
		refused, is := errors.AsType[*Error](err)
		if !is {
			t.Errorf("%s: not refused, %v", typed, err)
			continue
		}
		if got := refused.Reason + ": " + strings.Join(refused.Meant, " "); got != want {
			t.Errorf("%s: %q, want %q", typed, got, want)
		}
		if strings.Contains(refused.Sentence, "secret") {
			t.Errorf("%s: %s", typed, refused.Sentence)
		}
	}
}

func TestComplete(t *testing.T) {
	for typed, want := range map[string]string{
		"":                           "status cutover verify grant manifest completion version",
		"st":                         "status",
		"manifest ":                  "show export",
		"completion z":               "zsh",
		"cutover --":                 "--to --max-stall --execute --accept --goal-id --output --timeout --registry --help",
		"cutover --to ":              "sqlite: journal: postgres://",
		"cutover --to=s":             "--to=sqlite:",
		"verify j":                   "journal:",
		"status --goal-id ":          "harbour-crane harbour-pilot",
		"--goal-id=harbour-p":        "--goal-id=harbour-pilot",
		"--goal-id a s":              "status",
		"status --output j":          "json",
		"status --registry ":         Paths,
		"cutover --max-stall ":       "",
		"status --watch --goal-id x": "",
	} {
		var got []string
		for _, c := range Complete(program, strings.Split(typed, " "), goals) {
			got = append(got, c.Word)
		}
		if strings.Join(got, " ") != want {
			t.Errorf("%q: %q, want %q", typed, got, want)
		}
	}
}

// A password is seen also where it makes an address that no driver reads, and what has none is let through.
func TestHoldsPassword(t *testing.T) {
	for address, holds := range map[string]bool{
		"postgres://ada:secret@db/goals": true, "postgres://ada:se/cr?t@db/goals": true, "host=db password = secret": true, "postgres://db/goals?password=secret": true,
		"postgres://ada@db:5432/goals": false, "postgres://db:5432/goals?application_name=ada@north": false, "host=db user=ada": false,
	} {
		if HoldsPassword(address) != holds {
			t.Errorf("%s holds a password: %v", address, !holds)
		}
	}
}
