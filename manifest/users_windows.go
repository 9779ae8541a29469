package manifest

import (
	"io/fs"
	"strings"

	"golang.org/x/sys/windows"

	"github.com/loopx-project/loopx-migrate/internal/system"
)

// Windows users are recorded by SID: a domain account's name cannot be looked up offline.
func sidPrincipal(sid *windows.SID) string { return principalUser + "#" + sid.String() }

func currentUser() string {
	sid, err := system.CurrentSID()
	if err != nil {
		return principalUser + "#unknown" // owns nothing, and cannot be given a grant
	}
	return sidPrincipal(sid)
}

func fileOwner(path string, _ fs.FileInfo) (string, error) {
	sid, err := system.OwnerSID(path)
	if err != nil {
		return "", err
	}
	return sidPrincipal(sid), nil
}

func parseUser(name string) (string, error) {
	if id, ok := strings.CutPrefix(name, "#"); ok {
		sid, err := windows.StringToSid(id)
		if err != nil {
			return "", &PrincipalError{Text: principalUser + name, Detail: "is not a SID"}
		}
		return sidPrincipal(sid), nil
	}
	sid, _, kind, err := windows.LookupSID("", name)
	if err != nil || kind != windows.SidTypeUser {
		return "", &PrincipalError{
			Text:    name,
			Detail:  "is no user that this host knows; give its SID as os:#SID",
			Unknown: true,
		}
	}
	return sidPrincipal(sid), nil
}
