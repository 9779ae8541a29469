// Package login chooses among the PostgreSQL URLs that a host knows for a Goal's database, and explains a refused one.
//
// [Restrict] decides where a password may go; package pgstore asks it before each connection, and the context carries
// the user's URLs.
package login

import (
	"cmp"

	"github.com/loopx-project/loopx-migrate/internal/postgres/pgurl"
)

// Known holds a host's URLs for one database, without passwords. Any of them may be empty.
type Known struct {
	Given    string // typed or configured for this process
	Recorded string // saved by a move or an adoption
	Hook     string // the one that the installed hook connects to
	// Home is the folder whose .pgpass has the hook's password.
	Home string
}

// Purpose is what a connection is made for.
type Purpose int

// The purposes, from the fewest logins to the most.
const (
	// Write never gets the hook's login, with which only agents write.
	Write Purpose = iota
	// Read gets the hook's login after the recorded one, but not after a given one.
	Read
	// Guard looks for an open copy of the Goal, and gets the hook's login after any other.
	Guard
)

// Choice is the URL to connect to, and the one to try if the server refuses that login.
type Choice struct{ URL, Fallback string }

// Choose returns the logins for a purpose. The caller must compare the store's identity before it relies on the
// fallback. That URL takes no password from this process, whose own were given for other addresses.
func (k Known) Choose(purpose Purpose) Choice {
	choice := Choice{URL: cmp.Or(k.Given, k.Recorded)}
	if k.Given == "" {
		SetSource(k.Recorded, Recorded)
	}
	if purpose == Guard || purpose == Read && k.Given == "" {
		choice.Fallback = pgurl.WithSavedPassword(k.Hook, k.Home)
		source := Hook
		if k.Hook == k.Recorded {
			source = AgentsDefault
		}
		SetSource(choice.Fallback, source)
	}
	return choice
}
