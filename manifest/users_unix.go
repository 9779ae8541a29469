//go:build unix

package manifest

import (
	"errors"
	"io/fs"
	"os"
	"regexp"
	"strconv"
	"strings"
	"sync"

	"github.com/moby/sys/user"

	"github.com/loopx-project/loopx-migrate/internal/system"
)

func currentUser() string { return uidPrincipal(strconv.Itoa(os.Geteuid())) }

func fileOwner(_ string, info fs.FileInfo) (string, error) {
	file, ok := system.Of(info)
	if !ok {
		return "", errors.New("this platform does not tell who owns a file")
	}
	return uidPrincipal(strconv.Itoa(file.UID)), nil
}

// uidPrincipal returns the principal of a user id: its name, or its number if it has no name. Names come
// from /etc/passwd and not from os/user. Without cgo, that package falls back to $USER for a user id with
// no entry, which would let anybody pose as the owner.
func uidPrincipal(uid string) string {
	number, err := strconv.Atoi(uid)
	if err != nil {
		return principalUser + "#" + uid
	}
	u, err := findUser(func(u user.User) bool { return u.Uid == number })
	if err != nil || u.Name == "" {
		return principalUser + "#" + uid
	}
	return principalUser + u.Name
}

// findUser returns the first matching user in /etc/passwd, or user.ErrNoPasswdEntries. On a system without
// that file, users have only numbers.
func findUser(fits func(user.User) bool) (user.User, error) {
	found, err := user.ParsePasswdFileFilter("/etc/passwd", fits)
	if errors.Is(err, fs.ErrNotExist) || err == nil && len(found) == 0 {
		return user.User{}, user.ErrNoPasswdEntries
	}
	if err != nil {
		return user.User{}, err
	}
	return found[0], nil
}

var uidPattern = sync.OnceValue(func() *regexp.Regexp { return regexp.MustCompile(`^(0|[1-9][0-9]{0,9})$`) })

func parseUser(name string) (string, error) {
	if uid, ok := strings.CutPrefix(name, "#"); ok {
		number, err := strconv.ParseUint(uid, 10, 32)
		if err != nil || !uidPattern().MatchString(uid) || number == 1<<32-1 {
			return "", &PrincipalError{Text: principalUser + name, Detail: "is no user id"}
		}
		return uidPrincipal(uid), nil
	}
	if uid := system.DirectoryID(name); uid != "" {
		return uidPrincipal(uid), nil
	}
	u, err := findUser(func(u user.User) bool { return u.Name == name })
	switch {
	case errors.Is(err, user.ErrNoPasswdEntries):
		return "", &PrincipalError{
			Text:    name,
			Detail:  "is no user that this host knows; give its number as os:#UID",
			Unknown: true,
		}
	case err != nil:
		return "", err
	}
	return uidPrincipal(strconv.Itoa(u.Uid)), nil
}
