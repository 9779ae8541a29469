//go:build interop && linux

package interop

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/internal/system"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture/clitest"
)

// leasedShop is a customer whose agent ben has leased the Todos sink and tap, in SQLite.
type leasedShop struct {
	*customer
	sink, tap string
}

func newLeasedShop(t *testing.T) leasedShop {
	s := leasedShop{customer: newCustomer(t)}
	s.Sh("for agent in ana ben; do loopx register-agent --goal-id shop --agent-id $agent --execute; done")
	s.sink, s.tap = s.addTodo("Fit the sink"), s.addTodo("Fit the tap")
	s.lease("acquire", s.sink, "ben", "ben-sink").OK(t)
	s.lease("acquire", s.tap, "ben", "ben-tap").OK(t)
	return s
}

func (s leasedShop) loopx(command string, arguments ...string) clitest.Result {
	return s.RunJSON(append(strings.Fields("loopx --format json "+command+" --goal-id shop"), arguments...)...)
}

func (s leasedShop) addTodo(text string) string {
	return s.loopx("todo add --role agent --task-class advancement_task", "--text", text).OK(s.T).Str("todo_id")
}

func (s leasedShop) lease(verb, todo, owner, key string, flags ...string) clitest.Result {
	command := fmt.Sprintf("task-lease %s --todo-id %s --owner %s --idempotency-key %s", verb, todo, owner, key)
	return s.loopx(command, flags...)
}

func (s leasedShop) inspect(todo string) clitest.Result {
	return s.loopx("task-lease inspect --todo-id " + todo).OK(s.T)
}

func (s leasedShop) versionOf(todo string) string {
	return fmt.Sprint(s.inspect(todo).At("lease", "version"))
}

func (s leasedShop) complete(todo, agent, key string) clitest.Result {
	return s.loopx("todo complete --no-follow-up --evidence done --note done", "--todo-id", todo, "--agent-id", agent,
		"--task-lease-idempotency-key", key, "--task-lease-expected-version", s.versionOf(todo))
}

func (s leasedShop) moveToServer() clitest.Host {
	operator := s.setUpServer(s.url(s.db.Port(), "?sslmode=disable"))
	operator.Sh(scriptedCutover)
	return operator
}

func (s leasedShop) passSinkToAna() {
	s.lease("release", s.sink, "ben", "ben-sink", "--expected-version", "1").OK(s.T)
	s.lease("acquire", s.sink, "ana", "ana-1").OK(s.T)
}

func (s leasedShop) transferSinkToAna() {
	s.lease("transfer", s.sink, "ben", "ben-sink", "--expected-version", "1",
		"--new-owner", "ana", "--new-idempotency-key", "ana-1").OK(s.T)
}

const giveUpShop = " --yes --accept server_lost:shop --reason gone"

func TestLeaseThatEndedInLostCommitsDoesNotReturn_Slow(t *testing.T) {
	t.Parallel()
	for name, loseCommits := range map[string]func(*testing.T, leasedShop, clitest.Host){
		"released, then a rollback": func(t *testing.T, s leasedShop, operator clitest.Host) {
			s.passSinkToAna()
			s.stopServerForGood(t)
			operator.Sh("loopx-migrate rollback" + giveUpShop)
		},
		"transferred, then a restore": func(t *testing.T, s leasedShop, operator clitest.Host) {
			s.Sh("loopx-migrate export --to backup:$HOME/nightly.tar.gz --yes")
			s.transferSinkToAna()
			s.stopServerForGood(t)
			operator.Sh("loopx-migrate restore ~/nightly.tar.gz" + giveUpShop)
		},
		"released, then a failover": func(t *testing.T, s leasedShop, operator clitest.Host) {
			s.whileServerIsDown(t, "cp -a data lagging")
			s.passSinkToAna()
			s.whileServerIsDown(t, "mv data lost && mv lagging data")
			acceptAndExecute(t, operator, []string{"loopx-migrate", "--output=json", "adopt"})
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := newLeasedShop(t)

			loseCommits(t, s, s.moveToServer())

			assert.Equal(t, "released", s.inspect(s.sink).Str("lease", "status"))
			assert.NotZero(t, s.complete(s.sink, "ben", "ben-sink").Exit, "the former holder has completed the Todo")
			assert.Greater(t, s.lease("acquire", s.sink, "ana", "ana-2").OK(t).At("lease", "lease_epoch"), 2.0)
			s.complete(s.sink, "ana", "ana-2").OK(t)
			s.complete(s.tap, "ben", "ben-tap").OK(t)
		})
	}
}

