package soak

import (
	"os"
	"slices"
	"strings"

	"github.com/loopx-project/loopx-migrate/internal/system/systemd"
)

// Unit returns a systemd user unit that runs a command in the current directory.
func Unit(argv []string) (string, error) {
	dir, err := os.Getwd()
	if err != nil {
		return "", err
	}
	argv = slices.DeleteFunc(slices.Clone(argv), func(word string) bool { return strings.HasPrefix(word, "--print-unit") })
	// Do not restart after a failed soak, a refusal or a usage error.
	settings := []string{"RestartSec=30", "SuccessExitStatus=130", "RestartPreventExitStatus=2 3 4", "KillMode=mixed"}
	return systemd.Service{Name: "loopx-soak", Description: "Soak of loopx-migrate", Argv: argv, Dir: dir, Settings: settings}.Unit(), nil
}
