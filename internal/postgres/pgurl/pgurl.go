// Package pgurl parses PostgreSQL connection strings for the whole program, and keeps their secrets out of everything
// that is printed or stored.
//
// [Effective] says how another process would connect.
//
// It reads URLs and keyword/value strings by the rules of libpq, which differ from those of net/url. An
// ambiguous string is refused, and no error repeats any part of the string.
//
// Secrets are removed from a string when it enters the program, and put back only when a connection is
// made. In between they are held in memory by role and server, as in a password file.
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

// secrets maps each secretKey to its concealed value.
var secrets sync.Map

// secretKey identifies one secret of one role on one server. It omits the database, because roles belong
// to the cluster.
type secretKey struct{ parameter, role, host, port, service string }

func (a Address) secretKey(parameter string) secretKey {
	all := a.resolveParameters(a.parametersFromEnvironment()) // so that an address and its Effective form have the same key
	return secretKey{parameter, all["user"], all["host"], all["port"], all["service"]}
}

// Conceal returns the URL without its password and sslpassword, and remembers both for Reveal.
func (a Address) Conceal() string {
	for parameter, secret := range a.secrets {
		secrets.Store(a.secretKey(parameter), secret)
	}
	return a.public
}

// Reveal returns the URL for the driver, with the secrets that were concealed for its role and server.
// Secrets in the address itself take precedence.
func (a Address) Reveal() string {
	text := a.public
	parameters := []string{password, keyPassword}
	if a.usesOnlyPasswordFile() {
		text += emptyPassword
		parameters = []string{keyPassword} // it only opens a local file, and is sent to no server
	}
	for _, parameter := range parameters {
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

// HasConcealedPassword reports whether a connection to text gets a password that was removed from a URL.
func HasConcealedPassword(text string) bool {
	a, err := Parse(text)
	_, isKnown := secrets.Load(a.secretKey(password))
	return err == nil && isKnown
}

// ShareConcealedPassword reports whether connections to both strings get one password that was removed from a URL.
func ShareConcealedPassword(a, b string) bool {
	first, _ := Parse(a) // an invalid string has no password
	second, err := Parse(b)
	return err == nil && HasConcealedPassword(a) && first.secretKey(password) == second.secretKey(password)
}

// Conceal parses a connection string and calls Address.Conceal. A string that Parse refuses is returned
// unchanged, so that a later check refuses it.
func Conceal(text string) string {
	a, err := Parse(text)
	if err != nil {
		return text
	}
	return a.Conceal()
}

// ConcealArguments removes sslpassword from the connection strings in command-line arguments. A string
// with a password is left unchanged, so that the command refuses it.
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

// MayHoldPassword reports whether a word may contain a password, and so must not be printed. It is
// conservative with a URL that cannot be parsed.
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
