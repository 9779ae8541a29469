// Package systemd generates the systemd unit files that the programs print.
package systemd

import (
	"fmt"
	"strings"
)

// Service is a command that systemd restarts when it fails.
type Service struct {
	Name        string // the unit's name, without ".service"
	Description string
	Argv        []string
	Dir         string   // the working directory, if it matters
	User        string   // the account of a system unit; empty for a user unit
	Settings    []string // further lines of the [Service] section
	// Persistent lifts systemd's limit of five starts in ten seconds, after which a unit stays failed.
	Persistent bool
}

// Unit returns the text of the unit file. Its first lines say how to install it.
func (s Service) Unit() string {
	folder, enable, target := "~/.config/systemd/user", "systemctl --user enable --now "+s.Name+" && loginctl enable-linger", "default.target"
	words := make([]string, len(s.Argv))
	for i, word := range s.Argv {
		words[i] = `"` + argumentEscaper.Replace(word) + `"`
	}
	lines := []string{"ExecStart=" + strings.Join(words, " "), "Restart=on-failure"}
	if s.Dir != "" {
		lines = append(lines, "WorkingDirectory="+valueEscaper.Replace(s.Dir))
	}
	if s.User != "" {
		folder, enable, target = "/etc/systemd/system", "systemctl enable --now "+s.Name, "multi-user.target"
		lines = append(lines, "User="+valueEscaper.Replace(s.User))
	}
	description := s.Description
	if s.Persistent {
		description += "\nStartLimitIntervalSec=0"
	}
	return fmt.Sprintf(unitTemplate, folder, s.Name, enable, description, strings.Join(append(lines, s.Settings...), "\n"), target)
}

const unitTemplate = `# Save as %s/%s.service, then run:
#   %s
[Unit]
Description=%s

[Service]
%s

[Install]
WantedBy=%s
`

var (
	// argumentEscaper escapes a quoted word of a command; see "Command lines" in systemd.service(5).
	argumentEscaper = strings.NewReplacer(`\`, `\\`, `"`, `\"`, "%", "%%", "$", "$$", "\n", `\n`, "\r", `\r`)
	// valueEscaper escapes other settings, in which systemd expands only % specifiers. It also escapes line
	// breaks, which would otherwise start another setting.
	valueEscaper = strings.NewReplacer("%", "%%", "\n", `\n`, "\r", `\r`)
)
