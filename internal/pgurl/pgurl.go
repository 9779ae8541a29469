// Package pgurl is the one reader of PostgreSQL connection strings, and keeps their secrets out of
// everything that is printed or stored.
//
// It reads URLs and keyword/value strings by the rules of libpq, which differ from those of net/url.
// What could be read in two ways is refused, and no error repeats any part of the string.
//
// A string loses its secrets where it enters the program and gets them back only where a connection is made.
// In between they are held in memory by role and server, as a password file would hold them.
package pgurl

import (
	"regexp"
	"slices"
	"strings"
	"sync"
)

// The connection parameters that are secret.
const (
	password    = "password"
	keyPassword = "sslpassword"
)

// secrets maps a slot to its value.
var secrets sync.Map

// secretKey names one secret of one role on one server. The database is no part of it, as roles belong to the cluster.
type secretKey struct{ parameter, role, host, port, service string }

func (a Address) secretKey(parameter string) secretKey {
	all := a.resolveParameters(a.fromEnvironment()) // so that an address and its Effective form share a slot
	return secretKey{parameter, all["user"], all["host"], all["port"], all["service"]}
}

// Conceal returns the URL without its password and sslpassword, and remembers both for Reveal.
func (a Address) Conceal() string {
	for parameter, secret := range a.secrets {
		secrets.Store(a.secretKey(parameter), secret)
	}
	return a.public
}

// Reveal returns the URL for the driver, with the secrets that were concealed for its role and server. Its own secrets win.
func (a Address) Reveal() string {
	text := a.public
	for _, parameter := range []string{password, keyPassword} {
		secret := a.secrets[parameter]
		if stored, known := secrets.Load(a.secretKey(parameter)); known && secret == "" {
			secret, _ = stored.(string)
		}
		if secret == "" {
			continue
		}
		separator := "?"
		if strings.Contains(text, "?") {
			separator = "&"
		}
		text += separator + parameter + "=" + escape(secret)
	}
	return text
}

// HasPassword reports whether the string itself holds the password of its role.
func (a Address) HasPassword() bool { return a.secrets[password] != "" }

// Conceal is Address.Conceal of a connection string. What Parse refuses is returned unchanged, to be refused where it is checked.
func Conceal(text string) string {
	a, err := Parse(text)
	if err != nil {
		return text
	}
	return a.Conceal()
}

// ConcealArguments removes sslpassword from the connection strings of a command line. A password stays, to be refused.
func ConcealArguments(args []string) []string {
	concealed := slices.Clone(args)
	for i, arg := range args {
		if arg == "--" {
			break // the rest belongs to another program
		}
		flag := ""
		if name, value, has := strings.Cut(arg, "="); has && strings.HasPrefix(name, "-") {
			flag, arg = name+"=", value
		}
		if a, err := Parse(arg); err == nil && len(a.secrets) > 0 && !a.HasPassword() {
			concealed[i] = flag + a.Conceal()
		}
	}
	return concealed
}

var passwordKeyword = sync.OnceValue(func() *regexp.Regexp { return regexp.MustCompile(`(?i)password\s*=`) })

// MayHoldPassword reports whether a word must not be repeated. It errs towards yes where a URL cannot be read.
func MayHoldPassword(word string) bool {
	if passwordKeyword().MatchString(word) {
		return true
	}
	scheme, rest, _ := strings.Cut(word, "://")
	if a, err := Parse("postgres://" + rest); err == nil {
		return len(a.secrets) > 0
	}
	_, afterColon, has := strings.Cut(rest, ":")
	return has && (strings.Contains(afterColon, "@") || strings.Contains(strings.ToLower(scheme), "postgres"))
}
