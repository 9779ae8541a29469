package manifest

import (
	"fmt"
	"os"
	"regexp"
	"strings"
	"sync"

	"github.com/loopx-project/loopx-migrate/internal/system"
)

// Kinds of principals, as prefixes of their names: an operating-system user by name, or
// by # and number where it has none; a role that a database server has authenticated.
const (
	principalUser = "os:"
	principalRole = "role:"
)

// Principal names the operating-system user of this process. Who that is says the
// kernel; the environment ($USER) is not asked, since it says what the caller likes.
func Principal() string { return currentUser() }

// RolePrincipal names a role that a database server has authenticated.
func RolePrincipal(role string) string { return principalRole + role }

// OwnerOf names the operating-system user that owns a path, as Principal does.
func OwnerOf(path string) (string, error) {
	info, err := os.Stat(path)
	if err != nil {
		return "", err
	}
	return fileOwner(path, info)
}

var rolePattern = sync.OnceValue(func() *regexp.Regexp { return regexp.MustCompile(`^[A-Za-z_][A-Za-z0-9_$-]{0,62}$`) })

// PrincipalError is a text that names no principal, or none that this host knows.
type PrincipalError struct {
	Text    string
	Detail  string
	Unknown bool // well formed, and there is no such user
}

// Error names the text and what is wrong with it.
func (e *PrincipalError) Error() string { return fmt.Sprintf("%q %s", e.Text, e.Detail) }

// ParsePrincipal reads a principal as an operator writes it, os:NAME, os:#UID or
// role:NAME, and returns its one spelling: a user id that has a name is known by that
// name. A user that this host does not know is refused: a grant to a misspelt name
// would wait for whoever gets that name.
func ParsePrincipal(text string) (string, error) {
	if role, ok := strings.CutPrefix(text, principalRole); ok && rolePattern().MatchString(role) {
		return text, nil
	}
	name, ok := strings.CutPrefix(text, principalUser)
	if !ok || name == "" {
		return "", &PrincipalError{Text: text, Detail: "is not a principal: give os:NAME, os:#UID or role:NAME"}
	}
	return parseUser(name)
}

// DescribePrincipal adds the account name to a principal that is recorded by number, as people are
// on macOS and Windows. The number stays the identity, because stored outcomes and grants contain it.
func DescribePrincipal(principal string) string {
	if id, ok := strings.CutPrefix(principal, principalUser+"#"); ok {
		if name := system.DirectoryName(id); name != "" {
			return name + " (" + principal + ")"
		}
	}
	return principal
}
