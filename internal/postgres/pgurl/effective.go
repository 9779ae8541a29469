package pgurl

import (
	"cmp"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/jackc/pgservicefile"

	"github.com/loopx-project/loopx-migrate/internal/system/pathname"
)

// environmentVariables maps the parameters that decide where and how safely the driver connects to
// libpq's variables for them. Secrets and the password file are left out, because each process supplies
// its own.
var environmentVariables = map[string]string{
	"host": "PGHOST", "port": "PGPORT", "dbname": "PGDATABASE", "user": "PGUSER", "options": "PGOPTIONS",
	"service": "PGSERVICE", "servicefile": "PGSERVICEFILE", "connect_timeout": "PGCONNECT_TIMEOUT", "target_session_attrs": "PGTARGETSESSIONATTRS",
	"sslmode": "PGSSLMODE", "sslrootcert": "PGSSLROOTCERT", "sslcert": "PGSSLCERT", "sslkey": "PGSSLKEY", "sslcertmode": "PGSSLCERTMODE",
	"sslsni": "PGSSLSNI", "sslnegotiation": "PGSSLNEGOTIATION", "channel_binding": "PGCHANNELBINDING", "require_auth": "PGREQUIREAUTH",
	"min_protocol_version": "PGMINPROTOCOLVERSION", "max_protocol_version": "PGMAXPROTOCOLVERSION",
}

// IgnoredVariables lists the environment variables that are set and would make libpq stricter, but that
// the driver ignores.
func IgnoredVariables() []string {
	names := strings.Fields("PGHOSTADDR PGREQUIREPEER PGREQUIRESSL PGSSLCRL PGSSLCRLDIR PGSSLMINPROTOCOLVERSION PGSSLMAXPROTOCOLVERSION")
	if os.Getenv("PGGSSENCMODE") == "require" {
		names = append(names, "PGGSSENCMODE")
	}
	return slices.DeleteFunc(names, func(name string) bool { return os.Getenv(name) == "" })
}

// Effective returns a URL without secrets that connects as text does in this process, regardless of the
// environment and working directory of the process that uses it. This is the form that is recorded for
// other processes. A string that Parse refuses is returned unchanged.
func Effective(text string) string {
	a, err := Parse(text)
	if err != nil {
		return text
	}
	added := a.parametersFromEnvironment()
	for _, name := range []string{"sslrootcert", "sslcert", "sslkey", "passfile", "servicefile"} {
		path := cmp.Or(a.settings[name], added[name])
		if path == "" && name != "passfile" {
			path = a.parametersFromService(added)[name]
		}
		if absolute, err := filepath.Abs(path); err == nil && path != "" && path != "system" && !filepath.IsAbs(path) {
			added[name] = absolute
		}
	}
	return a.withParameters(added)
}

// VariablesThatChange returns the names of the variables that give a connection to text a parameter which the recorded
// URL does not have, in alphabetical order.
func VariablesThatChange(text, recorded string) (variables []string) {
	a, errText := Parse(text)
	effective, _ := Parse(Effective(text)) // it is valid if text is
	known, errRecorded := Parse(recorded)
	if errText != nil || errRecorded != nil {
		return nil
	}
	for name := range a.parametersFromEnvironment() {
		variable := environmentVariables[name]
		isDefaultPort := name == "port" && effective.settings[name] == "5432" && known.settings[name] == ""
		if os.Getenv(variable) != "" && effective.settings[name] != known.settings[name] && !isDefaultPort {
			variables = append(variables, variable)
		}
	}
	slices.Sort(variables)
	return variables
}

// withParameters returns the URL without secrets, with the given parameters added or replaced.
func (a Address) withParameters(parameters map[string]string) string {
	if len(parameters) == 0 {
		return a.public
	}
	base, query, _ := strings.Cut(a.public, "?")
	pairs := slices.DeleteFunc(strings.Split(query, "&"), func(pair string) bool {
		name, _, _ := strings.Cut(pair, "=")
		return pair == "" || parameters[name] != ""
	})
	for _, name := range slices.Sorted(maps.Keys(parameters)) {
		pairs = append(pairs, name+"="+strings.ReplaceAll(escape(parameters[name]), "%2F", "/"))
	}
	if _, rest, _ := strings.Cut(base, "://"); !strings.Contains(rest, "/") {
		base += "/"
	}
	return base + "?" + strings.Join(pairs, "&")
}

// parametersFromEnvironment returns the parameters that environment variables and the home folder add to the
// string. As in libpq, the string and its service take precedence.
func (a Address) parametersFromEnvironment() map[string]string {
	added := map[string]string{}
	for name, variable := range environmentVariables {
		if value := os.Getenv(variable); value != "" && a.settings[name] == "" {
			added[name] = value
		}
	}
	home, _ := os.UserHomeDir() // without one the driver has no default files either
	byDefault := func(name string, path ...string) {
		if file := filepath.Join(home, filepath.Join(path...)); home != "" && a.settings[name]+added[name] == "" && pathname.Exists(file) {
			added[name] = file
		}
	}
	if a.settings["ssl"] != "" { // ssl=true is a spelling of sslmode=require
		delete(added, "sslmode")
	}
	if cmp.Or(a.settings["sslmode"], added["sslmode"]) != "disable" {
		byDefault("sslrootcert", ".postgresql", "root.crt") // it turns require into verify-ca
	}
	if a.settings["service"]+added["service"] == "" {
		delete(added, "servicefile")
		return added
	}
	byDefault("servicefile", ".pg_service.conf")
	for name := range a.parametersFromService(added) {
		delete(added, name)
	}
	return added
}

// parametersFromService returns the parameters of the service, if there is one. It leaves an unreadable service
// file for the driver to report.
func (a Address) parametersFromService(added map[string]string) map[string]string {
	name := cmp.Or(a.settings["service"], added["service"])
	if name == "" {
		return nil
	}
	file, err := pgservicefile.ReadServicefile(cmp.Or(a.settings["servicefile"], added["servicefile"]))
	if err != nil {
		return nil
	}
	service, err := file.GetService(name)
	if err != nil {
		return nil
	}
	return service.Settings
}

// resolveParameters merges the environment's parameters (added), the service's and the string's, in
// rising order of precedence.
func (a Address) resolveParameters(added map[string]string) map[string]string {
	all := map[string]string{}
	for _, source := range []map[string]string{added, a.parametersFromService(added), a.settings} {
		maps.Copy(all, source)
	}
	return all
}
