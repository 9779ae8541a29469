//go:build interop && linux

package interop

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/loopx-project/loopx-migrate/internal/test/fixture/clitest"
)

func newTeammate(t testing.TB, parent, name string) user {
	m := user{clitest.Host{T: t, Home: filepath.Join(parent, name), Dir: filepath.Join(parent, name, shop), Timeout: patience}}
	clitest.Must(t, os.MkdirAll(m.Home, 0o700))
	m.Env = []string{"TMPDIR=" + publicDir(t), "LOOPX_MIGRATE_HOST_ID=" + name, "LOOPX_MIGRATE_PROGRESS=none",
		"PATH=" + filepath.Dir(program(t, built)) + ":" + os.Getenv("PATH")}
	return m
}

const (
	shop      = "shop"
	onShop    = " --goal-id " + shop
	gitCommit = "git -c user.name=a -c user.email=a@example.com commit -qm work"
	stateFile = ".loopx/goals/" + shop + "/ACTIVE_GOAL_STATE.md"
)

// newTeam is an owner whose project tracks the Goal's state file, and a teammate without a project.
func newTeam(t *testing.T) (desk, laptop user) {
	parent := publicDir(t)
	desk, laptop = newTeammate(t, parent, "desk"), newTeammate(t, parent, "laptop")
	clitest.Must(t, os.Mkdir(desk.Dir, 0o700))
	desk.Sh("loopx bootstrap --objective 'Open the shop'" + onShop + " && loopx register-agent --agent-id ana --execute" + onShop +
		" && loopx todo add --role agent --text 'Fix the oven'" + onShop + " && git init -q && git add " + stateFile + " && " + gitCommit)
	return desk, laptop
}

// TestInteropSharingByTheManual types the commands of docs/shared-goals.md into two terminals:
// invite, join in a clone, work, hand over, join back, leave. With -v it prints the screens.
func TestInteropSharingByTheManual(t *testing.T) {
	t.Parallel()
	manual, err := os.ReadFile(filepath.Join("..", "..", "..", "docs", "shared-goals.md"))
	clitest.Must(t, err)
	desk, laptop := newTeam(t)
	private, _ := privateLoopX(t) // join installs the hook into it
	path := "PATH=" + filepath.Dir(private) + ":" + filepath.Dir(program(t, built)) + ":" + os.Getenv("PATH")
	desk.Env, laptop.Env = append(desk.Env, path), append(laptop.Env, path)
	laptop.Sh("git clone -q " + desk.Dir + " " + shop)
	team := map[string]user{"desk": desk, "laptop": laptop}
	terminals := map[string]terminal{}
	for name, m := range team {
		terminals[name] = openTerminal(m.Host)
		terminals[name].await("$")
	}
	var screens []string
	var invitation string
	neutral := []string{filepath.Dir(desk.Home), "/home", "127.0.0.1:0", ":7420"}
	for step, match := range regexp.MustCompile(`(?m)^(desk|laptop)\$ (.*)$`).FindAllStringSubmatch(string(manual), -1) {
		name, line, term := match[1], strings.Replace(match[2], "--listen :7420", "--listen 127.0.0.1:0", 1), terminals[match[1]]
		if shown := name + ".example:7420"; strings.Contains(line, shown) {
			line, neutral = strings.Replace(line, shown, team[name].address(), 1), append(neutral, team[name].address(), shown)
		}
		if strings.Contains(line, " restore ") {
			desk.Sh("mv ../shop.tar.gz " + laptop.Home)
		}
		screen := typeCommand(term, step, line, invitation)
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

	laptop.Expect("loopx todo list"+onShop, 0, "Fix the oven", "Paint the door", "Oil the hinges")
	laptop.Expect("loopx-migrate grants", 0, "desk left 1 0", "UTC desk left")
	desk.Expect("cat "+stateFile, 0, "Oil the hinges")
	desk.Expect("loopx-migrate", 0, "No LoopX Goal")
	desk.Expect(`grep -rl '"token"' ~/.loopx`, 1)
	for _, m := range team { // the quarantine has copies of LoopX's files
		const records = `find ~/.loopx/authority-transition/loopx-migrate ~/.local/state/loopx-migrate -name '*.json*' -not -name '*.lock*' -not -path '*/quarantine/*' -not -path '*/replaced/*' -size +0`
		m.Expect(records, 0, "gateway.json")
		m.Expect(`unversioned=$(`+records+` -exec grep -L schema_version {} +); echo "$unversioned"; test -z "$unversioned"`, 0)
	}
}

// typeCommand runs a command that has to succeed, answers its questions and returns what it printed.
func typeCommand(term terminal, step int, line, invitation string) string {
	term.t.Helper()
	if !strings.HasSuffix(line, "&") {
		line += ";"
	}
	// tmux returns before the keys are echoed, so the previous command's end may still be on the screen.
	end := fmt.Sprintf("[end of step %d]", step)
	term.tmux("send", "clear; "+line+` echo "[exit $?]`+end+`"`, "Enter")
	switch {
	case strings.HasSuffix(line, " join;"):
		term.await("not shown):")
		term.tmux("send", "-l", "Here it is:\n> "+strings.Join(regexp.MustCompile(`.{1,72}`).FindAllString(invitation, -1), "\n> ")+"\nSee you\n")
		fallthrough // it offers the hook
	case strings.HasSuffix(line, "--confirm;"):
		term.await("[y/N]")
		term.tmux("send", "y", "Enter")
	}
	term.await(end + "\n$")
	screen, _, succeeded := strings.Cut(term.tmux("capture-pane", "-p", "-J"), "[exit 0]")
	if !succeeded {
		term.t.Fatalf("%s\n%s", line, screen)
	}
	return regexp.MustCompile(` +\n`).ReplaceAllString(screen, "\n")
}
