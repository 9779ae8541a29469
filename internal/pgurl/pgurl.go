// Package pgurl keeps the secrets of PostgreSQL connection URLs out of everything that is printed or stored.
//
// A URL loses its secrets where it enters the program and gets them back only where a connection is made.
// In between they are held in memory by role and server, as a password file would hold them.
package pgurl

import (
	"net/url"
	"regexp"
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

// slot names one secret of one role on one server. The database is no part of it, as roles belong to the cluster.
type slot struct{ parameter, role, server string }

func slotOf(u *url.URL, parameter string) slot {
	q := u.Query()
	return slot{parameter, u.User.Username() + "\x00" + q.Get("user"),
		strings.Join([]string{u.Host, q.Get("host"), q.Get("port"), q.Get("service")}, "\x00")}
}

func parse(text string) *url.URL {
	u, err := url.Parse(text)
	if err != nil || u.Opaque != "" || u.Scheme != "postgres" && u.Scheme != "postgresql" {
		return nil
	}
	return u
}

// Conceal returns a connection URL without its password and sslpassword, and remembers both for Reveal.
// A libpq keyword/value string becomes a URL. Any other text is returned unchanged.
func Conceal(text string) string {
	text = fromKeywords(text)
	if u := parse(text); u != nil {
		if secret, has := u.User.Password(); has {
			secrets.Store(slotOf(u, password), secret)
			u.User = url.User(u.User.Username())
			text = u.String()
		}
	}
	return take(take(text, password), keyPassword)
}

// ConcealArguments removes sslpassword from the URLs of a command line. A password stays, to be refused.
func ConcealArguments(args []string) []string {
	concealed := make([]string, len(args))
	copy(concealed, args)
	for i, arg := range args {
		if arg == "--" {
			break // the rest belongs to another program
		}
		if flag, value, has := strings.Cut(arg, "="); has && strings.HasPrefix(flag, "-") {
			concealed[i] = flag + "=" + take(value, keyPassword)
		} else {
			concealed[i] = take(arg, keyPassword)
		}
	}
	return concealed
}

// take moves one query parameter into memory. The rest keeps its spelling, because URLs enter plan digests.
func take(text, parameter string) string {
	u := parse(text)
	base, query, has := strings.Cut(text, "?")
	if u == nil || !has {
		return text
	}
	var kept []string
	for pair := range strings.SplitSeq(query, "&") {
		if name, value, _ := strings.Cut(pair, "="); unescape(name) == parameter {
			secrets.Store(slotOf(u, parameter), unescape(value))
		} else {
			kept = append(kept, pair)
		}
	}
	if len(kept) == 0 {
		return base
	}
	return base + "?" + strings.Join(kept, "&")
}

// Reveal returns a URL with the secrets that were concealed for its role and server. Its own secrets win.
func Reveal(text string) string {
	u := parse(text)
	if u == nil {
		return text
	}
	_, own := u.User.Password()
	for _, parameter := range []string{password, keyPassword} {
		stored, _ := secrets.Load(slotOf(u, parameter))
		secret, known := stored.(string)
		if !known || u.Query().Has(parameter) || own && parameter == password {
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

// escape and unescape follow libpq, to which a plus sign is not a space.
func escape(value string) string { return strings.ReplaceAll(url.QueryEscape(value), "+", "%20") }

func unescape(value string) string {
	if plain, err := url.PathUnescape(value); err == nil {
		return plain
	}
	return value
}

var (
	keyword = sync.OnceValue(func() *regexp.Regexp {
		return regexp.MustCompile(`^\s*([a-z_]+)\s*=\s*(?:'((?:[^'\\]|\\.)*)'|((?:[^\s'\\]|\\.)(?:[^\s\\]|\\.)*))\s*`)
	})
	backslash = sync.OnceValue(func() *regexp.Regexp { return regexp.MustCompile(`\\(.)`) })
)

// fromKeywords turns "host=db dbname=loopx" into a URL, and leaves other text alone.
func fromKeywords(text string) string {
	var pairs []string
	var database string
	located := false
	for rest := text; rest != ""; {
		match := keyword().FindStringSubmatch(rest)
		if match == nil {
			return text
		}
		rest = rest[len(match[0]):]
		name, value := match[1], escape(backslash().ReplaceAllString(match[2]+match[3], "$1"))
		located = located || name == "host" || name == "dbname" || name == "service"
		if name == "dbname" {
			database = value
		} else {
			pairs = append(pairs, name+"="+value)
		}
	}
	if !located {
		return text
	}
	return strings.TrimSuffix("postgres:///"+database+"?"+strings.Join(pairs, "&"), "?")
}
