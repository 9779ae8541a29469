package manifest

import (
	"fmt"
	"os"
	"regexp"
	"strings"
	"sync"

	"github.com/loopx-project/loopx-migrate/internal/system"
)

// Prefixes of the two kinds of principal. An operating-system user follows by name, or as #NUMBER if it has
// no name. A role is one that a database server has authenticated.
const (
	principalUser = "os:"
	principalRole = "role:"
)

// Principal returns the principal of this process's operating-system user. It asks the kernel and ignores
// $USER, which the caller can set to anything.
func Principal() string { return currentUser() }

// RolePrincipal returns the principal of a role that a database server has authenticated.
func RolePrincipal(role string) string { return principalRole + role }

// OwnerOf returns the principal of the operating-system user that owns a path.
func OwnerOf(path string) (string, error) {
	info, err := os.Stat(path)
	if err != nil {
		return "", err
	}
	return fileOwner(path, info)
}

var rolePattern = sync.OnceValue(func() *regexp.Regexp { return regexp.MustCompile(`^[A-Za-z_][A-Za-z0-9_$-]{0,62}$`) })

// PrincipalError reports a malformed principal, or a user that this host does not know.
type PrincipalError struct {
	Text    string
	Detail  string
	Unknown bool // the text is well formed, but there is no such user
}

// Error names the text and what is wrong with it.
func (e *PrincipalError) Error() string { return fmt.Sprintf("%q %s", e.Text, e.Detail) }

// ParsePrincipal parses os:NAME, os:#UID or role:NAME and returns the canonical form, in which a user id is
// replaced by its name if it has one. It refuses a user name that this host does not know, because a grant
// to a misspelled name would apply to whoever gets that name later.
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

// DescribePrincipal adds the account name to a principal that is recorded by number, as users are
// on macOS and Windows. The number stays the identity, because stored outcomes and grants contain it.
func DescribePrincipal(principal string) string {
	if id, ok := strings.CutPrefix(principal, principalUser+"#"); ok {
		if name := system.DirectoryName(id); name != "" {
			return name + " (" + principal + ")"
		}
	}
	return principal
}
