//go:build interop && linux

package interop

import (
	"context"
	"encoding/json"
	"net"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/loopx-project/loopx-migrate/internal/goal/stores"
	"github.com/loopx-project/loopx-migrate/internal/loopx/gateway"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture/clitest"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture/released"
)

const (
	underExec = "loopx-migrate exec -- loopx "
	joins     = "loopx-migrate join < ~/invitation"
)

// invite has a release's program put an invitation into the guest's home.
func (u user) invite(program, name, address string, guest user) {
	u.T.Helper()
	u.Sh(program + " invite " + name + " --agent ben --address " + address + " > " + filepath.Join(guest.Home, "invitation"))
}

func (u user) firstTodo() string {
	u.T.Helper()
	return regexp.MustCompile(`todo_[0-9a-f]{24}`).FindString(u.Sh("cat " + stateFile))
}

func acquires(todo, owner, ttl string) string {
	return "--format json task-lease acquire --todo-id " + todo + " --owner " + owner + " --idempotency-key " + owner + " --ttl-seconds " + ttl + onShop
}

// joinedTeam is a team whose teammate has joined in an empty folder.
func joinedTeam(t *testing.T) (desk, laptop user, address string, stop func()) {
	desk, laptop = newTeam(t)
	address, stop = desk.serve(program(t, built), "127.0.0.1:0")
	desk.invite("loopx-migrate", "laptop", address, laptop)
	clitest.Must(t, os.Mkdir(laptop.Dir, 0o700))
	laptop.Sh(joins)
	return desk, laptop, address, stop
}

func TestJoinInClones_Slow(t *testing.T) {
	t.Parallel()
	desk, _ := newTeam(t)
	desk.Sh("loopx todo add --role agent --text 'Not in any clone'" + onShop)
	address, _ := desk.serve(program(t, built), "127.0.0.1:0")
	// The registry is the desk's, as in a repository that has tracked it.
	clone := "cd && git clone -q " + desk.Dir + " " + shop + " && cd " + shop + " && cp " + desk.Dir + "/.loopx/registry.json .loopx"
	works := func(m user) {
		m.T.Helper()
		m.Expect("cat "+stateFile, 0, "Fix the oven", "Not in any clone")
		m.Expect("cd && "+underExec+"todo list"+onShop, 0, "Not in any clone") // through the machine's registry
		m.Expect("loopx-migrate status", 0, "LIVE on another host")
	}
	for name, change := range map[string]string{
		"absent-paths":  "sed -i 's#/desk/#/absent/#g' .loopx/registry.json",
		"equal-paths":   "sed -i 's#/desk/#/equal-paths/#g' .loopx/registry.json",
		"state-only":    "rm .loopx/registry.json",
		"registry-only": "rm -r .loopx/goals",
	} {
		m := newTeammate(t, filepath.Dir(desk.Home), name)
		desk.invite("loopx-migrate", name, address, m)
		m.Sh(clone + " && " + change + " && " + joins)
		works(m)
	}

	m := newTeammate(t, filepath.Dir(desk.Home), "busy")
	desk.invite("loopx-migrate", "busy", address, m)
	m.Sh(clone + ` && sed -i 's/^- \[ \] .*oven/- [ ] My own idea\n&/' ` + stateFile)
	m.Expect(joins, 3, "goal_is_here", "1 Todo that the service lacks")
	m.Expect("test -e ~/.loopx", 1)
	m.Sh("git checkout -q . && echo 'My note' >> " + stateFile + " && " + joins)
	m.Expect("grep -rh 'My note' ~/.loopx/authority-transition/loopx-migrate/*/quarantine", 0, "My note")
	m.Expect("git clone -q . ../second && cd ../second && loopx-migrate join < ~/invitation", 3, "Run join in that project")

	// The clone is deleted and made again: with the used invitation, and with a new one.
	m.Sh("rm -rf ~/" + shop + " && " + clone + " && " + joins)
	works(m)
	desk.invite("loopx-migrate", "again", address, m)
	m.Sh("rm -rf ~/" + shop + " && " + clone + " && " + joins)
	works(m)
	desk.Expect("loopx-migrate grants", 0, "busy left", "again joined")
	desk.invite("loopx-migrate", "itself", address, desk)
	desk.Expect(joins, 3, "serves "+shop+" itself")
}

