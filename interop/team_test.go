//go:build interop && linux

package interop

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// teammate is a person with a home of their own, a project in it, and a shell.
type teammate struct {
	t             *testing.T
	home, project string
	env           []string
}

func newTeammate(t *testing.T, parent, name string) teammate {
	m := teammate{t: t, home: filepath.Join(parent, name), project: filepath.Join(parent, name, shop)}
	must(t, os.MkdirAll(m.home, 0o700))
	m.env = []string{"HOME=" + m.home, "TMPDIR=" + publicDir(t), "LOOPX_MIGRATE_HOST_ID=" + name, "LOOPX_MIGRATE_PROGRESS=none",
		"PATH=" + filepath.Dir(program(t, built)) + ":" + os.Getenv("PATH")}
	return m
}

// try runs a shell command in the project, or in the home before there is one. It returns the output and the exit status.
func (m teammate) try(line string) (string, int) {
	m.t.Helper()
	p := start(m.t, m.env, "sh", "-c", `cd "$0" 2>/dev/null || cd; exec 2>&1; `+line, m.project)
	defer p.cancel()
	_ = p.cmd.Wait() // the exit status is returned
	out, err := os.ReadFile(p.stdout)
	must(m.t, err)
	return string(out), p.cmd.ProcessState.ExitCode()
}

func (m teammate) run(line string) string {
	m.t.Helper()
	out, exit := m.try(line)
	if exit != 0 {
		m.t.Fatalf("%s: exit %d\n%s", line, exit, out)
	}
	return out
}

// expect checks a command's exit status, and texts that its output has however it is wrapped.
func (m teammate) expect(line string, exit int, texts ...string) string {
	m.t.Helper()
	out, got := m.try(line)
	for _, text := range texts {
		if !strings.Contains(strings.Join(strings.Fields(out), " "), text) {
			m.t.Errorf("%s does not say %q:\n%s", line, text, out)
		}
	}
	if got != exit {
		m.t.Fatalf("%s: exit %d, want %d\n%s", line, got, exit, out)
	}
	return out
}

const (
	shop      = "shop"
	onShop    = " --goal-id " + shop
	gitCommit = "git -c user.name=a -c user.email=a@example.com commit -qm work"
	stateFile = ".loopx/goals/" + shop + "/ACTIVE_GOAL_STATE.md"
)

// newTeam is an owner whose project tracks the Goal's state file, and a teammate without a project.
func newTeam(t *testing.T) (desk, laptop teammate) {
	parent := publicDir(t)
	desk, laptop = newTeammate(t, parent, "desk"), newTeammate(t, parent, "laptop")
	must(t, os.Mkdir(desk.project, 0o700))
	desk.run("loopx bootstrap --objective 'Open the shop'" + onShop + " && loopx register-agent --agent-id ana --execute" + onShop +
		" && loopx todo add --role agent --text 'Fix the oven'" + onShop + " && git init -q && git add " + stateFile + " && " + gitCommit)
	return desk, laptop
}

// serve starts a release's service, and returns its address.
func (m teammate) serve(program, address string, flags ...string) (listening string, stop func()) {
	m.t.Helper()
	log, err := os.Create(filepath.Join(m.home, "gateway.log"))
	must(m.t, err)
	defer log.Close()
	cmd := exec.Command(program, append([]string{"gateway", "--listen", address}, flags...)...)
	cmd.Dir, cmd.Env, cmd.Stderr = m.project, append(os.Environ(), m.env...), log
	must(m.t, cmd.Start())
	stop = func() {
		_ = cmd.Process.Signal(os.Interrupt) // it may have been stopped already
		_ = cmd.Wait()
	}
	m.t.Cleanup(stop)
	return m.address(), stop
}

func (m teammate) address() (address string) {
	m.t.Helper()
	awaitThat(m.t, "the service listens", func() bool {
		text, _ := os.ReadFile(filepath.Join(m.home, "gateway.log")) // the shell may not have made it yet
		if found := regexp.MustCompile(` address=(\S+)\n`).FindSubmatch(text); found != nil {
			address = string(found[1])
		}
		return address != ""
	})
	return address
}

