//go:build interop && linux

package interop

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture/clitest"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture/released"
)

// registers does as LoopX's instructions tell a new agent, and checks what they tell it to check.
func (p *pair) registers(agent string) clitest.Result {
	p.T.Helper()
	a := p.asAgent("register-agent", "--agent-id", agent, "--require-new", "--execute").OK(p.T)
	if a.At("written") != true || a.At("registration_readback", "verified") != true {
		p.T.Fatalf("register-agent: %.2000s", a.Text)
	}
	return a
}

func (p *pair) asksForTurn(agent string) clitest.Result {
	p.T.Helper()
	return p.asAgent("quota", "should-run", "--agent-id", agent)
}

func TestInteropAnAgentRegistersOnAJoinedHost(t *testing.T) {
	t.Parallel()
	for name, prepare := range map[string]func(*pair){"hook": (*pair).useHook, "exec": (*pair).useExec} {
		if name == "exec" && !fixture.Long() { // both ask the service in the same way
			continue
		}
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			p := newPair(t)
			prepare(p)
			told := p.registers("codex-1").Text
			turn := p.asksForTurn("codex-1")
			if turn.Str("decision") != "run" || strings.Contains(told+turn.Text, "Goal "+goalID+": ") {
				t.Fatalf("the new agent: %.1500s\n%s", turn.Text, turn.Text[max(0, len(turn.Text)-500):])
			}
			if a := p.desk.migrate("grants").OK(t); !strings.Contains(fmt.Sprint(a.At("facts", "hosts")), "registered_agents:[codex-1]") {
				t.Errorf("grants does not say which host asked\n%s", a)
			}
			if fixture.Long() {
				todo := p.asAgent("todo", "add", "--role", "agent", "--text", "[P1] Oil the chain", "--task-class", "advancement_task").OK(t).Str("todo_id")
				p.asAgent(acquireLease(todo, "codex-1")...).OK(t)
				if a := p.desk.RunJSON("sh", "-c", `cd && exec "$0" --format=json quota should-run --agent-id codex-1 --goal-id `+goalID, installed.loopx); a.Str("decision") != "run" {
					t.Errorf("outside the serving host's project: %.1500s", a.Text)
				}
			}

			p.desk.loopx("configure-goal", "--goal-id", goalID, "--registered-agent", "ana", "--registered-agent", "ben", "--execute").OK(t)
			told = p.registers("codex-1").Text
			turn = p.asksForTurn("codex-1")
			if name == "exec" { // only the hook runs at the end of a command
				told = turn.Text
			}
			if turn.At("should_run") != false || !strings.Contains(told, "the owner has removed it") || !strings.Contains(told, "on the serving host") {
				t.Errorf("an agent that the owner removed: %.1500s\n%s", turn.Text, told[max(0, len(told)-500):])
			}
		})
	}
}

// In a shell under exec, no command of this program runs between those of LoopX.
func TestAnAgentRegistersInAShellUnderExec_Slow(t *testing.T) {
	t.Parallel()
	desk, laptop, _, _ := joinedTeam(t)
	register := "loopx register-agent --agent-id codex-1 --require-new --execute" + onShop
	laptop.Sh("loopx-migrate exec -- sh -c '" + register + " && loopx " + acquires(desk.firstTodo(), "codex-1", "3600") + "'")
	laptop.Expect("loopx-migrate exec -- sh -c 'sed -i \"s/^## Non-Goals/&\\n- Mine./\" "+stateFile+" && while grep -q Mine. "+stateFile+"; do sleep 0.1; done'",
		0, "replaced this host's prose", filepath.Join("service", "replaced"))
}

func TestAnAgentIsToldToAskAnOlderService_Slow(t *testing.T) {
	t.Parallel()
	for _, commit := range []string{"cdcd3163", "dedd2185"} {
		t.Run(commit, func(t *testing.T) {
			t.Parallel()
			old := released.Program(t, commit, "loopx-migrate")
			desk, laptop := newTeam(t)
			address, _ := desk.serve(old, "127.0.0.1:0")
			desk.invite(old, "laptop", address, laptop)
			laptop.Sh("mkdir " + shop + " && cd " + shop + " && " + joins)
			register, turn := "register-agent --goal-id shop --agent-id codex-1 --execute", underExec+"quota should-run --agent-id codex-1"+onShop
			laptop.Sh(underExec + register)
			laptop.Expect(turn+" 2>&1 >/dev/null; true", 0, "Ask the owner to run `loopx "+register+"` on the serving host")
			desk.Sh("loopx " + register)
			if said := laptop.Sh(turn + " 2>&1 >/dev/null"); said != "" {
				t.Errorf("after the owner has registered it: %s", said)
			}
			laptop.Sh(underExec + acquires(desk.firstTodo(), "codex-1", "3600"))
		})
	}
}

func TestTheOwnerSeesWhatLeavesAndWhatDoesNotArrive_Slow(t *testing.T) {
	t.Parallel()
	desk, laptop, address, _ := joinedTeam(t)
	desk.Expect("loopx-migrate invite bench --address "+address+" > /dev/null", 0,
		"bench will be able to read the Goal's whole history", "all prose of the state file and all validation commands", "keeps them")

	const guard = "/api/v1 is frozen: change no route under it"
	replaceIn(t, filepath.Join(desk.Dir, ".loopx", "registry.json"), `"guards": [`, `"notes_dir": "/srv/notes", "guards": ["`+guard+`",`)
	desk.Sh("loopx semantic-preference agent remember --agent-id ana --key loads --statement 'Lift slowly' --source-ref chat:1 --source-quote slowly " +
		"--expected-revision none --operation-id loads --execute" + onShop)
	desk.Sh("loopx todo add --role agent --text Long --validation-command 'true " + strings.Repeat("x", 17<<10) + "'" + onShop)
	last := strings.TrimSpace(desk.Sh("echo '- Tests first.' >> " + stateFile + " && wc -l < " + stateFile))
	desk.Expect("loopx-migrate status", 0, "Joined hosts do not get notes_dir, because", "do not get remembered instructions",
		"the service carries commands of up to 16 KiB", last+" of the state file, because each host writes its own")
	laptop.Expect(underExec+"--format json quota should-run --agent-id ben"+onShop, 0, guard)

	desk.Sh("echo '<<<<<<< HEAD' >> " + stateFile)
	desk.Expect("loopx-migrate status", 0, "No change to the prose reaches joined hosts, because the state file has a merge conflict in line")

	laptop.Sh("sed -i 's/^## Non-Goals/&\\n- Mine./' " + stateFile)
	desk.Sh("sed -i '$d' " + stateFile)
	laptop.Expect("loopx-migrate status 2>&1 > /dev/null", 0, "Goal shop: the serving host's version replaced this host's prose. A copy is in "+laptop.Home)
}
