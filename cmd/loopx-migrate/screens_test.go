package main

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"unicode/utf8"

	"golang.org/x/tools/txtar"

	"github.com/loopx-project/loopx-migrate/internal/cli/argparse"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
	"github.com/loopx-project/loopx-migrate/internal/text/reason"
)

var (
	// A command is never wrapped, so that it can be pasted. Nor is a path, an identity or a digest.
	printedCommand = regexp.MustCompile(`^(\$ | +|.*: +)(loopx-migrate|loopx) `)
	unbreakable    = regexp.MustCompile(`\S*/\S{20,}|\S*[0-9a-f]{32}\S*`)
	holdAndRecord  = regexp.MustCompile(`^:\S`) // the value of --accept
	snakeCase      = regexp.MustCompile(`[a-z][a-z0-9]*(_[a-z0-9]+)+`)
	// Words of prose are separated by single spaces, and the cells of a table by more.
	proseWords = regexp.MustCompile(`(^|\s)[A-Za-z'’-]+[,:;]?( [A-Za-z0-9.'’-]+[,:;]?){2,}`)
)

// screenFaults returns the lines of a screen that are wider than 80 columns or have a reason code without a sentence.
func screenFaults(text string) (faults []string) {
	lines := strings.Split(strings.ReplaceAll(text, "\r", ""), "\n")
	for i, line := range lines {
		if printedCommand.MatchString(line) {
			continue
		}
		if utf8.RuneCountInString(line) > 80 && (!unbreakable.MatchString(line) || utf8.RuneCountInString(unbreakable.ReplaceAllString(line, "")) > 60) {
			faults = append(faults, "too wide: "+line)
		}
		for _, at := range snakeCase.FindAllStringIndex(line, -1) {
			if _, listed := reason.Lookup(line[at[0]:at[1]]); !listed || holdAndRecord.MatchString(line[at[1]:]) {
				continue
			}
			around := line
			if strings.HasSuffix(line[:at[0]], "(") && i > 0 { // it ends a sentence, which may be wrapped
				around = lines[i-1] + "\n" + line
			} else if strings.HasPrefix(line, "│") {
				around += "\n" + lastCell(lines[i:])
			} else if len(strings.Fields(line)) <= 2 { // a title, or one field of a record whose others follow
				around, _, _ = strings.Cut(strings.Join(lines[i:], "\n"), "\n\n")
			}
			if !proseWords.MatchString(around) {
				faults = append(faults, "bare reason code: "+line)
			}
		}
	}
	return faults
}

// lastCell is the whole text of the last cell of a ruled row, which may be wrapped over several lines.
func lastCell(lines []string) (text string) {
	for i, line := range lines {
		cells := strings.Split(line, "│")
		if len(cells) < 3 || i > 0 && strings.TrimSpace(cells[1]) != "" {
			break
		}
		text += " " + strings.TrimSpace(cells[len(cells)-2])
	}
	return text
}

func TestScreenRules(t *testing.T) {
	t.Parallel()
	for text, faulty := range map[string]bool{
		"shop  SQLite  yes: work_outside_authority":                    true,
		"│ shop │ Markdown files │ blocked: lock_stuck │":              true,
		"Cannot migrate shop: a process holds a lock\n(lock_timeout).": false,
		"  lock_timeout  another process holds a lock":                 false,
		strings.Repeat("word ", 17):                                    true,
		strings.Repeat("word ", 15) + "/srv/loopx/authority/sqlite-v0": true,
		"  Original  /srv" + strings.Repeat("/folder", 12):             false,
		"  loopx-migrate cutover" + strings.Repeat(" --flag", 12):      false,
	} {
		if faults := screenFaults(text); (len(faults) > 0) != faulty {
			t.Errorf("%q: %q", text, faults)
		}
	}
}

