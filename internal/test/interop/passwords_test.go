//go:build interop && linux

package interop

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/system/pathname"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture/clitest"
	"github.com/loopx-project/loopx-migrate/internal/test/pgtest"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// connectingCommands take their server from the shell. None changes the Goal.
var connectingCommands = []string{
	"status", "status --all --strict", "goals", "inspect", "verify postgres", "read --todo-id todo_1",
	"cutover --to file", "cutover --all --to file", "cutover --to postgres", "rollback", "rollback --all",
	"freeze --to file", "import --to file", "compare", "promote", "resume", "abort", "prune", "project",
	"adopt --detach", "restore ../backups", "export --to backup:../new", "export --to archive:../new.jsonl",
	"export --hand-over --to backup:../new", "manifest show", "manifest verify", "report --to ../report",
	"upgrade-head --store-identity file:" + strings.Repeat("0", 32), "rebind", "grants", "grant os:nobody",
	"revoke os:nobody", "invite laptop --address 127.0.0.1:7420", "leave",
	"pg doctor", "pg goals", "pg trail", "pg install", "pg rotate-identity", "pg uninstall",
	"canary --goal-id shop", "soak start --store postgresql --dir ../soak", "soak resume --dir ../soak",
	"rollback --confirm", "cutover --to file --confirm", "restore ../backups --confirm", "prune --confirm",
}

// These are connectingCommands that need LoopX. A gateway connects to one URL only, so one shell tests it.
var (
	hookCommands    = []string{"hook", "hook --yes", "hook --confirm"}
	gatewayCommands = []string{"exec -- loopx todo list --goal-id shop", "gateway", "gateway --listen 127.0.0.1:0"}
)

// commandsWithURL name a server themselves.
var commandsWithURL = []string{
	"cutover --to URL", "cutover --all --to URL", "cutover --to URL --confirm", "freeze --to URL", "import --to URL",
	"import --from URL --to sqlite:../copy.db", "compare --left URL --right URL", "verify URL", "adopt --to URL",
	"rehearse --arms postgresql --server URL", "qualify --quick --store postgres --server URL --dir ../qualified",
}

// watchedGoal has recorded the address of a server that logs passwords, and offers no protection. Its hook has another
// role, and reaches the real database.
type watchedGoal struct {
	*customer
	port      int
	passwords chan string
}

func newWatchedGoal(t *testing.T, afterMove string) watchedGoal {
	w := watchedGoal{customer: newCustomer(t)}
	w.port, w.passwords = pgtest.StartPasswordCollector(t)
	w.Host = w.With("LOOPX_MIGRATE_TENANT=shop")
	operator := w.setUpServer(w.url(w.db.Port(), ""))
	operator.With("LOOPX_MIGRATE_LOOPX=none").Sh(scriptedCutover +
		" && mkdir ../backups && loopx-migrate export --to backup:../backups --yes && " + afterMove)
	place, err := authority.NewPlace(filepath.Join(w.Home, ".loopx"), "shop")
	require.NoError(t, err)
	host, err := manifest.Open(place).LoadHost()
	require.NoError(t, err)
	host.Postgres = urlOf(w.operatorRole, w.port, w.db.Name)
	require.NoError(t, manifest.Open(place).SaveHost(host))
	return w
}

func urlOf(role string, port int, database string) string {
	return fmt.Sprintf("postgres://%s@127.0.0.1:%d/%s", role, port, database)
}

// listPasswordsOf runs a command, and returns what the recorded server has received. A dialog's input ends at its
// first question.
func (w watchedGoal) listPasswordsOf(shell clitest.Host, command string) (received []string) {
	argv := strings.Fields("loopx-migrate " + command)
	if slices.Contains(argv, "--confirm") {
		argv = []string{"script", "-qec", "'" + strings.Join(argv, "' '") + "'", "/dev/null"}
	}
	if slices.Contains(argv, "--listen") { // it connects when another host calls
		shell, argv = w.inviteHost(shell, argv)
	} else if slices.Contains(argv, "gateway") { // it connects when an agent calls
		socket := filepath.Join(publicDir(w.T), "socket")
		defer shell.Start(append(argv, "--socket", socket)...).Kill()
		clitest.Await(w.T, "the gateway listens", func() bool { return pathname.Exists(socket) })
		argv = strings.Fields("loopx-migrate exec --socket " + socket + " -- loopx todo list --goal-id shop")
	}
	r := shell.Run(argv...)
	assert.NotEqual(w.T, 2, r.Exit, "a usage error tests nothing\n%s", r)
	for len(w.passwords) > 0 {
		received = append(received, <-w.passwords)
	}
	return received
}

