package pgurl

import (
	"cmp"
	"os"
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
