//go:build interop && linux

package interop

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/loopx-project/loopx-migrate/internal/loopx"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture/clitest"
)

// terminal is a shell in tmux, 80 columns wide.
type terminal struct {
	t      testing.TB
	socket string
}

func openTerminal(h clitest.Host) terminal {
	term := terminal{h.T, filepath.Join(publicDir(h.T), "tmux")}
	h.Bare = false // a login has a locale and other variables
	h.Run("tmux", "-u", "-f", os.DevNull, "-S", term.socket, "new", "-d", "-x", "80", "-y", "100", "-c", h.Dir, "env", "PS1=$ ", "sh").OK(h.T)
	h.T.Cleanup(func() { term.tmux("kill-server") })
	return term
}

func (term terminal) tmux(words ...string) string {
	term.t.Helper()
	return clitest.Local(term.t).Run(append([]string{"tmux", "-u", "-S", term.socket}, words...)...).OK(term.t).Stdout
}

// await returns the screen once its last line ends with a text.
func (term terminal) await(end string) string {
	term.t.Helper()
	return term.awaitMatch(strings.HasSuffix, end)
}

func (term terminal) awaitText(text string) {
	term.t.Helper()
	term.awaitMatch(strings.Contains, text)
}

func (term terminal) awaitMatch(matches func(screen, text string) bool, text string) string {
	term.t.Helper()
	for deadline := time.Now().Add(patience); ; time.Sleep(100 * time.Millisecond) {
		screen := strings.TrimSpace(term.tmux("capture-pane", "-p"))
		if matches(screen, text) {
			return screen
		}
		if time.Now().After(deadline) {
			term.t.Fatalf("waiting for %q:\n%s", text, screen)
		}
	}
}

// oldProjects is a home whose Goals old releases of LoopX have worked on for an afternoon.
type oldProjects struct {
	clitest.Host
	// leased is the Todo of shop whose lease is still running.
	leased string
}

var (
	projects = []string{"blog", "shop", "thesis"}
	longText = "[P1] " + strings.Repeat("Describe every step. ", 30) + "The end."
)

func (o oldProjects) loopx(path, project string, words ...string) string {
	o.T.Helper()
	return o.project(project).Run(slices.Concat([]string{path}, words, []string{"--goal-id", project})...).OK(o.T).Text
}

func (o oldProjects) project(name string) clitest.Host { return o.In(filepath.Join(o.Home, name)) }

func todoAddWords(text string) []string {
	return []string{"todo", "add", "--role", "agent", "--task-class", "advancement_task", "--text", text}
}

func (o oldProjects) stateFile(project string) string {
	return filepath.Join(o.Home, project, ".codex", "goals", project, "ACTIVE_GOAL_STATE.md")
}

func (o oldProjects) edit(path, pattern, replacement string) {
	o.T.Helper()
	text, err := os.ReadFile(path)
	clitest.Must(o.T, err)
	clitest.Must(o.T, os.WriteFile(path, regexp.MustCompile(pattern).ReplaceAll(text, []byte(replacement)), 0o600))
}

func workForAnAfternoon(t *testing.T) oldProjects {
	o := oldProjects{Host: hostWithHome(t).With("PATH=" + filepath.Dir(program(t, built)) + ":" + os.Getenv("PATH"))}
	releases := map[string]string{"blog": earlier("0.5.2"), "shop": earlier("1.2.0"), "thesis": earlier("1.2.0")}
	run := func(project string, words ...string) string { return o.loopx(releases[project], project, words...) }
	add := func(project, text string) string {
		return regexp.MustCompile(`todo_[0-9a-f]{12}`).FindString(run(project, todoAddWords(text)...))
	}
	begin := func(project string) {
		clitest.Must(t, os.Mkdir(filepath.Join(o.Home, project), 0o700))
		run(project, "bootstrap", "--project", ".", "--objective", "Ship it")
	}

	begin("blog")
	run("blog", "todo", "complete", "--todo-id", add("blog", "Write the outline"), "--evidence", "done", "--no-follow-up", "--note", "Nothing follows.")
	run("blog", "todo", "archive-completed", "--max-active-done", "0", "--execute")

	begin("shop")
	run("shop", "configure-goal", "--registered-agent", "ana", "--execute")
	run("shop", "task-lease", "acquire", "--todo-id", add("shop", longText), "--owner", "ana", "--idempotency-key", "forgotten", "--ttl-seconds", "1")
	o.leased = add("shop", "Write the outline")
	run("shop", "task-lease", "acquire", "--todo-id", o.leased, "--owner", "ana", "--idempotency-key", "running")

	begin("thesis")
	add("thesis", "Write the outline")
	o.edit(o.stateFile("thesis"), "## Agent Todo\n\n", "$0- [ ] Call the library\n")
	return o
}

