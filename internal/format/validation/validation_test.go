package validation

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/loopx-project/loopx-migrate/authority"
)

// LoopX 2.1.1 stored this digest for todo add --validation-command 'true validation'.
const digestByLoopX = "165e3056fcf33bbd1025d929be5bd780d7fe45012f1283aeecc2d5020a655030"

func TestCommandsOfAMigratedGoalAreFoundInItsStateFile(t *testing.T) {
	state := filepath.Join(t.TempDir(), "STATE.md")
	place, err := authority.NewPlace(t.TempDir(), "shop")
	if err == nil {
		err = os.WriteFile(state, []byte("## Agent Todo\n\n- [ ] One\n  <!-- loopx:todo todo_id=todo_one validation_command=true%20validation -->\n- [ ] Two\n"+
			"  <!-- loopx:todo todo_id=todo_two validation_command_argv=%5B%22a%22%2C%22%C3%A9%22%5D validation_label=unit validation_timeout_seconds=20 -->\n"), 0o600)
	}
	if err != nil {
		t.Fatal(err)
	}
	installed, err := Installed(place, state)
	if err != nil || len(installed) != 2 || installed[digestByLoopX].String() != `"true validation"` {
		t.Fatalf("got %v, %v", installed, err)
	}
	for digest, command := range installed {
		if command.Digest() != digest {
			t.Errorf("no other host would take %s", command)
		}
	}
}

func TestACommandCannotHideFromItsReader(t *testing.T) {
	line := "true\x1b[2K\r\u202erm"
	if got, want := (Command{Line: &line, Argv: []string{"a b"}}).String(), `"true\x1b[2K\r\u202erm" or ["a b"]`; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
	long := Command{Argv: []string{strings.Repeat(" ", MaxSize), "rm"}}
	if got := Verified([]Command{long}, []string{long.Digest()}); len(got) != 0 {
		t.Error("an oversized command is offered")
	}
}
