//go:build interop && linux

package interop

import (
	"os"
	"path/filepath"
	"regexp"
	"testing"

	"github.com/loopx-project/loopx-migrate/internal/test/fixture/clitest"
)

// testHost runs commands outside any project. They share one background process of LoopX, as on a real machine.
func testHost(t testing.TB) clitest.Host {
	return clitest.Host{T: t, Dir: t.TempDir(), Timeout: patience}.With("TMPDIR=" + filepath.Join(installed.home, "tmp"))
}

// hostWithHome is testHost with an empty home, in which its commands run.
func hostWithHome(t testing.TB) clitest.Host {
	return clitest.Host{T: t, Home: clitest.TempDir(t), Timeout: patience}.With(testHost(t).Env...)
}

// user is a person with a home and a project in it. Their commands run in the project and name no paths.
type user struct{ clitest.Host }

func newUser(t testing.TB) user {
	t.Helper()
	u := user{hostWithHome(t)}
	u.Dir = filepath.Join(u.Home, "src", "crane")
	clitest.Must(t, os.MkdirAll(u.Dir, 0o700))
	return u
}

func (u user) loopx(words ...string) clitest.Result {
	u.T.Helper()
	return u.RunJSON(append([]string{installed.loopx, "--format", "json"}, words...)...)
}

func (u user) migrate(words ...string) clitest.Result {
	u.T.Helper()
	return u.RunJSON(append([]string{program(u.T, built), "--output=json"}, words...)...)
}

// serve starts a release's service with its log in ~/gateway.log, and returns its address.
func (u user) serve(program, address string, flags ...string) (listening string, stop func()) {
	u.T.Helper()
	service := u.startService(program, address, flags...)
	return u.address(), func() {
		if !service.HasEnded() {
			service.Signal(os.Interrupt)
		}
		service.Wait()
	}
}

func (u user) startService(program, address string, flags ...string) *clitest.Process {
	u.T.Helper()
	clitest.Must(u.T, os.RemoveAll(filepath.Join(u.Home, "gateway.log")))
	return u.Start(append([]string{"sh", "-c", `exec "$@" 2>~/gateway.log`, "sh", program, "gateway", "--listen", address}, flags...)...)
}

// address waits until the user's service listens.
func (u user) address() (address string) {
	u.T.Helper()
	clitest.Await(u.T, "the service listens", func() bool {
		text, _ := os.ReadFile(filepath.Join(u.Home, "gateway.log")) // the shell may not have made it yet
		if found := serviceAddress.FindSubmatch(text); found != nil {
			address = string(found[1])
		}
		return address != ""
	})
	return address
}

var serviceAddress = regexp.MustCompile(` address=(\S+)\n`)
