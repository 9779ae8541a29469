package nokvstore

import (
	"encoding/json"
	"errors"
	"io"
	"os"
	"runtime"
	"time"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/canonical"
	"github.com/loopx-project/loopx-migrate/internal/system"
)

// Config says how NoKV is reached.
type Config struct {
	// Command is the program that speaks the protocol, and its arguments.
	Command []string `json:"command"`
	// Client is the server's settings for that program, in the form that LoopX's helper takes. It may
	// contain secrets.
	Client json.RawMessage `json:"client"`
	// Timeout is how long an answer may take. Zero is LoopX's 30 seconds.
	Timeout time.Duration `json:"-"`
}

// ReadConfig reads a configuration file. The file names a program to run, so it is refused if other users
// can write it. All errors are *authority.Error with ReasonConfig, and contain no path.
func ReadConfig(path string) (Config, error) {
	refuse := func(detail string, err error) (Config, error) { //nolint:unparam // has the results of ReadConfig
		return Config{}, &authority.Error{Verb: "open", Kind: authority.KindNoKV, Class: authority.ClassFailed,
			Reason: ReasonConfig, Detail: detail, Err: err}
	}
	file, err := system.Open(path)
	if errors.Is(err, system.ErrNotRegular) {
		return refuse("the configuration is no regular file", nil)
	}
	if err != nil {
		return refuse("the configuration file cannot be read", withoutPath(err))
	}
	defer file.Close()
	info, err := file.Stat() // the open file, since the path could be replaced meanwhile
	if err != nil {
		return refuse("the configuration file cannot be read", withoutPath(err))
	}
	if isWritableByOthers(info) {
		return refuse("others can write the configuration file, which names a program to run: it must be yours, with mode 0600", nil)
	}
	text, err := io.ReadAll(file)
	if err != nil {
		return refuse("the configuration file cannot be read", withoutPath(err))
	}
	var c Config
	if err := canonical.DecodeStrict(text, &c); err != nil {
		// Omit the cause, which could quote a secret from the file.
		return refuse(`the configuration file must be {"command": [PROGRAM, ...], "client": {...}}`, nil)
	}
	if len(c.Command) == 0 || c.Command[0] == "" || !isObject(c.Client) {
		return refuse(`the configuration file needs "command", a list that begins with a program, and "client", an object`, nil)
	}
	return c, nil
}

// isWritableByOthers reports whether anyone but this user and root can change the file. On Windows it
// returns false, because file modes do not show that there.
func isWritableByOthers(info os.FileInfo) bool {
	if runtime.GOOS == "windows" {
		return false
	}
	file, known := system.Of(info)
	stranger := known && file.UID != 0 && file.UID != os.Getuid()
	return stranger || info.Mode().Perm()&0o022 != 0
}

func isObject(text []byte) bool {
	form, err := canonical.Append(nil, text)
	return err == nil && canonical.Kind(form) == canonical.Object
}
