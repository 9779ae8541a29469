package main

import (
	"slices"

	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/goal/stores"
	"github.com/loopx-project/loopx-migrate/internal/postgres/pgurl"
	"github.com/loopx-project/loopx-migrate/internal/store/storename"
	"github.com/loopx-project/loopx-migrate/internal/text/cmdline"
)

// urlFlags are the flags that can take a connection string.
var urlFlags = []string{"postgres", "to", "from", "left", "right", "server", "production"}

// A user may have several URLs in flags, variables and files, and no error quotes one. It names the source instead.

// checkTypedURLs refuses a malformed connection string in any flag that takes one.
func checkTypedURLs(line cmdline.Line, declared *command) error {
	for _, flag := range slices.Concat(line.Globals, line.Options) {
		takesURL := slices.Contains(urlFlags, flag.Name) && !declared.takesFolder(flag.Name)
		_, isStoreName := storename.Parse(flag.Value) // such as "postgres:"
		if !takesURL || isStoreName || !pgurl.Is(flag.Value) {
			continue
		}
		if _, err := pgurl.Parse(flag.Value); err != nil {
			return malformedURLError("--"+flag.Name, err)
		}
	}
	return nil
}

// checkServerURL refuses a URL that names no server, or has a password that is not concealed. source is the flag,
// variable or file that gives it.
func checkServerURL(source, url string) error {
	at, err := stores.Parse(url)
	switch {
	case err == nil && at.Server == "":
		return usageError("flag_value", "%s must name a server: postgres://HOST/DATABASE", source)
	case err != nil && failure.AsRefusal(err).Reason == "store_url_invalid":
		_, cause := pgurl.Parse(url) // stores.Parse would suggest other kinds of store
		return malformedURLError(source, cause)
	case err != nil && failure.AsRefusal(err).Reason == "password_on_command_line":
		// stores.Parse would suggest the store's name "postgres", which these flags do not take, and a variable
		// that would make a rehearsal's --server count as production.
		return usageError("password_on_command_line",
			"%s holds a password, and a command line is no place for one: move the password to PGPASSWORD or ~/.pgpass", source)
	}
	return err
}

func malformedURLError(source string, cause error) error {
	return usageError("store_url_invalid", "%s: %s", source, cause)
}
