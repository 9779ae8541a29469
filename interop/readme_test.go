//go:build interop

package interop

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

// terminal is a shell in tmux, 80 columns wide.
type terminal struct {
	t      *testing.T
	socket string
}

func openTerminal(t *testing.T, folder string, env []string) terminal {
	term := terminal{t, filepath.Join(t.TempDir(), "tmux")}
	cmd := exec.Command("tmux", "-u", "-f", os.DevNull, "-S", term.socket, "new", "-d", "-x", "80", "-y", "100", "-c", folder, "env", "PS1=$ ", "sh")
	cmd.Env = append(os.Environ(), env...)
	must(t, cmd.Run())
	t.Cleanup(func() { term.tmux("kill-server") })
	return term
}

func (term terminal) tmux(words ...string) string {
	term.t.Helper()
	out, err := exec.Command("tmux", append([]string{"-u", "-S", term.socket}, words...)...).Output()
	must(term.t, err)
	return string(out)
}

// await returns the screen once its last line ends with a text.
func (term terminal) await(end string) string {
	term.t.Helper()
	for deadline := time.Now().Add(patience); ; time.Sleep(100 * time.Millisecond) {
		screen := strings.TrimSpace(term.tmux("capture-pane", "-p"))
		if strings.HasSuffix(screen, end) {
			return screen
		}
		if time.Now().After(deadline) {
			term.t.Fatalf("waiting for %q:\n%s", end, screen)
		}
	}
}

// Three projects of old releases meet the newest LoopX. README's error is LoopX's, its one command
// repairs all three, and its screen is the terminal's.
func TestREADMEOpening(t *testing.T) {
	t.Parallel()
	readme, err := os.ReadFile(filepath.Join("..", "README.md"))
	must(t, err)
	blocks := strings.Split(string(readme), "```")
	loopxError, shown := strings.TrimSpace(strings.TrimPrefix(blocks[1], "text")), ""
	for _, block := range blocks {
		if text, is := strings.CutPrefix(block, "console"); is && shown == "" {
			shown = strings.TrimSpace(text)
		}
	}

	home := t.TempDir()
	env := []string{"HOME=" + home, "TMPDIR=" + filepath.Join(installed.home, "tmp"), "PATH=" + filepath.Dir(program(t, built)) + ":" + os.Getenv("PATH")}
	loopx := func(path, project string, words ...string) (string, error) {
		cmd := exec.Command(path, append(words, "--goal-id", project)...)
		cmd.Dir, cmd.Env = filepath.Join(home, project), append(os.Environ(), env...)
		out, err := cmd.CombinedOutput()
		return string(out), err
	}
	add := func(text string) []string {
		return []string{"todo", "add", "--role", "agent", "--task-class", "advancement_task", "--text", text}
	}
	projects := []string{"blog", "shop", "thesis"}
	for i, project := range projects {
		must(t, os.Mkdir(filepath.Join(home, project), 0o700))
		for _, words := range [][]string{{"bootstrap", "--project", ".", "--objective", "Ship it"}, add("Write the outline")} {
			if out, err := loopx(earlier([]string{"1.2.0", "0.5.2", "1.2.0"}[i]), project, words...); err != nil {
				t.Fatalf("%v: %v\n%s", words, err, out)
			}
		}
	}
	if out, err := loopx(installed.loopx, "shop", add("Too early")...); err == nil || !strings.Contains(out, loopxError) {
		t.Fatalf("README shows the error %q, and LoopX says (%v)\n%s", loopxError, err, out)
	}

	// On a busy machine the default limit of the downtime would undo a move now and then.
	const limit = " --max-stall 5m"
	term := openTerminal(t, home, env)
	term.await("$")
	typed, _, _ := strings.Cut(strings.TrimPrefix(shown, "$ "), "\n")
	term.tmux("send", typed+limit, "Enter")
	term.await("Enter: soft_claim]")
	term.tmux("send", "Enter")
	term.await("[y/N]")
	term.tmux("send", "y", "Enter")
	if screen := strings.Replace(term.await("\n$"), limit, "", 1); screen != shown+"\n$" {
		t.Errorf("README shows\n%s\nand the terminal\n%s", shown, screen)
	}
	for _, project := range projects {
		if out, err := loopx(installed.loopx, project, add("Go on")...); err != nil {
			t.Errorf("%s: %v\n%s", project, err, out)
		}
		if out, err := loopx(installed.loopx, project, "todo", "list"); err != nil || !strings.Contains(out, "Write the outline") || !strings.Contains(out, "Go on") {
			t.Errorf("%s: %v\n%s", project, err, out)
		}
	}
}
