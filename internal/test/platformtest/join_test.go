//go:build faultinject && installed

package platformtest

import (
	"context"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/internal/goal/stores"
	"github.com/loopx-project/loopx-migrate/internal/loopx/gateway"
)

// TestPlatformJoin: this system joins a Goal and works on it under exec. The service runs in this
// process, because the gateway command does not run on Windows.
func TestPlatformJoin(t *testing.T) {
	patient := []string{"LOOPX_MIGRATE_LOOPX_TIMEOUT=10m", "LOOPX_EFFECT_RUNTIME_IDLE_MS=60000"} // Wine is slow
	desk := journalGoal(t, "desk").besideLoopX().with(patient...)
	certificate, err := gateway.Certificate(desk.path("runtime"), "", "")
	require.NoError(t, err)
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	ctx, cancel := context.WithCancel(t.Context())
	served := make(chan error)
	go func() {
		served <- gateway.ServeTLS(ctx, listener, certificate, gateway.Config{Stores: stores.Opener{}, Root: desk.path("runtime")})
	}()
	defer func() { cancel(); require.NoError(t, <-served) }()
	invitation, _ := desk.expect(desk.run("invite", "laptop", "--address", listener.Addr().String(), "--agent", "ben"), 0).Facts["invitation"].(string)

	laptop := emptyGoal(t, desk.id, "Zoë's laptop").besideLoopX().with(patient...)
	require.NoError(t, os.MkdirAll(laptop.dir, 0o700))
	run := func(input string, words ...string) result {
		command := laptop.command(append([]string{program}, words...)...)
		command.Dir, command.Stdin = laptop.dir, strings.NewReader(input)
		return laptop.start(command)()
	}
	laptop.expect(run(invitation+"\r\n", "join"), 0, "Joined")
	laptop.expect(run("", "exec", "--", "loopx", "todo", "add", "--goal-id", desk.id, "--role", "agent", "--text", "Added on the laptop"), 0)
	desk.expect(desk.loopx("todo", "list"), 0, "Added on the laptop")
	laptop.expect(run("", "status"), 0)
	laptop.expect(run("passed on", "exec", "--", "python", "-c", "import sys; print(sys.stdin.read(), sys.argv[1:]); sys.exit(42)", `a "b" c`), 42, `passed on ['a "b" c']`)
	if left, _ := filepath.Glob(filepath.Join(os.TempDir(), "loopx-migrate-*", "*", "*.port")); len(left) > 0 {
		t.Errorf("exec left %v", left)
	}
}
