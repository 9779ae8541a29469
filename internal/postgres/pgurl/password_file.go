package pgurl

import (
	"cmp"
	"os"
	"path/filepath"
	"strings"
)

// PasswordLine returns a password file's line for a connection string: prefix is everything before the
// password. secret is the escaped password, if this process has one from a source other than a password
// file and a line can hold it.
func PasswordLine(text string) (prefix, secret string) {
	a, err := Parse(text)
	if err != nil {
		return "", ""
	}
	all := a.resolveParameters(a.parametersFromEnvironment())
	host, _, _ := strings.Cut(all["host"], ",") // the driver looks up the first one only
	port, _, _ := strings.Cut(all["port"], ",")
	if host == "" || strings.HasPrefix(host, "/") {
		host = "localhost"
	}
	quote := strings.NewReplacer(`\`, `\\`, ":", `\:`).Replace
	for _, field := range []string{host, cmp.Or(port, "5432"), cmp.Or(all["dbname"], "*"), cmp.Or(all["user"], "*")} {
		prefix += quote(field) + ":"
	}
	revealed, _ := Parse(a.Reveal()) // cannot fail: it was valid without its secrets
	secret = quote(cmp.Or(revealed.secrets[password], all[password], os.Getenv("PGPASSWORD")))
	if strings.ContainsAny(prefix+secret, "\r\n") || strings.TrimSpace(secret) != secret { // the driver trims each line
		secret = ""
	}
	return prefix, secret
}

// emptyPassword makes the driver skip PGPASSWORD and read the password file, as it does libpq.
const emptyPassword = "&password="

func (a Address) usesOnlyPasswordFile() bool {
	return a.hasEmptyPassword && !a.HasPassword() && a.settings["passfile"] != ""
}

// WithSavedPassword returns a URL that logs in as text does in a process whose only variable is HOME: with the password
// in its service or password file, and with none of this process's. It returns "" if text is invalid, or if this
// process's variables would lead that password to another server or role.
func WithSavedPassword(text, home string) string {
	a, err := Parse(text)
	if err != nil {
		return ""
	}
	fromEnvironment := a.parametersFromEnvironment()
	service := a.parametersFromService(fromEnvironment)
	file := cmp.Or(a.settings["passfile"], service["passfile"], filepath.Join(home, ".pgpass"))
	added := map[string]string{"passfile": file}
	if fromEnvironment["port"] != "" {
		added["port"] = "5432"
	}
	url := a.withParameters(added)
	switch {
	case !Equivalent(text, Effective(url)):
		return ""
	case service[password] != "": // it takes precedence over PGPASSWORD
		return url
	}
	return url + emptyPassword
}

// WithoutEnvironmentPassword returns a URL that logs in as text does, but without the password of PGPASSWORD or
// PGSERVICE. Passwords in URLs, in password files and in text's own service name their servers, and still apply.
func WithoutEnvironmentPassword(text, home string) string {
	a, err := Parse(text)
	if err != nil || !a.takesPasswordFromEnvironment() {
		return text
	}
	own := a.resolveParameters(a.parametersFromEnvironment())
	file := cmp.Or(own["passfile"], os.Getenv("PGPASSFILE"), filepath.Join(home, ".pgpass"))
	return a.withParameters(map[string]string{"passfile": file}) + emptyPassword
}

// takesPasswordFromEnvironment reports whether a login would send a password that is not tied to this address.
func (a Address) takesPasswordFromEnvironment() bool {
	if a.HasPassword() || a.usesOnlyPasswordFile() || HasConcealedPassword(a.public) {
		return false
	}
	if a.parametersFromService(a.parametersFromEnvironment())[password] != "" {
		return a.settings["service"] == ""
	}
	return os.Getenv("PGPASSWORD") != ""
}

// SameServer reports whether two connection strings lead this process to the same hosts and ports.
func SameServer(a, b string) bool {
	first, errFirst := Parse(a)
	second, errSecond := Parse(b)
	return errFirst == nil && errSecond == nil && isSameServer(
		first.resolveParameters(first.parametersFromEnvironment()),
		second.resolveParameters(second.parametersFromEnvironment()))
}

func isSameServer(a, b map[string]string) bool {
	return a["host"] == b["host"] && cmp.Or(a["port"], "5432") == cmp.Or(b["port"], "5432")
}