// TestInteropSharingByTheManual types the commands of docs/shared-goals.md into two terminals:
// invite, join in a clone, work, hand over, join back, leave. With -v it prints the screens.
func TestInteropSharingByTheManual(t *testing.T) {
	t.Parallel()
	manual, err := os.ReadFile(filepath.Join("..", "docs", "shared-goals.md"))
	must(t, err)
	desk, laptop := newTeam(t)
	private, _ := privateLoopX(t) // join installs the hook into it
	path := "PATH=" + filepath.Dir(private) + ":" + filepath.Dir(program(t, built)) + ":" + os.Getenv("PATH")
	desk.env, laptop.env = append(desk.env, path), append(laptop.env, path)
	laptop.run("git clone -q " + desk.project + " " + shop)
	team := map[string]teammate{"desk": desk, "laptop": laptop}
	terminals := map[string]terminal{}
	for name, m := range team {
		terminals[name] = openTerminal(t, m.project, m.env)
		terminals[name].await("$")
	}
	var screens []string
	var invitation string
	neutral := []string{filepath.Dir(desk.home), "/home", "127.0.0.1:0", ":7420"}
	for _, match := range regexp.MustCompile(`(?m)^(desk|laptop)\$ (.*)$`).FindAllStringSubmatch(string(manual), -1) {
		name, line, term := match[1], strings.Replace(match[2], "--listen :7420", "--listen 127.0.0.1:0", 1), terminals[match[1]]
		if shown := name + ".example:7420"; strings.Contains(line, shown) {
			line, neutral = strings.Replace(line, shown, team[name].address(), 1), append(neutral, team[name].address(), shown)
		}
		if strings.Contains(line, " restore ") {
			desk.run("mv ../shop.tar.gz " + laptop.home)
		}
		screen := typeCommand(term, line, invitation)
		if strings.Contains(line, " join") && strings.Contains(screen, invitation[len(invitation)-20:]) {
			t.Errorf("join shows the secret:\n%s", screen)
		}
		if strings.Contains(screen, "replaced this host's") {
			t.Errorf("nobody has changed a setting:\n%s", screen)
		}
		if secret := regexp.MustCompile(`loopx-invite-v1\.\S+`).FindString(screen); secret != "" {
			invitation, screen = secret, strings.Replace(screen, secret, "loopx-invite-v1.SECRET", 1)
		}
		screens = append(screens, name+"$ "+line+"\n"+screen)
	}
	t.Log("\n" + strings.NewReplacer(neutral...).Replace(strings.Join(screens, "\n")))

	laptop.expect("loopx todo list"+onShop, 0, "Fix the oven", "Paint the door", "Oil the hinges")
	laptop.expect("loopx-migrate grants", 0, "desk left 1 0", "UTC desk left")
	desk.expect("cat "+stateFile, 0, "Oil the hinges")
	desk.expect("loopx-migrate", 0, "No LoopX Goal")
	desk.expect(`grep -rl '"token"' ~/.loopx`, 1)
	for _, m := range team { // the quarantine has copies of LoopX's files
		const records = `find ~/.loopx/authority-transition/loopx-migrate ~/.local/state/loopx-migrate -name '*.json*' -not -name '*.lock*' -not -path '*/quarantine/*' -not -path '*/replaced/*' -size +0`
		m.expect(records, 0, "gateway.json")
		m.expect(`unversioned=$(`+records+` -exec grep -L schema_version {} +); echo "$unversioned"; test -z "$unversioned"`, 0)
	}
}

// typeCommand runs a command that has to succeed, answers its questions and returns what it printed.
func typeCommand(term terminal, line, invitation string) string {
	term.t.Helper()
	if !strings.HasSuffix(line, "&") {
		line += ";"
	}
	term.tmux("send", "clear; "+line+` echo "[exit $?]"`, "Enter")
	switch {
	case strings.HasSuffix(line, " join;"):
		term.await("not shown):")
		term.tmux("send", "-l", "Here it is:\n> "+strings.Join(regexp.MustCompile(`.{1,72}`).FindAllString(invitation, -1), "\n> ")+"\nSee you\n")
		fallthrough // it offers the hook
	case strings.HasSuffix(line, "--confirm;"):
		term.await("[y/N]")
		term.tmux("send", "y", "Enter")
	}
	term.await("]\n$")
	screen, _, succeeded := strings.Cut(term.tmux("capture-pane", "-p", "-J"), "[exit 0]")
	if !succeeded {
		term.t.Fatalf("%s\n%s", line, screen)
	}
	return regexp.MustCompile(` +\n`).ReplaceAllString(screen, "\n")
}