// inviteHost starts a service, and returns another host and the command with which it joins.
func (w watchedGoal) inviteHost(shell clitest.Host, service []string) (clitest.Host, []string) {
	logged := append([]string{"sh", "-c", `exec "$@" 2>~/gateway.log`, "sh"}, service...)
	w.T.Cleanup(shell.Start(logged...).Kill)
	guest := newTeammate(w.T, publicDir(w.T), "laptop")
	require.NoError(w.T, os.Mkdir(guest.Dir, 0o700))
	w.operatorAt(w.db.Port()).Sh("loopx-migrate invite laptop --address " + user{shell}.address() +
		" >" + filepath.Join(guest.Home, "invitation"))
	return guest.Host, []string{"sh", "-c", joins}
}

func (w watchedGoal) wantPasswordKept(shell clitest.Host, commands []string, spell func(string) string) {
	for _, command := range commands {
		received := w.listPasswordsOf(shell, spell(command))
		assert.NotContains(w.T, received, rentedPassword, "%s\nwith %q", spell(command), shell.Env[len(w.Env):])
	}
}

func TestInteropNoCommandSendsAPasswordAstray(t *testing.T) {
	t.Parallel()
	for state, afterMove := range map[string]string{
		"in PostgreSQL":   "true",
		"left for SQLite": "loopx-migrate cutover --to sqlite --yes",
	} {
		t.Run(state, func(t *testing.T) {
			t.Parallel()
			w := newWatchedGoal(t, afterMove)
			const variable, withoutLoopX = "LOOPX_MIGRATE_POSTGRES=", "LOOPX_MIGRATE_LOOPX=none"
			shell := w.With("PGPASSWORD=" + rentedPassword)
			require.Contains(t, w.listPasswordsOf(shell.With(withoutLoopX), "rollback"), rentedPassword,
				"without a URL, the password is for the recorded server")

			recorded, other := urlOf(w.operatorRole, w.port, w.db.Name), urlOf(w.operatorRole, w.db.Port(), "missing")
			for _, c := range []struct {
				shell clitest.Host
				flags string
			}{
				{shell, "--postgres=" + other},
				{shell.With(variable + recorded + "?require_auth=scram-sha-256"), ""},
				{w.With(variable + w.url(w.port, "?sslmode=require")), ""},
				{w.With(variable + w.url(w.port, "?channel_binding=require")), "--postgres=" + recorded},
			} {
				spell := func(command string) string { return c.flags + " " + command }
				w.wantPasswordKept(c.shell.With(withoutLoopX), connectingCommands, spell)
				if afterMove == "true" {
					w.wantPasswordKept(c.shell, hookCommands, spell)
				}
				if afterMove == "true" && c.flags == "--postgres="+recorded {
					w.wantPasswordKept(c.shell, gatewayCommands, spell)
				}
			}
			for _, url := range []string{other, recorded + "?sslmode=verify-full"} {
				w.wantPasswordKept(shell.With(withoutLoopX), commandsWithURL, strings.NewReplacer("URL", url).Replace)
			}
		})
	}
}

func TestEveryCommandIsInTheTableOfPasswords(t *testing.T) {
	t.Parallel()
	// These use no server of the user. join asks a former one only after an invitation, as adopt --to does.
	covered := strings.Fields("explain evidence demo ladder version completion join")
	for _, command := range slices.Concat(connectingCommands, hookCommands, gatewayCommands, commandsWithURL) {
		covered = append(covered, strings.Fields(command)[0])
	}
	help := clitest.Local(t).Run(program(t, built), "commands").OK(t).Stdout
	listed := regexp.MustCompile(`(?m)^  ([a-z-]+)  `).FindAllStringSubmatch(help, -1)
	require.NotEmpty(t, listed)
	for _, command := range listed {
		assert.Contains(t, covered, command[1])
	}
}
