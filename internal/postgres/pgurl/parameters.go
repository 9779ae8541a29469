package pgurl

import (
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
)

// The connection parameters of libpq 18 and of the driver. Any other name goes to the server as a setting.
var (
	// supported maps each parameter to its allowed values, or to "" if any value is allowed.
	supported = map[string]string{
		"host": "", "port": "", "dbname": "", "database": "", "user": "", password: "", "passfile": "", "service": "", "servicefile": "",
		"connect_timeout": "", "client_encoding": "", "options": "", "application_name": "", "require_auth": "", "krbsrvname": "", "krbspn": "",
		"ssl": "", "sslcert": "", "sslkey": "", keyPassword: "", "sslrootcert": "", "sslsni": "",
		"sslmode":              "disable, allow, prefer, require, verify-ca, verify-full",
		"sslcertmode":          "disable, allow, require",
		"sslnegotiation":       "postgres, direct",
		"channel_binding":      "disable, prefer, require",
		"target_session_attrs": "any, read-write, read-only, primary, standby, prefer-standby",
		"min_protocol_version": "3.0, 3.2, latest",
		"max_protocol_version": "3.0, 3.2, latest",
	}
	// ignored parameters tune other clients (libpq, Prisma, node-postgres). Hosting providers put them
	// into their URLs.
	ignored = strings.Fields(`keepalives keepalives_idle keepalives_interval keepalives_count tcp_user_timeout gssencmode sslcompression
		fallback_application_name pgbouncer connection_limit pool_timeout schema supa uselibpqcompat`)
	// unsupported parameters change where or how safely libpq connects, so they are refused and not ignored.
	unsupported = strings.Fields(`hostaddr load_balance_hosts requirepeer requiressl sslcrl sslcrldir sslkeylogfile ssl_min_protocol_version
		ssl_max_protocol_version gsslib gssdelegation scram_client_key scram_server_key oauth_issuer oauth_client_id oauth_client_secret oauth_scope`)
)

var (
	// settingName matches the names of the server's settings, and hardly any piece of a password.
	settingName = sync.OnceValue(func() *regexp.Regexp {
		return regexp.MustCompile(`^(?:[a-z]{2,}(?:[_.][a-z]{2,})+|(?i:timezone|datestyle|intervalstyle|role|jit))$`)
	})
	// hostName also matches an IP address and the directory of a socket.
	hostName = sync.OnceValue(func() *regexp.Regexp { return regexp.MustCompile(`^(?:[\pL\pN_.:%-]*|/.*|[A-Za-z]:[\\/].*)$`) })
)

func isKnownParameter(name string) bool {
	_, is := supported[name]
	return is || slices.Contains(ignored, name) || slices.Contains(unsupported, name)
}

func checkSettings(settings map[string]string) error {
	hosts, ports := strings.Split(settings["host"], ","), strings.Split(settings["port"], ",")
	badPort := func(port string) bool {
		n, err := strconv.ParseUint(port, 10, 16)
		return port != "" && (err != nil || n == 0)
	}
	switch database := settings["dbname"]; {
	case slices.ContainsFunc(hosts, func(host string) bool { return !hostName().MatchString(host) }):
		return errors.New("the host in the connection string is no host name, IP address or absolute path")
	case slices.ContainsFunc(ports, badPort):
		return errors.New("the port in the connection string is not a number from 1 to 65535")
	case len(ports) > 1 && len(ports) != len(hosts):
		return errors.New("the connection string must have one port, or one for each host")
	case strings.Contains(database, "://") || passwordKeyword().MatchString(database):
		return errors.New("dbname holds another connection string; give that one itself")
	case slices.ContainsFunc(slices.Collect(maps.Keys(settings)), func(name string) bool {
		return !strings.HasSuffix(name, "password") && passwordKeyword().MatchString(settings[name])
	}):
		return errors.New("a parameter without a value has taken the password as its value; remove it or give it one")
	}
	if seconds, given := settings["connect_timeout"]; given {
		if _, err := strconv.ParseUint(seconds, 10, 31); err != nil {
			return errors.New("connect_timeout must be a whole number of seconds")
		}
	}
	for _, name := range slices.Sorted(maps.Keys(settings)) {
		if values := supported[name]; values != "" && !slices.Contains(strings.Split(values, ", "), settings[name]) {
			return fmt.Errorf("%s must be one of %s", name, values)
		}
	}
	return checkSupported(settings)
}

func checkSupported(settings map[string]string) error {
	if settings["gssencmode"] == "require" {
		return errors.New("gssencmode=require is not supported; use sslmode=verify-full")
	}
	for _, name := range unsupported {
		if _, given := settings[name]; given {
			return fmt.Errorf("the connection parameter %s is not supported; remove it", name)
		}
	}
	return nil
}

// KeepSettings deletes the ignored parameters from those that the driver would send to the server, and
// fails on unsupported ones. This is needed after Parse because a service file may add parameters.
func KeepSettings(parameters map[string]string) error {
	err := checkSupported(parameters)
	maps.DeleteFunc(parameters, func(name, _ string) bool { return slices.Contains(ignored, name) })
	return err
}

// driverErrorMessages maps the driver's errors about a service file or a PG variable to messages that are
// safe to show.
var driverErrorMessages = [][2]string{
	{"unable to find service", "the service file has no such service"},
	{"failed to read service", "the service file cannot be read; check PGSERVICEFILE or ~/.pg_service.conf"},
	{"unable to add CA to cert pool", "the file that sslrootcert names holds no certificate"},
	{`both "sslcert" and "sslkey"`, "sslcert and sslkey must be given together"},
	{"unable to find sslpassword", "the client key is encrypted, and sslpassword is missing or wrong"},
	{"unable to decrypt key", "the client key is encrypted, and sslpassword is missing or wrong"},
	{"sslmode is invalid", "sslmode, from PGSSLMODE or the service file, must be one of " + supported["sslmode"]},
	{"invalid port", "the port, from PGPORT or the service file, is not a number from 1 to 65535"},
	{"invalid connect_timeout", "connect_timeout, from PGCONNECT_TIMEOUT or the service file, must be a whole number of seconds"},
	{"invalid require_auth", "require_auth is not a list of authentication methods"},
}

// Explain says why the driver refused an Address. The driver's own error may repeat a password.
func Explain(err error) string {
	if file, is := errors.AsType[*fs.PathError](err); is {
		return "a file that the URL or the environment names for TLS (sslrootcert, sslcert, sslkey) cannot be read: " + file.Err.Error()
	}
	for _, fault := range driverErrorMessages {
		if strings.Contains(err.Error(), fault[0]) {
			return fault[1]
		}
	}
	return "the connection string, its service file or a PG variable is not valid"
}
