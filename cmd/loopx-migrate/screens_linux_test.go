package main

import (
	"fmt"
	"io"
	"regexp"
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/loopx-project/loopx-migrate/internal/cli/cmdline"
	"github.com/loopx-project/loopx-migrate/internal/failure/reason"
	"github.com/loopx-project/loopx-migrate/internal/pgtest"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
	"github.com/loopx-project/loopx-migrate/position"
)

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
		for _, sub := range append(command.Commands, cmdline.Command{}) {
			plainWords(t, command.Name+" --help", helpText(program, strings.Fields(command.Name+" "+sub.Name)))
		}
	}
	for _, code := range reason.Codes() {
		entry := reason.Of(code)
		plainWords(t, "explain "+code, entry.Meaning+"\n"+entry.Remedy+"\n"+entry.Summary)
	}
	for _, row := range position.PositionsTable() {
		plainWords(t, "state "+row.ID, row.Means+"\n"+row.Ways)
	}
}

// screen is all that a command shows at a terminal.
func (l manyGoals) screen(command string) string {
	l.T.Helper()
	c := l.atTerminal(command)
	out, _ := io.ReadAll(c.tty) // it ends with an error when the program does
	if err := c.cmd.Wait(); err != nil {
		l.T.Fatalf("%s: %v\n%s", command, err, out)
	}
	text := regexp.MustCompile(`(?m)\r|^Using the Goals? .*\n`).ReplaceAllString(string(out), "")
	plainWords(l.T, command, text)
	return text
}

// short demands one screen that begins with a verdict. Commands are never wrapped, so that they can be pasted.
func (l manyGoals) short(command, begins string) string {
	l.T.Helper()
	text := l.screen(command)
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
	l := newManyGoals(t, 1)
	text := l.short("rehearse --arms legacy,file,sqlite --operations 1", "The rehearsal passed.")
	if !regexp.MustCompile(`(?s)Markdown files .*JSON journal .*rollback verified.*SQLite .*rollback verified`).MatchString(text) {
		t.Errorf("an arm is missing:\n%s", text)
	}
	text = l.screen("rehearse --arms sqlite --operations 1 --details")
	for _, whole := range []string{`files_leases`, `swapped_transactions`, `sqlite +│ model +│ [1-9]`} {
		if !regexp.MustCompile(whole).MatchString(text) {
			t.Errorf("no %q in\n%s", whole, text)
		}
	}
}

func TestScreensAreShortAndPlain_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	l := newManyGoals(t, 1)
	const freeze = "freeze --to sqlite --writers-stopped --handoff-mode soft_claim --yes"
	for _, step := range [][3]string{
		{"inspect", "Nothing blocks a migration.", "1 open"},
		{freeze, "Freeze g00", "Froze g00 at cursor 1."},
		{"abort --yes", "Abort", "Aborted the migration; g00 stays in"},
		{freeze, "Freeze g00", ""},
		{"import --yes", "Copy g00", "Copied g00 through cursor 1."},
		{"compare --yes", "The stores match.", "The copy of g00 matches its source through cursor 1."},
		{"promote --writers-stopped --yes", "Promote g00", "Migrated g00 to SQLite."},
		{"inspect", "Nothing blocks a migration.", "SQLite (the authority)"},
		{"goals", "Agents can work on 1 of 1 Goal.", "SQLite"},
		{"prune", "g00: Nothing can be freed.", "original Markdown files; always kept"},
		{moveToJournal, "Migrate g00", "Migrated g00"},
		{"prune", "", "kB can be freed by giving up the rollback."},
	} {
		if text := l.short(step[0], step[1]); !strings.Contains(text, step[2]) {
			t.Errorf("%s: no %q in\n%s", step[0], step[2], text)
		}
	}
	for _, command := range []string{"status --details", "inspect --details", "manifest show", "manifest verify"} {
		l.screen(command)
	}
	l.atTerminal("prune --confirm").typeAfter("Give up the rollback?", "\n").expectExit(3, "not_confirmed")
	l.RunCLI("prune").OK(t).WantMatch(t, "a rollback needs it")
	l.atTerminal("prune --confirm").typeAfter("Give up the rollback?", "y\n").typeAfter("now?", "y\n").expectExit(0, "can no longer be rolled back")
}

func TestPgInstallShowsSQLOnlyWithDetails(t *testing.T) {
	t.Parallel()
	l, db := newManyGoals(t, 1), pgtest.New(t)
	command := fmt.Sprintf("--postgres %s pg install --runtime-role agents", db.Cluster.Cluster.URL(db.Name, pgtest.Admin))
	if text := l.screen(command); strings.Count(text, "\n") > 20 || !regexp.MustCompile(`Runtime roles +agents`).MatchString(text) {
		t.Errorf("the preview:\n%s", text)
	}
	l.RunCLI(command+" --details").OK(t).WantMatch(t, "CREATE TABLE")
}
