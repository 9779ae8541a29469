package main

import (
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
)

// tour runs commands at a terminal, whatever their exit status, and holds each screen to the rules.
func (l manyGoals) tour(commands ...string) {
	l.T.Helper()
	for _, command := range commands {
		c := l.atTerminal(command)
		out, _ := io.ReadAll(c.tty) // it ends with an error when the program does
		_ = c.cmd.Wait()            // refusals are screens too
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
	l, out := newManyGoals(t, 4), t.TempDir()
	l.write(0, "legacy", "Ship it", strings.Repeat("long ", 120)+"text", unknownKey)
	writeFile(t, l.stateFile(2), []byte("## Agent Todo\n\n<<<<<<< ours\n- [ ] One\n=======\n- [ ] Two\n>>>>>>> theirs\n"))
	if err := os.Remove(l.stateFile(3)); err != nil {
		t.Fatal(err)
	}
	l.tour("", "goals", "status", "status --all", "inspect --all", "cutover --all --to sqlite", "prune --all", "rollback --all", "statsu", "explain lock_timeout",
		one+"status", one+"inspect", one+"inspect --details", one+"cutover --to sqlite", one+"cutover --to sqlite --details", one+"cutover --to postgres",
		"--goal-id g02 inspect", "--goal-id g02 cutover"+move, "--goal-id g03 status", "--goal-id g09 status",
		"--goal-id g01 freeze --to sqlite --writers-stopped --handoff-mode soft_claim --yes", "", "--goal-id g01 status --details", "--goal-id g01 promote", "--goal-id g01 abort --yes",
		one+"cutover --accept metadata_key_unknown --reason known"+move, one+"status --details", one+"manifest show", one+"manifest verify", one+"verify sqlite:", one+"grants",
		one+"rollback", one+"prune", one+"report --to "+filepath.Join(out, "report"), one+"export --to backup:"+filepath.Join(out, "g00.tar.gz"),
		"restore "+filepath.Join(out, "g00.tar.gz"))
	text, err := os.ReadFile(l.stateFile(0))
	databases, unlisted := filepath.Glob(filepath.Join(l.Home, ".loopx", "authority", "sqlite-v0", "*.sqlite"))
	if err != nil || unlisted != nil || len(databases) != 1 {
		t.Fatal(databases, err, unlisted)
	}
	writeFile(t, l.stateFile(0), []byte(strings.Replace(string(text), "## Agent Todo\n", "## Agent Todo\n- [ ] call the bank\n", 1)))
	l.tour("", one+"status", one+"project", one+"rollback")
	writeFile(t, databases[0], []byte("this is no database, however long one looks at it"))
	l.tour("", one+"status --details", one+"inspect", one+"verify sqlite:", one+"rollback", "prune --all")
}