func TestLeaseTakenSinceAServerWasGivenUpKeepsRunning_Slow(t *testing.T) {
	t.Parallel()
	s := newLeasedShop(t)
	door := s.addTodo("Fit the door")
	operator := s.moveToServer()
	const seen = " ~/.loopx/authority-transition/loopx-migrate/*/seen.json"
	s.Sh("cp" + seen + " ~/seen.json")
	s.lease("acquire", door, "ben", "ben-1").OK(t)
	s.lease("release", door, "ben", "ben-1", "--expected-version", "1").OK(t)
	s.lease("acquire", door, "ben", "ben-2").OK(t)
	s.db.Stop()
	s.Sh("cp ~/seen.json" + seen) // as if ben had worked on another host
	operator.Sh("loopx-migrate rollback" + giveUpShop)
	require.EqualValues(t, 1, s.lease("acquire", door, "ana", "ana-1").OK(t).At("lease", "lease_epoch"))
	require.NoError(t, s.db.Start())

	operator.Sh("loopx-migrate adopt --yes")

	assert.Greater(t, s.inspect(door).At("lease", "lease_epoch"), 2.0)
	s.complete(door, "ana", "ana-1").OK(t)
}

func TestBusyBackgroundProcessOfLoopXRaisesNoHold_Slow(t *testing.T) {
	t.Parallel()
	s := newLeasedShop(t)
	renew := "while :; do version=$((version + 1)); loopx task-lease renew --goal-id shop --todo-id " + s.sink +
		" --owner ben --idempotency-key ben-sink --expected-version $version || version=$((version - 1)); " +
		"[ -e ~/stop ] && exit; done"
	agent := s.Start("sh", "-c", renew)
	pid := s.stopProcessWithOpenDatabase(t)

	preview := s.Shell(migrateAlone + "cutover --to journal --max-stall 2m")

	require.NoError(t, syscall.Kill(pid, syscall.SIGCONT))
	preview.OK(t)
	s.Sh("loopx-migrate cutover --to journal --max-stall 2m --yes && touch ~/stop")
	agent.Wait()
	s.complete(s.sink, "ben", "ben-sink").OK(t)
}

// stopProcessWithOpenDatabase suspends the customer's own background process of LoopX in the middle of a command.
func (s leasedShop) stopProcessWithOpenDatabase(t *testing.T) (pid int) {
	_, err := fmt.Sscan(s.Sh(`grep -ho '"pid": *[0-9]*' ~/loopx-effect-runtime-*/runtime-*.json | tr -dc 0-9`), &pid)
	require.NoError(t, err)
	hasLock := func() bool {
		locks, _ := os.ReadFile("/proc/locks")
		files, _ := filepath.Glob(fmt.Sprintf("/proc/%d/fd/*", pid))
		for _, file := range files {
			if target, _ := os.Readlink(file); strings.HasSuffix(target, ".sqlite-shm") {
				return strings.Count(string(locks), fmt.Sprintf(" READ %d ", pid)) > 1
			}
		}
		return false
	}
	for limit := time.Now().Add(patience); ; time.Sleep(time.Millisecond) {
		require.True(t, time.Now().Before(limit), "LoopX was never found with the database open")
		if hasLock() && syscall.Kill(pid, syscall.SIGSTOP) == nil {
			clitest.Await(t, "the process stops", func() bool { return system.Stopped(pid) })
			if hasLock() {
				return pid
			}
			require.NoError(t, syscall.Kill(pid, syscall.SIGCONT))
		}
	}
}
