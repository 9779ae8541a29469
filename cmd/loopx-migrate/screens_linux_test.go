package main

import (
	"fmt"
	"io"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/loopx-project/loopx-migrate/internal/cli/argparse"
	"github.com/loopx-project/loopx-migrate/internal/status/states"
	"github.com/loopx-project/loopx-migrate/internal/test/e2e"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
	"github.com/loopx-project/loopx-migrate/internal/test/pgtest"
	"github.com/loopx-project/loopx-migrate/internal/text/reason"
)

// tourScreens runs commands at a terminal, whatever their exit status, and holds each screen to the rules.
func tourScreens(l e2e.ManyGoals, commands ...string) {
	l.T.Helper()
	for _, command := range commands {
		c := l.AtTerminal(command)
		out, _ := io.ReadAll(c.Tty) // it ends with an error when the program does
		_ = c.Cmd.Wait()            // refusals are screens too
		l.T.Logf("$ loopx-migrate %s\n%s", command, out)
		for _, fault := range screenFaults(string(out)) {
			l.T.Errorf("%s: %s", command, fault)
		}
	}
}

func TestTerminalScreensFitAndExplainTheirCodes_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	const one, move = "--goal-id g00 ", " --to sqlite --writers-stopped --handoff-mode soft_claim --yes"
	l, out := e2e.NewManyGoals(t, 4), t.TempDir()
	l.Write(0, "legacy", "Ship it", strings.Repeat("long ", 120)+"text", e2e.UnknownKey)
	e2e.WriteFile(t, l.StateFile(2), []byte("## Agent Todo\n\n<<<<<<< ours\n- [ ] One\n=======\n- [ ] Two\n>>>>>>> theirs\n"))
	if err := os.Remove(l.StateFile(3)); err != nil {
		t.Fatal(err)
	}
	tourScreens(l, "", "goals", "status", "status --all", "inspect --all", "cutover --all --to sqlite", "prune --all", "rollback --all", "statsu", "explain lock_timeout",
		one+"status", one+"inspect", one+"inspect --details", one+"cutover --to sqlite", one+"cutover --to sqlite --details", one+"cutover --to postgres",
		"--goal-id g02 inspect", "--goal-id g02 cutover"+move, "--goal-id g03 status", "--goal-id g09 status",
		"--goal-id g01 freeze --to sqlite --writers-stopped --handoff-mode soft_claim --yes", "", "--goal-id g01 status --details", "--goal-id g01 promote", "--goal-id g01 abort --yes",
		one+"cutover --accept metadata_key_unknown --reason known"+move, one+"status --details", one+"manifest show", one+"manifest verify", one+"verify sqlite:", one+"grants",
		one+"rollback", one+"prune", one+"report --to "+filepath.Join(out, "report"), one+"export --to backup:"+filepath.Join(out, "g00.tar.gz"),
		"restore "+filepath.Join(out, "g00.tar.gz"))
	text, err := os.ReadFile(l.StateFile(0))
	databases, unlisted := filepath.Glob(filepath.Join(l.Home, ".loopx", "authority", "sqlite-v0", "*.sqlite"))
	if err != nil || unlisted != nil || len(databases) != 1 {
		t.Fatal(databases, err, unlisted)
	}
	e2e.WriteFile(t, l.StateFile(0), []byte(strings.Replace(string(text), "## Agent Todo\n", "## Agent Todo\n- [ ] call the bank\n", 1)))
	tourScreens(l, "", one+"status", one+"project", one+"rollback")
	e2e.WriteFile(t, databases[0], []byte("this is no database, however long one looks at it"))
	tourScreens(l, "", one+"status --details", one+"inspect", one+"verify sqlite:", one+"rollback", "prune --all")
}

// jargon is the engine's own vocabulary. "A" before a lower-case word at the start of a sentence is the article, and B after a number a unit.
var jargon = regexp.MustCompile(`(?i:\bsettled\b|\bpositions?\b|\bend bound\b)|[a-z,;] A\b|\bA('s| is| was| has| live)\b|(^|\D\s)B\b`)

func plainWords(t testing.TB, where, text string) {
	t.Helper()
	if word := jargon.FindString(text); word != "" {
		t.Errorf("%s says %q:\n%s", where, word, text)
	}
}

func TestJargonPattern(t *testing.T) {
	t.Parallel()
	for text, bad := range map[string]bool{"live on B": true, "retired A damaged": true, "A is gone": true, "B selected": true, "End bound": true,
		"A store is kept. A lease ends.": false, "Freed 0 B.": false} {
		if jargon.MatchString(text) != bad {
			t.Errorf("%q: want %v", text, bad)
		}
	}
}

