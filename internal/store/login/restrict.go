package login

import (
	"context"
	"os"
	"slices"

	"github.com/loopx-project/loopx-migrate/internal/postgres/pgurl"
)

// Given holds the URLs that the user gave to a command, without passwords. Any of them may be empty.
type Given struct {
	// InUse are the URLs that the command was told to connect to. PGPASSWORD is meant for their servers.
	InUse []string
	// Configured is the URL that may have had a password in it. A typed URL may have replaced it in InUse.
	Configured string
}

type (
	givenKey      struct{}
	oldAddressKey struct{}
)

// WithGiven declares the user's URLs for all connections under the returned context. The first declaration that has a
// URL holds, because inner code cannot tell a given URL from a recorded one that was passed to it.
func WithGiven(ctx context.Context, given Given) context.Context {
	given.InUse = slices.DeleteFunc(slices.Clone(given.InUse), func(url string) bool { return url == "" })
	if ctx.Value(givenKey{}) != nil || len(given.InUse) == 0 {
		return ctx
	}
	return context.WithValue(ctx, givenKey{}, given)
}

// WithURLs is [WithGiven] for a configured URL that is in use, and any further ones.
func WithURLs(ctx context.Context, configured string, others ...string) context.Context {
	return WithGiven(ctx, Given{InUse: append([]string{configured}, others...), Configured: configured})
}

// Detach returns a context with nothing of ctx but the user's URLs, for work that outlives its caller.
func Detach(ctx context.Context) context.Context {
	given, _ := ctx.Value(givenKey{}).(Given)
	return WithGiven(context.Background(), given)
}

// AllowOldAddress lets PGPASSWORD go to the server of a recorded URL too. The given URLs' protection still applies.
func AllowOldAddress(ctx context.Context, recorded string) context.Context {
	return context.WithValue(ctx, oldAddressKey{}, recorded)
}

// Restricted is the login that a command may use at a URL.
type Restricted struct {
	URL string
	// IsPasswordWithheld is set if the password in the environment was meant for another server.
	IsPasswordWithheld bool
	// ProtectedBy is the given URL that demands more of the connection, if any.
	ProtectedBy string
}

// Restrict returns the login for a connection to url. It sends a password only to a server that the user gave it for,
// and with at least the protection that the user demanded. Package pgstore calls it for every connection.
func Restrict(ctx context.Context, url string) Restricted {
	given, isDeclared := ctx.Value(givenKey{}).(Given)
	address, err := pgurl.Parse(url)
	if !isDeclared || err != nil || address.HasPassword() {
		return Restricted{URL: url}
	}
	if slices.ContainsFunc(given.InUse, func(own string) bool { return pgurl.Effective(own) == pgurl.Effective(url) }) {
		if pgurl.ShareConcealedPassword(url, given.Configured) {
			return protect(url, given.Configured)
		}
		return Restricted{URL: url}
	}
	isHere := func(other string) bool { return pgurl.SameServer(url, other) }
	if oldAddress, _ := ctx.Value(oldAddressKey{}).(string); isHere(oldAddress) {
		return protect(url, slices.Concat(given.InUse, listAtServer(url, given.Configured))...)
	}
	if !slices.ContainsFunc(given.InUse, isHere) {
		home, _ := os.UserHomeDir() // without one there is no saved password
		if saved := pgurl.WithoutEnvironmentPassword(url, home); saved != url {
			return Restricted{URL: saved, IsPasswordWithheld: true}
		}
	}
	return protect(url, slices.Concat(listAtServer(url, given.InUse...), listAtServer(url, given.Configured))...)
}

func listAtServer(url string, given ...string) []string {
	return slices.DeleteFunc(slices.Clone(given), func(other string) bool { return !pgurl.SameServer(url, other) })
}

// protect adds the protection of the given URLs. Where they contradict each other, the last one decides.
func protect(url string, given ...string) Restricted {
	restricted := Restricted{URL: url}
	for _, other := range given {
		if protected := pgurl.WithProtectionOf(restricted.URL, other); protected != restricted.URL {
			restricted = Restricted{URL: protected, ProtectedBy: other}
		}
	}
	return restricted
}
