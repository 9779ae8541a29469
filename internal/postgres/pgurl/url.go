package pgurl

import (
	"cmp"
	"errors"
	"net/url"
	"strings"
	"unicode"
)

var (
	errDriver   = errors.New("the URL names a driver; write it as postgres://HOST/DATABASE, without jdbc: or +DRIVER")
	errEncoding = errors.New("the PostgreSQL URL is not valid; special characters in a user name or password must be percent-encoded")
	errSpace    = errors.New("the PostgreSQL URL has white space or a control character inside; write a space as %20")
	errPercent  = errors.New("the PostgreSQL URL has a % that is not followed by two hexadecimal digits; write it as %25")
	errPair     = errors.New("a parameter of the PostgreSQL URL is not NAME=VALUE; write & in a value as %26, and = as %3D")
)

// parseURL reads postgresql://[user[:password]@][host[:port][,...]][/dbname][?name=value[&...]].
func parseURL(text string) (Address, error) {
	name, rest, _ := strings.Cut(text, "://")
	switch name = strings.ToLower(name); {
	case strings.HasPrefix(name, "jdbc:") || strings.HasPrefix(name, "postgres+") ||
		strings.HasPrefix(name, "postgresql+"):
		return Address{}, errDriver
	case name != "postgres" && name != "postgresql":
		return Address{}, errForm
	}
	if strings.ContainsFunc(rest, func(r rune) bool { return r == ' ' || unicode.IsControl(r) }) {
		return Address{}, errSpace
	}
	a := Address{public: name + "://", settings: map[string]string{}, secrets: map[string]string{}}
	server, err := a.readRole(rest)
	if err != nil {
		return Address{}, err
	}
	location, query, _ := strings.Cut(server, "?")
	hosts, database, _ := strings.Cut(location, "/")
	// A later @ may be the real end of a password that contains a slash. libpq would then mistake parts
	// of that password for the host and the database.
	if strings.Contains(strings.TrimSuffix(rest, query), ":") && (strings.Contains(location, "@") || hasUnexpectedAtSign(query)) {
		return Address{}, errEncoding
	}
	a.public += a.role + location
	if err := cmp.Or(a.readHosts(hosts), a.set("dbname", database), a.readQuery(query), checkSettings(a.settings)); err != nil {
		return Address{}, err
	}
	return a, nil
}

// readRole reads the user and password, and returns the text after them. libpq ends them at the first @,
// so it would look up the rest of a password that contains an @ as a host name. No host has an @, so
// readRole uses the last one.
func (a *Address) readRole(rest string) (string, error) {
	head, _, _ := strings.Cut(rest, "/")
	if i := queryStart(head); i >= 0 {
		if !strings.Contains(head[:i], "@") && strings.Contains(head, "@") {
			return "", errEncoding // libpq would mistake the host and parameters for the role
		}
		head = head[:i]
	}
	at := strings.LastIndex(head, "@")
	if at < 0 {
		return rest, nil
	}
	user, secret, _ := strings.Cut(head[:at], ":")
	a.role = strings.NewReplacer("@", "%40", "?", "%3F").Replace(user) + "@"
	if a.set("user", user) != nil || a.set(password, secret) != nil {
		return "", errEncoding
	}
	return rest[at+1:], nil
}

// queryStart returns the index of the first question mark that is followed by a known parameter, or -1.
func queryStart(text string) int {
	for i := range len(text) {
		if name, _, has := strings.Cut(text[i+1:], "="); text[i] == '?' && has && isKnownParameter(name) {
			return i
		}
	}
	return -1
}

// hasUnexpectedAtSign reports whether a query has an @ anywhere but in a file name or a role such as ada@example.org.
func hasUnexpectedAtSign(query string) bool {
	for pair := range strings.SplitSeq(query, "&") {
		name, value, _ := strings.Cut(pair, "=")
		_, after, has := strings.Cut(value, "@")
		if strings.Contains(name, "@") || has && (!isKnownParameter(name) || !strings.HasPrefix(value, "/") && strings.ContainsAny(after, "/:")) {
			return true
		}
	}
	return false
}

func (a *Address) readHosts(list string) error {
	var hosts, ports []string
	for item := range strings.SplitSeq(list, ",") {
		host, port, _ := strings.Cut(item, ":")
		if inner, is := strings.CutPrefix(item, "["); is {
			var closed bool
			if host, port, closed = strings.Cut(inner, "]"); !closed || host == "" || port != "" && port[0] != ':' {
				return errors.New("an IPv6 address in a PostgreSQL URL is written as [ADDRESS] or [ADDRESS]:PORT")
			}
			port = strings.TrimPrefix(port, ":")
		}
		hosts, ports = append(hosts, host), append(ports, port)
	}
	if err := a.set("host", strings.Join(hosts, ",")); err != nil {
		return err
	}
	return a.set("port", strings.Join(ports, ","))
}

func (a *Address) readQuery(query string) error {
	separator, afterSecret := "?", false
	for pair := range strings.SplitSeq(strings.TrimSuffix(query, "&"), "&") {
		if query == "" {
			break
		}
		name, value, has := strings.Cut(pair, "=")
		name, err := unescape(name)
		secret := name == password || name == keyPassword
		switch {
		case err != nil:
			return err
		case !has || name == "" || !secret && strings.Contains(value, "="):
			return errPair
		case afterSecret && !isKnownParameter(name) && !settingName().MatchString(name):
			return errors.New("an unknown parameter follows a password and may be a part of it; percent-encode the password in a URL, or quote it in a keyword/value string")
		case name == "database": // the driver's alias of dbname
			name = "dbname"
		}
		if err := a.set(name, value); err != nil {
			return err
		}
		afterSecret = afterSecret || secret
		a.hasEmptyPassword = a.hasEmptyPassword || name == password && value == ""
		if !secret {
			a.public, separator = a.public+separator+pair, "&"
		}
	}
	return nil
}

// set decodes and stores a parameter. An empty value keeps the default.
func (a *Address) set(name, encoded string) error {
	value, err := unescape(encoded)
	switch {
	case err != nil || value == "":
	case name == password || name == keyPassword:
		a.secrets[name] = value
	default:
		a.settings[name] = value
	}
	return err
}

// escape and unescape follow libpq, in which a plus sign does not mean a space.
func escape(value string) string { return strings.ReplaceAll(url.QueryEscape(value), "+", "%20") }

func unescape(value string) (string, error) {
	plain, err := url.PathUnescape(value)
	switch {
	case err != nil:
		return "", errPercent
	case strings.Contains(plain, "\x00"):
		return "", errors.New("a connection string cannot hold a zero byte")
	}
	return plain, nil
}