// snapshot returns a function that puts the home back as it is now.
func (o oldProjects) snapshot() (restore func()) {
	saved := o.T.TempDir()
	clitest.Must(o.T, os.CopyFS(saved, os.DirFS(o.Home)))
	return func() { clitest.Must(o.T, errors.Join(os.RemoveAll(o.Home), os.CopyFS(o.Home, os.DirFS(saved)))) }
}

// expireLease lets the running lease end at a time, unreleased.
func (o oldProjects) expireLease(at time.Time) {
	o.edit(filepath.Join(o.Home, ".codex", "loopx", "goals", "shop", "task-leases", o.leased+".json"),
		`"expires_at": "[^"]*"`, `"expires_at": "`+at.UTC().Format(time.RFC3339)+`"`)
}

// answerTwice types a command, Enter at its first question and y at its second, and returns the last screen.
func (o oldProjects) answerTwice(command string, afterwards func(terminal)) string {
	// On a busy machine the default limit of the downtime would undo a move now and then.
	const limit = " --max-stall 5m"
	term := openTerminal(o.In(o.Home))
	term.await("$")
	term.tmux("send", command+limit, "Enter")
	term.await("Enter: as listed]")
	term.tmux("send", "Enter")
	term.await("[y/N]")
	term.tmux("send", "y", "Enter")
	afterwards(term)
	return strings.Replace(term.await("\n$"), limit, "", 1)
}

// firstBlock is the first code block of a language in a page that contains a text.
func firstBlock(t testing.TB, page, language, containing string) string {
	text, err := os.ReadFile(filepath.Join("..", "..", "..", page))
	clitest.Must(t, err)
	for block := range strings.SplitSeq(string(text), "```") {
		if body, is := strings.CutPrefix(block, language+"\n"); is && strings.Contains(body, containing) {
			return strings.TrimSpace(body)
		}
	}
	t.Fatalf("%s has no such block", page)
	return ""
}

// isExcerpt reports whether shown is the screen, where a line of three dots stands for any lines.
func isExcerpt(shown, screen string) bool {
	pattern := strings.ReplaceAll(regexp.QuoteMeta(shown), "\n"+regexp.QuoteMeta("..."), "\n.*")
	return regexp.MustCompile("(?s)^" + pattern + "$").MatchString(screen)
}

