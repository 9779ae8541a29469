package hook

import (
	"cmp"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"github.com/loopx-project/loopx-migrate/internal/postgres/pgurl"
	"github.com/loopx-project/loopx-migrate/internal/store/diagnosis"
	"github.com/loopx-project/loopx-migrate/internal/store/login"
	"github.com/loopx-project/loopx-migrate/internal/system"
	"github.com/loopx-project/loopx-migrate/internal/system/pathname"
)

// Server returns the URL that the hook connects to: the one in its settings, or else the Goal's recorded URL.
func (u User) Server(recorded string) string {
	if u.Home == "" {
		return recorded
	}
	s, _ := u.readSettings() // Check reports settings that cannot be read
	return cmp.Or(s.Postgres, recorded)
}

// AdviseAgentsURL returns the remedy for a refused password, if the hook has no URL of its own and so may log in as an
// operator. It returns "" if the password belongs in ~/.pgpass. unknown says why the server's roles could not be read.
func (u User) AdviseAgentsURL(hasRuntimeRole bool, unknown error) string {
	switch {
	case u.Server("") != "", diagnosis.Of(unknown).Condition == diagnosis.NoSchema:
	case unknown != nil:
		return login.ChooseAgentsLogin
	case hasRuntimeRole:
		return login.UseAgentsURL
	}
	return ""
}

// SetServer replaces the URL in the settings of an installed hook.
func (u User) SetServer(url string) error {
	s, err := u.readSettings()
	if err != nil {
		return err
	}
	s.Postgres = url
	return settingsFormat.Write(u.path(settingsName), s)
}

// HasPassword reports whether ~/.pgpass has a line that begins with prefix.
func (u User) HasPassword(prefix string) bool {
	text, _ := system.ReadFile(filepath.Join(u.Home, ".pgpass")) // an unreadable file serves no login
	for line := range strings.Lines(string(text)) {
		if strings.HasPrefix(line, prefix) {
			return true
		}
	}
	return false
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

// HasOwnLogin reports whether the home folder has a hook or a password file that belongs to this process's user.
func (u User) HasOwnLogin() bool {
	if u.Consented() { // its settings name a program to run
		info, err := os.Stat(u.dir())
		return err == nil && info.Mode().Perm()&0o022 == 0 && isOwnFile(u.dir()) && isOwnFile(u.path(settingsName))
	}
	return isOwnFile(filepath.Join(u.Home, ".pgpass"))
}
