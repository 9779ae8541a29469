package gateway

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
)

// SystemSocket is the socket in the runtime directory of a system unit.
const SystemSocket = "/run/loopx-gateway/gateway.sock"

// stateDir outlasts a reboot, as a scheduler's environment does.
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
	return filepath.Join(dir, "gateway.sock"), privateDir(dir)
}

// serviceVariables installs the hook under base for this user's agents of the service at a socket.
func serviceVariables(env []string, base, socket string) ([]string, error) {
	host, err := os.Hostname() // hosts can share a home, but not LoopX's background process
	if err != nil {
		return nil, err
	}
	dir, err := prepare(base, socket, []string{host})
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

const unit = `# Save as %s/loopx-gateway.service, then run:
#   %s
[Unit]
Description=Gateway from LoopX to PostgreSQL

[Service]
ExecStart=%s
Restart=on-failure
RestartSec=1
RestartPreventExitStatus=2
NoNewPrivileges=yes
%s
[Install]
WantedBy=%s
`

const systemService = `User=%s
RuntimeDirectory=loopx-gateway
# The database password belongs in this file, owned by that user, mode 0600.
Environment=PGPASSFILE=/etc/loopx-gateway/pgpass
ProtectSystem=full
PrivateDevices=yes
`

// Unit is a systemd unit that runs argv: a system unit for an account, or else a user unit.
func Unit(argv []string, account string) string {
	escape := strings.NewReplacer(`\`, `\\`, `"`, `\"`, "%", "%%", "$", "$$", "\n", `\n`, "\r", `\r`)
	words := make([]string, len(argv))
	for i, word := range argv {
		words[i] = `"` + escape.Replace(word) + `"`
	}
	command := strings.Join(words, " ")
	if account == "" {
		return fmt.Sprintf(unit, "~/.config/systemd/user", "systemctl --user enable --now loopx-gateway && loginctl enable-linger",
			command, "# The database password belongs in ~/.pgpass, mode 0600.\n", "default.target")
	}
	return fmt.Sprintf(unit, "/etc/systemd/system", "systemctl enable --now loopx-gateway",
		command, fmt.Sprintf(systemService, escape.Replace(account)), "multi-user.target")
}
