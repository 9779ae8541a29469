package pgurl

import (
	"cmp"
	"maps"
	"os"
	"slices"
	"strings"

	"github.com/loopx-project/loopx-migrate/internal/system/pathname"
)

// tlsStrength ranks how well parameters protect a connection, from no TLS to a verified host name.
func tlsStrength(parameters map[string]string) int {
	mode, roots := cmp.Or(parameters["sslmode"], "prefer"), parameters["sslrootcert"]
	if mode == "prefer" && (parameters["ssl"] != "" || parameters["sslnegotiation"] == "direct") {
		mode = "require"
	}
	switch {
	case roots == "system":
		mode = "verify-full"
	case roots != "" && mode == "require":
		mode = "verify-ca"
	}
	return slices.Index(sslModes, mode)
}

var sslModes = strings.Split(supported["sslmode"], ", ")

// Strengthen compares the security of a recorded URL, as used by a process without libpq's variables,
// with that of this process's own connection. That connection uses given or, if given is empty, only the
// variables. Strengthen returns the names of the protections that recorded lacks, and recorded with them
// added.
func Strengthen(recorded, given string) (lacks []string, stronger string) {
	old, errOld := Parse(recorded)
	now, errNow := Parse(cmp.Or(given, "postgres://"))
	if errOld != nil || errNow != nil {
		return nil, recorded
	}
	defaults := old.parametersFromEnvironment()
	maps.DeleteFunc(defaults, func(name, _ string) bool { return os.Getenv(environmentVariables[name]) != "" })
	has, wants := old.resolveParameters(defaults), now.resolveParameters(now.parametersFromEnvironment())
	host := old.resolveParameters(old.parametersFromEnvironment())["host"]
	if strings.HasPrefix(host, "/") || (given != "" && host != wants["host"]) {
		return nil, recorded // a socket has no TLS, and a different server is not comparable
	}
	added := listMissingProtections(has, wants)
	if len(added) == 0 {
		return nil, recorded
	}
	return slices.Sorted(maps.Keys(added)), Effective(old.withParameters(added))
}

// listMissingProtections returns the parameters that give a connection the guarantees of another.
func listMissingProtections(has, wants map[string]string) map[string]string {
	added := map[string]string{}
	if strength := tlsStrength(wants); strength > max(tlsStrength(has), slices.Index(sslModes, "prefer")) {
		added["sslmode"] = sslModes[strength]
	}
	if verifiesServer(wants) && has["sslrootcert"] == "" && wants["sslrootcert"] != "" {
		added["sslrootcert"] = wants["sslrootcert"]
	}
	for _, name := range []string{"channel_binding", "sslcertmode"} {
		if wants[name] == "require" && has[name] != "require" {
			added[name] = "require"
		}
	}
	if wants["require_auth"] != "" && has["require_auth"] == "" {
		added["require_auth"] = wants["require_auth"]
	}
	return added
}

func verifiesServer(parameters map[string]string) bool {
	return tlsStrength(parameters) >= slices.Index(sslModes, "verify-ca")
}

// WithProtectionOf returns a URL that connects as text does, but protects a password at least as well as the URL
// given. It returns text itself if that does so already, or would send no password that was meant for given.
func WithProtectionOf(text, given string) string {
	a, errText := Parse(text)
	other, errGiven := Parse(given)
	if errText != nil || errGiven != nil || a.usesOnlyPasswordFile() {
		return text
	}
	has := a.resolveParameters(a.parametersFromEnvironment())
	wants := other.resolveParameters(other.parametersFromEnvironment())
	isSame := isSameServer(has, wants)
	sharesPassword := isSame || a.takesPasswordFromEnvironment()
	if !sharesPassword || strings.HasPrefix(has["host"], "/") { // a socket has no TLS
		return text
	}
	added := listMissingProtections(has, wants)
	if strength := tlsStrength(wants); strength > tlsStrength(has) { // prefer guarantees nothing, but may encrypt
		added["sslmode"] = sslModes[strength]
	}
	if isSame && verifiesServer(wants) && !isSameFile(has["sslrootcert"], wants["sslrootcert"]) {
		added["sslrootcert"] = cmp.Or(wants["sslrootcert"], "system")
	}
	if methods := wants["require_auth"]; methods != "" && methods != has["require_auth"] {
		added["require_auth"] = methods
	}
	if len(added) == 0 {
		return text
	}
	return a.withParameters(added)
}

// isSameFile allows for a recorded URL, which has the absolute form of a path that the user gave.
func isSameFile(a, b string) bool { return pathname.Resolve(a, "") == pathname.Resolve(b, "") }
