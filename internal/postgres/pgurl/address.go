package pgurl

import (
	"cmp"
	"errors"
	"regexp"
	"strings"
	"sync"
)

// Address is a parsed connection string.
type Address struct {
	// public is the URL without secrets. The rest is kept as written, because URLs are part of plan digests.
	public   string
	role     string            // the part of public that names the role, with its @
	settings map[string]string // decoded; for a repeated name, the last value
	secrets  map[string]string
	// hasEmptyPassword is set if the string gives a password, but an empty one.
	hasEmptyPassword bool
}

var (
	schemePattern  = sync.OnceValue(func() *regexp.Regexp { return regexp.MustCompile(`(?i)^["']?(jdbc:)?postgres(ql)?(\+\w+)?:`) })
	keywordPattern = sync.OnceValue(func() *regexp.Regexp { return regexp.MustCompile(`(?:^["']?|\s)([\w.]+)\s*=`) })
)

var errForm = errors.New("a PostgreSQL server is named as postgres://HOST/DATABASE")

// Is reports whether text looks like a connection string, valid or not.
func Is(text string) bool {
	text = trimPastedValue(text)
	if schemePattern().MatchString(text) {
		return true
	}
	names := keywordPattern().FindAllStringSubmatch(text, -1)
	for _, name := range names {
		if isKnownParameter(name[1]) {
			return strings.HasPrefix(text, names[0][0])
		}
	}
	return false
}

// trimPastedValue removes what environment files and editors leave around a value: white space, a byte
// order mark and quotes.
func trimPastedValue(text string) string {
	text = strings.TrimSpace(strings.TrimPrefix(text, "\ufeff"))
	if n := len(text); n > 1 && text[0] == text[n-1] && strings.ContainsAny(text[:1], `"'`) {
		return strings.TrimSpace(text[1 : n-1])
	}
	return text
}

// Parse reads a URL or a keyword/value string. It opens no file and looks up no name.
func Parse(text string) (a Address, err error) {
	if !Is(text) {
		return a, errForm
	}
	text = trimPastedValue(text)
	switch {
	case strings.ContainsAny(text[:1], `"'`):
		return a, errors.New("the connection string begins with a quotation mark that is not closed")
	case !schemePattern().MatchString(text):
		if text, err = keywordsToURL(text); err != nil {
			return a, err
		}
	}
	return parseURL(text)
}

// Host returns the host or hosts. Like Port and Database, it is empty if the environment or a service file decides.
func (a Address) Host() string { return a.settings["host"] }

// Port returns the port, or a comma-separated list if Host is one.
func (a Address) Port() string { return a.settings["port"] }

// Database is the name of the database.
func (a Address) Database() string { return a.settings["dbname"] }

// WithoutRole is the URL without secrets and without the role before its host.
func (a Address) WithoutRole() string { return strings.Replace(a.public, "://"+a.role, "://", 1) }

// SameAddress reports whether two connection strings have the same host, port and database name. They may still name
// two databases: a provider's pooler selects the project by the role or by options.
func SameAddress(a, b string) bool {
	first, errFirst := Parse(a)
	second, errSecond := Parse(b)
	return errFirst == nil && errSecond == nil && first.location() == second.location()
}

// Equivalent reports whether two connection strings are equal in every part that can select a database. If they are
// not, only the servers can tell whether they name the same one.
func Equivalent(a, b string) bool {
	first, errFirst := Parse(a)
	second, errSecond := Parse(b)
	return errFirst == nil && errSecond == nil && first.location() == second.location() &&
		first.login() == second.login() && first.choiceOfHost() == second.choiceOfHost()
}

// Role is the role's name. It is empty if the environment or a service file decides.
func (a Address) Role() string { return a.settings["user"] }

func (a Address) location() [4]string {
	if service := a.settings["service"]; service != "" {
		return [4]string{a.Host(), a.Port(), a.Database(), service}
	}
	return [4]string{a.Host(), cmp.Or(a.Port(), "5432"), cmp.Or(a.Database(), a.Role())} // libpq's defaults
}

func (a Address) login() [3]string {
	return [3]string{a.Role(), a.settings["options"], a.settings["servicefile"]}
}

// choiceOfHost returns the rule by which one of several hosts is chosen. It is empty if there is only one, and for the
// default, which prefers the primary and so equals no value of the parameter.
func (a Address) choiceOfHost() string {
	if !strings.Contains(a.Host(), ",") {
		return ""
	}
	return a.settings[targetSessionAttrs]
}
