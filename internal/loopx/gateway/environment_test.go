//go:build unix

package gateway

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/internal/failure"
)

func socketPath(t *testing.T) string {
	t.Helper()
	dir, err := os.MkdirTemp(shortTempDir(), "gw")
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, os.RemoveAll(dir)) })
	return filepath.Join(dir, "s")
}

func expectRefusal(t *testing.T, reason string, err error) {
	t.Helper()
	if err == nil || failure.AsRefusal(err).Reason != reason {
		t.Errorf("got %v, want %s", err, reason)
	}
}

func TestListenReplacesOnlyADeadSocket(t *testing.T) {
	path := socketPath(t)
	first, err := Listen(path)
	require.NoError(t, err)
	require.NoError(t, os.WriteFile(path+".txt", nil, 0o600))
	for _, taken := range []string{path, path + ".txt", filepath.Join(path+"-missing", "s"), path + strings.Repeat("s", 100)} {
		_, err := Listen(taken)
		expectRefusal(t, "gateway_socket_unusable", err)
	}
	first.SetUnlinkOnClose(false)
	require.NoError(t, first.Close())
	second, err := Listen(path)
	require.NoError(t, err)
	require.NoError(t, second.Close())
}

func TestTheHookNeedsAPrivateDirectory(t *testing.T) {
	open, link := t.TempDir(), filepath.Join(t.TempDir(), "link")
	require.NoError(t, os.Chmod(open, 0o777))
	require.NoError(t, os.Symlink(t.TempDir(), link))
	for _, base := range []string{open, link} {
		_, err := prepareHookDir(base, "", nil)
		expectRefusal(t, "gateway_directory_unusable", err)
	}
}

func TestAShellReadsTheEnvironmentFile(t *testing.T) {
	home := filepath.Join(t.TempDir(), "it's $my home")
	t.Setenv("HOME", home)
	text, err := EnvironmentFile([]string{"NODE_OPTIONS=--no-warnings"}, "/run/a b.sock")
	require.NoError(t, err)
	out, err := exec.Command("sh", "-c", text+`test -d "$TMPDIR" && echo "$NODE_OPTIONS|$LOOPX_MIGRATE_GATEWAY"`).Output()
	require.NoError(t, err)
	if got := string(out); !strings.HasPrefix(got, `--require="`+home) || !strings.HasSuffix(got, "hook.cjs\" --no-warnings|/run/a b.sock\n") {
		t.Errorf("the shell has %s", got)
	}
}

func TestUnitQuotesItsCommand(t *testing.T) {
	got := Unit([]string{"/opt/my bin/lm", `--postgres=postgres://a%40b@db/$x"`}, "gateway")
	for _, want := range []string{`ExecStart="/opt/my bin/lm" "--postgres=postgres://a%%40b@db/$$x\""`, "User=gateway", "StartLimitIntervalSec=0\n\n[Service]"} {
		if !strings.Contains(got, "\n"+want+"\n") {
			t.Errorf("%s is missing from\n%s", want, got)
		}
	}
}
