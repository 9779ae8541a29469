package pgurl

import (
	"cmp"
	"net"
	"os/user"
	"strings"
)

// Destination is where a connection string leads in this process, and as whom. It has no secrets.
type Destination struct{ Server, Database, Role string }

// Resolve completes a connection string from its service, libpq's variables and their defaults. It returns the zero
// value for a string that Parse refuses.
func Resolve(text string) Destination {
	a, err := Parse(text)
	if err != nil {
		return Destination{}
	}
	all := a.resolveParameters(a.parametersFromEnvironment())
	role := all["user"]
	if account, err := user.Current(); role == "" && err == nil {
		role = account.Username
	}
	ports := strings.Split(all["port"], ",")
	var servers []string
	for i, host := range strings.Split(all["host"], ",") {
		port := ports[min(i, len(ports)-1)] // a single port applies to all hosts
		servers = append(servers, net.JoinHostPort(cmp.Or(host, "localhost"), cmp.Or(port, "5432")))
	}
	return Destination{Server: strings.Join(servers, " or "), Database: cmp.Or(all["dbname"], role), Role: role}
}

// String describes the destination for people. It is empty for the zero value.
func (d Destination) String() string {
	if d.Server == "" {
		return ""
	}
	return d.Database + " at " + d.Server + ", as " + d.Role
}
