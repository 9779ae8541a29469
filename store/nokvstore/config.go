package nokvstore

import (
	"encoding/json"
	"errors"
	"io"
	"os"
	"runtime"
	"time"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/authority/canonical"
	"github.com/loopx-project/loopx-migrate/internal/system"
)

// Config says how NoKV is reached.
type Config struct {
	// Command is the program that speaks the protocol, and its arguments.
	Command []string `json:"command"`
	// Client is what the program is told of the server, as LoopX's helper takes it. It may hold keys.
	Client json.RawMessage `json:"client"`
	// Timeout is how long an answer may take. Zero is LoopX's 30 seconds.
	Timeout time.Duration `json:"-"`
}

// ReadConfig reads a configuration file. It names a program to run, so one that others can
// write is refused. All its refusals are *authority.Error with ReasonConfig, and name no path.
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
	info, err := file.Stat() // of what is read, whatever the name leads to a moment later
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
		// The cause could repeat a piece of the file, and with it a key.
		return refuse(`the configuration file must be {"command": [PROGRAM, ...], "client": {...}}`, nil)
	}
	if len(c.Command) == 0 || c.Command[0] == "" || !isObject(c.Client) {
		return refuse(`the configuration file needs "command", a list that begins with a program, and "client", an object`, nil)
	}
	return c, nil
}

// isWritableByOthers reports whether anybody but this user and root can change the file. Windows says
// nothing of it in a mode.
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