// goldenScreens returns the screens that the golden files show, by name.
func goldenScreens(t *testing.T) map[string]string {
	states, err := os.ReadFile("../../internal/status/states/testdata/screens.txt")
	scripts, unlisted := filepath.Glob(filepath.Join("testdata", "script", "*.txtar"))
	slow, slowUnlisted := filepath.Glob(filepath.Join("testdata", "script", "slow", "*.txtar"))
	if err != nil || unlisted != nil || slowUnlisted != nil {
		t.Fatal(err, unlisted, slowUnlisted)
	}
	screens := map[string]string{}
	for _, state := range strings.Split("\n"+string(states), "\n# ") {
		name, text, _ := strings.Cut(state, "\n")
		// A state can have several screens. Each begins with its headline.
		for i, screen := range strings.Split(regexp.MustCompile(`(?m)^[A-Z]{2}`).ReplaceAllString(text, "\x00$0"), "\x00") {
			screens[fmt.Sprint("screens.txt ", name, " ", i)] = screen
		}
	}
	for _, path := range append(scripts, slow...) {
		script, err := txtar.ParseFile(path)
		if err != nil {
			t.Fatal(err)
		}
		for _, file := range script.Files {
			if strings.Contains(string(script.Comment), "shown\ncmp stdout "+file.Name+"\n") && filepath.Ext(file.Name) != ".json" {
				screens[path+" "+file.Name] = string(file.Data)
			}
		}
	}
	if len(screens) < 15 {
		t.Errorf("only %d golden screens were found", len(screens))
	}
	return screens
}

func TestGoldenScreensFitAndExplainTheirCodes(t *testing.T) {
	t.Parallel()
	for name, text := range goldenScreens(t) {
		for _, fault := range screenFaults(text) {
			t.Errorf("%s: %s", name, fault)
		}
	}
}

var (
	saysNo    = regexp.MustCompile(`^(BLOCKED|FROZEN)|gents (cannot work|can neither|can read \S+ and cannot)`)
	saysWorks = regexp.MustCompile(`gents (can|may still) (work|write)( on [^0-9]|[^ ])|Plain loopx reaches|can use this Goal|finds the Goal healthy|Nothing has to be done`)
	toRun     = regexp.MustCompile(`loopx(-migrate)? (--\S+ )*[a-z-]+`)
)

// contradiction returns what a screen says that excludes each other, or "".
func contradiction(screen string) string {
	text := strings.Join(strings.Fields(regexp.MustCompile(`(?m)^\$ .*`).ReplaceAllString(screen, "")), " ")
	if no, works := saysNo.FindString(text), saysWorks.FindString(text); no != "" && works != "" {
		return no + " and " + works
	}
	if _, rest, idle := strings.Cut(text, "Nothing has to be done"); idle && toRun.MatchString(rest) {
		return "Nothing has to be done and " + toRun.FindString(rest)
	}
	return ""
}

func TestNoGoldenScreenContradictsItself(t *testing.T) {
	t.Parallel()
	for _, text := range []string{"BLOCKED: agents cannot work on shop\n  Plain loopx\n  reaches this Goal.", "FROZEN\nAgents can work on shop.",
		"LIVE\n  Nothing has to be done.\n  Run `loopx-migrate hook --confirm`."} {
		if contradiction(text) == "" {
			t.Errorf("not noticed: %s", text)
		}
	}
	for name, text := range goldenScreens(t) {
		if found := contradiction(text); found != "" {
			t.Errorf("%s says %s:\n%s", name, found, text)
		}
	}
}

var (
	// A command is quoted in a sentence, or ends a line after a prompt, an indentation or a label.
	commandOnScreen = regexp.MustCompile("`loopx-migrate\\s([^`]+)`|(?m)(?:^\\$ |^ +|: +)loopx-migrate ([a-z-].*)$")
	shellWord       = regexp.MustCompile(`(?:'[^']*'|"[^"]*"|[^\s'"])+`)
)

// parsePrintedCommands counts the commands on a screen, and returns the errors of those that the program cannot parse.
func parsePrintedCommands(text string) (count int, err error) {
	program := describeProgram(newEnv("loopx-migrate", nil, nil).app())
	for _, match := range commandOnScreen.FindAllStringSubmatch(strings.ReplaceAll(text, "\\\n", ""), -1) {
		count++
		words := shellWord.FindAllString(match[1]+match[2], -1)
		for i, word := range words {
			words[i] = strings.ReplaceAll(word, "'", "")
		}
		if _, failed := argparse.Read(program, words, func(string) []argparse.Candidate { return nil }); failed != nil {
			err = errors.Join(err, fmt.Errorf("%s: %w", match[0], failed))
		}
	}
	return count, err
}

func TestEveryCommandOnAGoldenScreenIsParsed(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	if _, err := parsePrintedCommands("  loopx-migrate restore --confirm -- FILE --postgres URL"); err == nil {
		t.Error("a flag after -- is not noticed")
	}
	total := 0
	for name, text := range goldenScreens(t) {
		count, err := parsePrintedCommands(text)
		if err != nil {
			t.Errorf("%s: %v", name, err)
		}
		total += count
	}
	if total < 100 {
		t.Errorf("only %d commands were found", total)
	}
}