func TestAJoinedHostOutlastsItsService_Slow(t *testing.T) {
	t.Parallel()
	desk, laptop, address, stop := joinedTeam(t)
	desk.Expect("loopx-migrate status", 0, "The service is running", "laptop (last seen")
	stop()
	desk.Expect("loopx-migrate status", 0, "The service is not running")

	// The service returns once the agent has found it gone.
	absent, err := net.Listen("tcp", address)
	clitest.Must(t, err)
	add := laptop.Start("sh", "-c", underExec+"--format json todo add --role agent --text Waited"+onShop)
	for range 8 { // more than exec and its gateway try by themselves meanwhile
		conn, err := absent.Accept()
		clitest.Must(t, err)
		clitest.Must(t, conn.Close())
	}
	clitest.Must(t, absent.Close())
	_, stop = desk.serve(program(t, built), address)
	add.WaitJSON().OK(t)
	stop()

	other := t.TempDir()
	_, err = gateway.Certificate(other, "", "")
	clitest.Must(t, err)
	key := filepath.Join(other, "loopx-migrate-service", "private", "self-signed.pem")
	_, stop = desk.serve(program(t, built), address, "--tls-cert", key, "--tls-key", key)
	desk.Expect("cat ~/gateway.log", 0, "key has changed", "hosts=laptop")
	desk.Expect("loopx-migrate status; loopx-migrate grants", 0, "locks out laptop", "laptop locked out")
	stop()

	for _, command := range []string{"status", "inspect", "adopt", "rollback", "cutover --to sqlite", "resume", "project", "export --to backup:../shop.tar.gz"} {
		if out := laptop.Shell("loopx-migrate " + command).Text; strings.Contains(strings.ToLower(out), "postgres") {
			t.Errorf("%s on a joined host:\n%s", command, out)
		}
	}
	laptop.Expect("loopx-migrate status", 7, "loopx-migrate leave")
	laptop.Expect("loopx-migrate leave && ls ~/.loopx/authority-transition/loopx-migrate/*/service", 0, "link.json")
	laptop.Expect("loopx-migrate leave --yes", 0, "revoke laptop")
	laptop.Expect("cd && loopx status && cat "+filepath.Join(laptop.Dir, stateFile), 0, "Waited")
}

// TestALostLeaseIsNotIssuedAgain_Slow: the serving host's store, and then its whole machine, goes back to before a joined host's lease.
func TestALostLeaseIsNotIssuedAgain_Slow(t *testing.T) {
	t.Parallel()
	const accept = "loopx-migrate adopt --yes --owner me --reason gone --accept "
	for name, restored := range map[string]string{"store": ".loopx/authority", "machine": ".loopx"} {
		t.Run(name, func(t *testing.T) {
			desk, laptop, address, stop := joinedTeam(t)
			todo := desk.firstTodo()
			desk.Sh("cp -a ~/" + restored + " ~/older")
			laptop.Expect(underExec+acquires(todo, "ben", "3600"), 0, `"lease_epoch":1`)
			stop()
			desk.Sh("rm -r ~/" + restored + " && mv ~/older ~/" + restored)
			desk.serve(program(t, built), address)
			if name == "store" {
				laptop.Expect(underExec+"todo add --role agent --text Refused"+onShop, 1, "lacks commits")
				desk.Expect("loopx-migrate status", 6, "missing")
				desk.Sh(accept + "other_commits:2")
			}
			desk.Sh("loopx todo add --role agent --text Later" + onShop)
			laptop.Expect(underExec+"todo add --role agent --text Refused"+onShop, 1, "lacks commits")
			laptop.Expect(underExec+"todo list"+onShop, 1, "lacks commits")
			laptop.Expect("cat ~/.loopx/authority-transition/loopx-migrate/*/quarantine/loss-*/state.md", 0, todo)
			laptop.Expect("loopx-migrate status", 6, "the service has lost commits")
			laptop.Sh(accept + "commits_missing:3 && loopx-migrate status")
			laptop.Expect(underExec+"todo list"+onShop, 0, "Later")
			desk.Expect("loopx "+acquires(todo, "ana", "3600"), 0, `"lease_epoch":3`)
		})
	}
}

