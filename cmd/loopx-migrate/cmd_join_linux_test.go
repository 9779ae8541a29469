package main

import (
	"context"
	"io"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"golang.org/x/sys/unix"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/loopx/gateway"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
)

// wrappedInvitation is for the Goal bakery. With another --goal-id, join stops before it connects.
func wrappedInvitation(t *testing.T) []string {
	word, err := gateway.Invitation{Endpoint: gateway.Endpoint{Address: "desk.example:7420", Pin: authority.DigestOf(nil)}, GoalID: "bakery", Secret: "AAAABBBBCCCC"}.Encode()
	if err != nil {
		t.Fatal(err)
	}
	return regexp.MustCompile(`.{1,72}`).FindAllString(word, -1)
}

func TestAPastedInvitationReachesNeitherScreenNorShell(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	l, _, _ := inProject(t, "goal-file-v1")
	lines := wrappedInvitation(t)
	c := l.AtTerminal("join --goal-id other")
	c.TypeAfter("not shown): ", "Here it is:\n> "+lines[0]+"\n").TypeAfter("Paste the rest", "> "+strings.Join(lines[1:], "\n> ")+"\nrm -r notes\n").TypeAfter("bakery", "")
	shell, _, errno := unix.Syscall(unix.SYS_IOCTL, c.Tty.Fd(), unix.TIOCGPTPEER, unix.O_RDWR|unix.O_NOCTTY|unix.O_NONBLOCK)
	if errno != 0 {
		t.Fatal(errno)
	}
	defer func() { c.Check(unix.Close(int(shell))) }()
	c.ExpectExit(2, "flag_value")
	settings, err := unix.IoctlGetTermios(int(shell), unix.TCGETS)
	c.Check(err)
	if unread, _ := unix.Read(int(shell), make([]byte, 100)); unread > 0 || settings.Lflag&unix.ECHO == 0 {
		t.Errorf("the shell gets %d bytes and the terminal flags %b", unread, settings.Lflag)
	}
	for _, line := range lines {
		if strings.Contains(c.Read, line) {
			t.Errorf("the screen shows the secret:\n%s", c.Read)
		}
	}
	l.AtTerminal("join").TypeAfter("not shown): ", "\x03").ExpectExit(130, "Stopped")
}

func TestAnInvitationAsArgumentIsNotRepeated(t *testing.T) {
	t.Parallel()
	lines := wrappedInvitation(t)
	for _, words := range [][]string{append([]string{"join"}, lines...), {"--output=json", "join", "--invitation=" + strings.Join(lines, "")}, lines} {
		var out strings.Builder
		exit := newEnv("loopx-migrate", &out, &out).run(t.Context(), words)
		if said := out.String(); exit != 2 || !strings.Contains(said, "pipe") || strings.Contains(said, lines[0]) || strings.Contains(said, lines[len(lines)-1]) {
			t.Errorf("exit %d: %s", exit, said)
		}
	}
}

func TestEndOfInputAtATerminalDoesNotAgreeToARepair(t *testing.T) {
	t.Parallel()
	atTerminal := func() {}
	for _, keys := range []string{"", "\x04"} {
		_, err := readPastedInvitation(t.Context(), strings.NewReader(keys), true, atTerminal)
		assert.ErrorIs(t, err, context.Canceled, "after %q", keys)
	}

	_, err := readPastedInvitation(t.Context(), strings.NewReader(""), true, nil)
	assert.NoError(t, err, "a script repairs with empty input")

	terminal, keyboard := io.Pipe()
	defer keyboard.Close()
	_, err = readPastedInvitation(t.Context(), io.MultiReader(strings.NewReader("\r"), terminal), true, atTerminal)
	assert.NoError(t, err, "Enter agrees")
}
