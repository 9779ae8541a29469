package plain

import (
	"cmp"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"github.com/loopx-project/loopx-migrate/internal/pathname"
	"github.com/loopx-project/loopx-migrate/internal/pgurl"
	"github.com/loopx-project/loopx-migrate/internal/system"
)

// Server returns the URL that the hook connects to: the one in its settings, or else the Goal's recorded URL.
func (u User) Server(recorded string) string {
	s, _ := u.readSettings() // Check reports settings that cannot be read
	return cmp.Or(s.Postgres, recorded)
}

// StorePassword adds a password at the top of ~/.pgpass, since the first match counts. It replaces an earlier line
// with the same prefix, and keeps all others.
func (u User) StorePassword(prefix, secret string) error {
	path := pathname.Resolve(filepath.Join(u.Home, ".pgpass"), "")
	earlier, err := system.ReadFile(path)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	text := []byte(prefix + secret + "\n")
	for line := range strings.Lines(string(earlier)) {
		if !strings.HasPrefix(line, prefix) {
			text = append(text, line...)
		}
	}
	return writeWithMode(path, 0o600, text)
}

// WeakerConnection returns a warning if the hook, or a service without --postgres, would reach a Goal with less
// protection than this process does. Up to release 0.5.0 a URL was recorded without libpq's variables.
func WeakerConnection(recorded, given string) string {
	home, _ := os.UserHomeDir() // without one there is no hook
	lacks, stronger := pgurl.Strengthen(User{home}.Server(recorded), given)
	if len(lacks) == 0 {
		return ""
	}
	return "the URL that is recorded for the hook and the service is weaker than this environment's in " + strings.Join(lacks, ", ") +
		"; give them --postgres '" + strings.ReplaceAll(stronger, "'", "%27") + "' (hook --confirm, gateway)"
}