// TestAFastClockGetsNoLeaseEarly_Slow: every host's clock is 20 seconds ahead of the service's.
func TestAFastClockGetsNoLeaseEarly_Slow(t *testing.T) {
	t.Parallel()
	desk, laptop, address, stop := joinedTeam(t)
	stop()
	root, now := filepath.Join(desk.Home, ".loopx"), func() time.Time { return time.Now().Add(-20 * time.Second) }
	certificate, err := gateway.Certificate(root, "", "")
	clitest.Must(t, err)
	listener, err := gateway.ListenTCP(address)
	clitest.Must(t, err)
	ctx, cancel := context.WithCancel(t.Context())
	ended := make(chan error)
	go func() {
		ended <- gateway.ServeTLS(ctx, listener, certificate, gateway.Config{Stores: stores.Opener{}, Root: root, Now: now})
	}()
	defer func() { cancel(); clitest.Must(t, <-ended) }()

	todo := desk.firstTodo()
	var held struct {
		Lease struct {
			ExpiresAt time.Time `json:"expires_at"`
		} `json:"lease"`
	}
	clitest.Must(t, json.Unmarshal([]byte(desk.Sh("loopx "+acquires(todo, "ana", "1"))), &held))
	time.Sleep(time.Until(held.Lease.ExpiresAt))
	laptop.Expect(underExec+acquires(todo, "ben", "3600"), 0, `"lease_epoch":2`)
	if early := held.Lease.ExpiresAt.Sub(now()); early > 0 || held.Lease.ExpiresAt.IsZero() {
		t.Errorf("the lease was taken %s before it expired on the service, at %s", early, held.Lease.ExpiresAt)
	}
}

// TestSharingWithRelease040_Slow: each side works with the other's older release, and then with its own files after an upgrade.
func TestSharingWithRelease040_Slow(t *testing.T) {
	t.Parallel()
	old, current := released.Program(t, "cdcd3163", "loopx-migrate"), program(t, built)
	t.Run("service", func(t *testing.T) {
		desk, laptop := newTeam(t)
		address, stop := desk.serve(old, "127.0.0.1:0")
		desk.invite(old, "laptop", address, laptop)
		desk.Sh("cp -a ~/.loopx/authority ~/older")
		laptop.Sh("git clone -q " + desk.Dir + " " + shop + " && cd " + shop + ` && sed -i 's/^- \[ \] .*oven/- [ ] My own idea\n&/' ` + stateFile)
		laptop.Expect(joins, 3, "that the service lacks")
		laptop.Sh("git checkout -q . && " + joins + " && " + underExec + acquires(desk.firstTodo(), "ben", "3600"))
		laptop.Expect("loopx-migrate status", 0, "LIVE on another host")
		laptop.Expect("loopx-migrate leave --yes", 0, "revoke laptop")
		stop()
		desk.Sh("rm -r ~/.loopx/authority && mv ~/older ~/.loopx/authority")
		desk.Expect("loopx-migrate status", 6, "missing")
	})
	t.Run("joined host", func(t *testing.T) {
		desk, laptop := newTeam(t)
		address, stop := desk.serve(current, "127.0.0.1:0")
		desk.invite(current, "laptop", address, laptop)
		clitest.Must(t, os.Mkdir(laptop.Dir, 0o700))
		laptop.Sh(old + " join < ~/invitation && " + old + " exec -- loopx " + acquires(desk.firstTodo(), "ben", "3600") + " && " + old + " status")
		desk.Expect("loopx "+acquires(desk.firstTodo(), "ana", "3600"), 1, "todo_lease_conflict")
		laptop.Sh(underExec + "todo add --role agent --text Upgraded" + onShop + " && loopx-migrate status")
		stop()
		desk.serve(old, address)
		laptop.Sh(underExec + "todo add --role agent --text Downgraded" + onShop + " && loopx-migrate status")
		// The old service refuses one patch, and the host sends the whole state. It also counts a poll that hangs up as a refusal.
		if out := desk.Expect(old+" grants && "+old+" status", 0, "laptop joined ben 3 "); strings.Count(out, "invalid_commit_request") != 1 {
			t.Errorf("want one refused patch:\n%s", out)
		}
	})
}