func TestHelpExplainAndStatesHaveNoJargon(t *testing.T) {
	t.Parallel()
	program := describeProgram(newEnv("loopx-migrate", nil, nil).app())
	plainWords(t, "--help", helpText(program, nil)+helpText(program, []string{flagsTopic}))
	for _, command := range program.Commands {
		for _, sub := range append(command.Commands, argparse.Command{}) {
			plainWords(t, command.Name+" --help", helpText(program, strings.Fields(command.Name+" "+sub.Name)))
		}
	}
	for _, code := range reason.Codes() {
		entry := reason.Of(code)
		plainWords(t, "explain "+code, entry.Meaning+"\n"+entry.Remedy+"\n"+entry.Summary)
	}
	for _, row := range states.PositionsTable() {
		plainWords(t, "state "+row.ID, row.Means+"\n"+row.Ways)
	}
}

// readScreen is all that a command shows at a terminal.
func readScreen(l e2e.ManyGoals, command string) string {
	l.T.Helper()
	c := l.AtTerminal(command)
	out, _ := io.ReadAll(c.Tty) // it ends with an error when the program does
	if err := c.Cmd.Wait(); err != nil {
		l.T.Fatalf("%s: %v\n%s", command, err, out)
	}
	text := regexp.MustCompile(`(?m)\r|^Using the Goals? .*\n`).ReplaceAllString(string(out), "")
	plainWords(l.T, command, text)
	return text
}

// assertShortScreen demands one screen that begins with a verdict. Commands are never wrapped, so that they can be pasted.
func assertShortScreen(l e2e.ManyGoals, command, begins string) string {
	l.T.Helper()
	text := readScreen(l, command)
	if !strings.HasPrefix(text, begins) || strings.Count(text, "\n") > 40 {
		l.T.Errorf("%s: want at most 40 lines that begin with %q:\n%s", command, begins, text)
	}
	for line := range strings.SplitSeq(text, "\n") {
		if utf8.RuneCountInString(line) > 80 && !strings.HasPrefix(line, "  loopx-migrate ") {
			l.T.Errorf("%s: too wide: %s", command, line)
		}
	}
	return text
}

func TestAThreeArmRehearsalFitsOneScreen_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	l := e2e.NewManyGoals(t, 1)
	const verdict = "The rehearsal passed without LoopX."
	text := assertShortScreen(l, "rehearse --arms legacy,file,sqlite --operations 1", verdict)
	if !regexp.MustCompile(`(?s)Markdown files .*JSON journal .*rollback verified.*SQLite .*rollback verified`).MatchString(text) {
		t.Errorf("an arm is missing:\n%s", text)
	}
	text = readScreen(l, "rehearse --arms sqlite --operations 1 --details")
	for _, whole := range []string{`files_leases`, `swapped_transactions`, `sqlite +│ model +│ [1-9]`} {
		if !regexp.MustCompile(whole).MatchString(text) {
			t.Errorf("no %q in\n%s", whole, text)
		}
	}
}

func TestScreensAreShortAndPlain_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	l := e2e.NewManyGoals(t, 1)
	const freeze = "freeze --to sqlite --writers-stopped --handoff-mode soft_claim --yes"
	for _, step := range [][3]string{
		{"inspect", "Nothing blocks a migration of g00.", "1 open"},
		{freeze, "Freeze g00", "Froze g00."},
		{"abort --yes", "Abort", "Aborted the move; g00 stays in"},
		{freeze, "Freeze g00", ""},
		{"import --yes", "Copy g00", "Copied g00."},
		{"compare --yes", "Compare g00", "The copy of g00 matches."},
		{"promote --writers-stopped --yes", "Promote g00", "Migrated g00 to SQLite."},
		{"inspect", "Nothing blocks a migration of g00.", "SQLite (the authority)"},
		{"goals", "Agents can work on 1 of 1 Goal.", "SQLite"},
		{"prune", "g00: Nothing can be freed.", "original Markdown files; always kept"},
		{e2e.MoveToJournal, "Migrate g00", "Migrated g00"},
		{"prune", "", "kB can be freed by giving up the rollback."},
	} {
		if text := assertShortScreen(l, step[0], step[1]); !strings.Contains(text, step[2]) {
			t.Errorf("%s: no %q in\n%s", step[0], step[2], text)
		}
	}
	for _, command := range []string{"status --details", "inspect --details", "manifest show", "manifest verify"} {
		readScreen(l, command)
	}
	l.AtTerminal("prune --confirm").TypeAfter("Give up the rollback?", "\n").ExpectExit(3, "not_confirmed")
	l.RunCLI("prune").OK(t).WantMatch(t, "a rollback needs it")
	l.AtTerminal("prune --confirm").TypeAfter("Give up the rollback?", "y\n").TypeAfter("now?", "y\n").ExpectExit(0, "can no longer be rolled back")
}

func TestPgInstallShowsSQLOnlyWithDetails(t *testing.T) {
	t.Parallel()
	l, db := e2e.NewManyGoals(t, 1), pgtest.New(t)
	command := fmt.Sprintf("--postgres %s pg install --runtime-role agents", db.Cluster.Cluster.URL(db.Name, pgtest.Admin))
	if text := readScreen(l, command); strings.Count(text, "\n") > 20 || !regexp.MustCompile(`Runtime roles +agents`).MatchString(text) {
		t.Errorf("the preview:\n%s", text)
	}
	l.RunCLI(command+" --details").OK(t).WantMatch(t, "CREATE TABLE")
}
