package gateway

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"github.com/loopx-project/loopx-migrate/internal/system/systemd"
)

// SystemSocket is the socket in the runtime directory of a system unit.
const SystemSocket = "/run/loopx-gateway/gateway.sock"

// stateDir returns the directory for files that must survive a reboot, because a scheduler's environment names them.
func stateDir() (string, error) {
	home, err := os.UserHomeDir()
	return filepath.Join(home, ".local", "state", "loopx-migrate"), err
}

// UserSocket is the default socket of a gateway that runs as the agents' user. Its directory is created.
func UserSocket() (string, error) {
	dir, err := stateDir()
	if err != nil {
		return "", err
	}
	return filepath.Join(dir, "gateway.sock"), ensurePrivateDir(dir)
}

// serviceVariables installs the hook under base, and returns the environment variables that lead this user's agents
// to the gateway at socket.
func serviceVariables(env []string, base, socket string) ([]string, error) {
	host, err := os.Hostname() // hosts can share a home, but not LoopX's background process
	if err != nil {
		return nil, err
	}
	dir, err := prepareHookDir(base, socket, []string{host})
	return agentVariables(env, dir, socket), err
}

// EnvironmentFile installs the hook and returns the variables that agents of a service need,
// as sh, cron and systemd's EnvironmentFile read them.
func EnvironmentFile(env []string, socket string) (string, error) {
	base, err := stateDir()
	if err != nil {
		return "", err
	}
	variables, err := serviceVariables(env, base, socket)
	if err != nil {
		return "", err
	}
	var text strings.Builder
	for _, entry := range variables {
		name, value, _ := strings.Cut(entry, "=")
		fmt.Fprintf(&text, "%s='%s'\n", name, strings.ReplaceAll(value, "'", `'"'"'`))
	}
	return text.String(), nil
}

// Unit returns a systemd unit that runs argv: a system unit if account is given, or else a user unit. The unit
// restarts indefinitely, since the address to listen at may appear long after the boot.
func Unit(argv []string, account string) string {
	settings := []string{"RestartSec=1", "RestartPreventExitStatus=2", "NoNewPrivileges=yes"}
	if account == "" {
		settings = append(settings, "# The agents' database password belongs in ~/.pgpass, mode 0600.")
	} else {
		settings = append(settings, "RuntimeDirectory=loopx-gateway",
			"# The database password belongs in this file, owned by that user, mode 0600.",
			"Environment=PGPASSFILE=/etc/loopx-gateway/pgpass", "ProtectSystem=full", "PrivateDevices=yes")
	}
	return systemd.Service{Name: "loopx-gateway", Description: "Gateway from LoopX to shared Goals", Argv: argv, User: account, Settings: settings,
		Persistent: true}.Unit()
}