// Three projects of old releases meet the newest LoopX. README's error is LoopX's, its one command
// repairs all three with two questions, and its screen is the terminal's. The manual's script does the same.
func TestREADMEOpening(t *testing.T) {
	t.Parallel()
	o := workForAnAfternoon(t)
	readme, err := os.ReadFile(filepath.Join("..", "..", "..", "README.md"))
	clitest.Must(t, err)
	loopxError := regexp.MustCompile("Canonical [^`]+").FindString(string(readme))
	if loopxError == "" {
		t.Fatal("README does not quote LoopX's error")
	}
	shown := firstBlock(t, "README.md", "console", "cutover --all")
	o.project("shop").Shell("loopx todo add --goal-id shop --role agent --task-class advancement_task --text 'Too early'").Want(t, 1).WantMatch(t, regexp.QuoteMeta(loopxError))
	typed, _, _ := strings.Cut(strings.TrimPrefix(shown, "$ "), "\n")
	restore := o.snapshot()

	screen := o.answerTwice(typed, func(term terminal) {
		term.awaitText("waiting for leases")
		o.expireLease(time.Now())
	})
	if strings.Count(screen, "? [") != 2 || strings.Contains(screen, "blocked") || !strings.HasSuffix(screen, "3 Goals: 3 done.\n$") {
		t.Errorf("beside a running lease the terminal shows\n%s", screen)
	}

	restore()
	for _, project := range projects {
		o.expireLease(time.Now().Add(2 * time.Second))
		o.project(project).Sh(firstBlock(t, "docs/migrate-legacy.md", "sh", "--yes") + " --max-stall 5m")
	}

	restore()
	o.expireLease(time.Now().Add(-time.Minute))
	screen = o.answerTwice(typed, func(terminal) {})
	if !isExcerpt(shown, screen) {
		t.Errorf("README shows\n%s\nand the terminal\n%s", shown, screen)
	}
	whole, err := os.ReadFile(filepath.Join("testdata", "cutover-all.txt"))
	clitest.Must(t, err)
	if screen != "$ "+typed+"\n"+strings.ReplaceAll(string(whole), packaged, newest)+"$" {
		t.Errorf("want the screen\n%s\nand the terminal shows\n%s", whole, screen)
	}
	for project, kept := range map[string]string{"blog": "Write the outline", "shop": longText, "thesis": "Call the library"} {
		o.loopx(installed.loopx, project, todoAddWords("Go on")...)
		state, err := os.ReadFile(o.stateFile(project))
		clitest.Must(t, err)
		shown := string(state)
		if loopx.Release(newest).ShortensStateFile() {
			shown += o.loopx(installed.loopx, project, "--format=json", "todo", "list", "--include-archived")
			if cut := regexp.MustCompile(`--todo-id (\w+)`).FindSubmatch(state); cut != nil { // a list cuts long texts
				shown += o.loopx(installed.loopx, project, "--format=json", "todo", "list", "--todo-id", string(cut[1]))
			}
		}
		if !strings.Contains(shown, kept) || !bytes.Contains(state, []byte("Go on")) {
			t.Errorf("LoopX shows this of %s:\n%s", project, shown)
		}
	}
	o.loopx(installed.loopx, "shop", "task-lease", "acquire", "--todo-id", o.leased, "--owner", "ana", "--idempotency-key", "again")
}

// requireREADMEScreen types the command of one of README's screens, answers yes if it asks, and compares the screens.
func requireREADMEScreen(t *testing.T, term terminal, command string) {
	shown := firstBlock(t, "README.md", "console", "$ loopx-migrate "+command)
	typed, _, _ := strings.Cut(strings.TrimPrefix(shown, "$ "), "\n")
	term.await("$")
	term.tmux("send", typed, "Enter")
	if strings.Contains(typed, "--confirm") {
		term.await("[y/N]")
		term.tmux("send", "y", "Enter")
	}
	printed := strings.TrimSuffix(term.await("\n$"), "\n$")
	varies := regexp.MustCompile(`[\d.]+ (m?s|[kM]B)\b|\s+\(\S*/loopx\)| --max-stall \S+|\d{4}-\d\d-\d\d .*`) // times, sizes and LoopX's path
	// README's screens are those of the packaged release, and the checks depend on it
	if newest != packaged {
		varies = regexp.MustCompile(varies.String() + `|(Refusals|Checks|checked with LoopX) .*|(?s:Not checked .*?\n\n)`)
	}
	if varies.ReplaceAllString(printed, "") != varies.ReplaceAllString(shown, "") {
		t.Errorf("README shows\n%s\nand the terminal\n%s", shown, printed)
	}
}

func TestREADMERehearsal(t *testing.T) { // not parallel: the terminal waits only three minutes
	o := workForAnAfternoon(t)
	requireREADMEScreen(t, openTerminal(o.project("thesis").With("LOOPX_MIGRATE_LONG=1")), "rehearse")
}

func TestREADMERollback(t *testing.T) {
	t.Parallel()
	g := newGoal(t, goalV1)
	g.previewAndExecute(cutoverTo("sqlite")...)
	g.add("later-work").OK(t)
	env := []string{"HOME=" + g.root, "TMPDIR=" + filepath.Join(installed.home, "tmp"), "PATH=" + filepath.Dir(program(t, built)) + ":" + os.Getenv("PATH")}
	requireREADMEScreen(t, openTerminal(testHost(t).In(filepath.Join(g.root, "project")).With(env...)), "rollback")
}
