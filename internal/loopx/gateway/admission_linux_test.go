package gateway

import (
	"bufio"
	"errors"
	"net"
	"os"
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"

	"github.com/loopx-project/loopx-migrate/internal/test/pgtest"
)

// socketPairOf returns a connection whose peer is a user. Only the thread that creates it becomes that user.
func socketPairOf(t *testing.T, uid int) (ends [2]net.Conn) {
	var fds [2]int
	created := make(chan error)
	go func() {
		runtime.LockOSThread()
		defer runtime.UnlockOSThread()
		var err error
		if _, _, errno := unix.RawSyscall(unix.SYS_SETRESUID, 0, uintptr(uid), 0); errno != 0 {
			err = errno
		} else {
			fds, err = unix.Socketpair(unix.AF_UNIX, unix.SOCK_STREAM|unix.SOCK_CLOEXEC, 0)
			_, _, _ = unix.RawSyscall(unix.SYS_SETRESUID, 0, 0, 0) // the real user is still root
		}
		created <- err
	}()
	require.NoError(t, <-created)
	for i, fd := range fds {
		file := os.NewFile(uintptr(fd), "socket")
		conn, err := net.FileConn(file)
		require.NoError(t, errors.Join(err, file.Close()))
		t.Cleanup(func() { _ = conn.Close() })
		ends[i] = conn
	}
	return ends
}

func TestAnotherUserIsGreetedOnlyIfAllowed(t *testing.T) {
	if os.Getuid() != 0 {
		t.Skip("only root can connect as another user")
	}
	const uid = 4242
	for want, allowed := range map[string][]int{"gateway_user_not_admitted": {uid + 1}, `"ready"`: {uid}} {
		ends := socketPairOf(t, uid)
		go func() { _ = newServer(Config{Users: allowed, Timeout: time.Minute}).handle(t.Context(), ends[0]) }()
		if line, err := bufio.NewReader(ends[1]).ReadString('\n'); err != nil || !strings.Contains(line, want) {
			t.Errorf("got %q, %v; want %s", line, err, want)
		}
	}
}

func TestValidationCommandsAreExchangedOnlyWithAService(t *testing.T) {
	t.Parallel()
	r := newRig(t, pgtest.New(t))
	answer := r.call("validations", fields{"offered": []any{}, "wanted": []any{}})
	r.expect(answer, failedFields("gateway_request_invalid"))
	if reason, _ := answer["reason"].(string); !strings.Contains(reason, "only a service") {
		t.Errorf("got %v", answer)
	}
}
