package systemd

import (
	"slices"
	"strings"
	"testing"
)

func TestUsersTextStaysInItsSetting(t *testing.T) {
	unit := Service{Name: "x", Argv: []string{"/opt/my bin/x", "", ";", "50% of $HOME\n\"\\"}, Dir: "/srv/100%\nUser=root", User: "host$"}.Unit()
	for _, line := range []string{
		`ExecStart="/opt/my bin/x" "" ";" "50%% of $$HOME\n\"\\"`,
		`WorkingDirectory=/srv/100%%\nUser=root`,
		"User=host$",
		"WantedBy=multi-user.target",
	} {
		if !slices.Contains(strings.Split(unit, "\n"), line) {
			t.Errorf("no line %s in\n%s", line, unit)
		}
	}
}
