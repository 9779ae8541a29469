package system

import (
	"io/fs"

	"golang.org/x/sys/windows"
)

// CurrentSID identifies the user of this process.
func CurrentSID() (*windows.SID, error) {
	user, err := windows.GetCurrentProcessToken().GetTokenUser()
	if err != nil {
		return nil, err
	}
	return user.User.Sid, nil
}

// OwnerSID identifies the owner of a file. What an elevated process creates belongs to a group,
// Administrators; a member of the owning group counts as the owner, as it does for Windows.
func OwnerSID(path string) (*windows.SID, error) {
	descriptor, err := windows.GetNamedSecurityInfo(LongPath(path), windows.SE_FILE_OBJECT, windows.OWNER_SECURITY_INFORMATION)
	if err != nil {
		return nil, &fs.PathError{Op: "read the owner of", Path: path, Err: err}
	}
	owner, _, err := descriptor.Owner()
	if err != nil {
		return nil, err
	}
	if owner == nil { // the file system has no owners
		return CurrentSID()
	}
	if member, err := windows.Token(0).IsMember(owner); err == nil && member {
		return CurrentSID()
	}
	return owner, nil
}

// Foreign reports whether a file belongs to neither this user nor the administrators.
func Foreign(path string, _ fs.FileInfo) bool {
	owner, err := OwnerSID(path)
	if err != nil {
		return true
	}
	me, err := CurrentSID()
	return err != nil || !owner.Equals(me) && !owner.IsWellKnown(windows.WinBuiltinAdministratorsSid) && !owner.IsWellKnown(windows.WinLocalSystemSid)
}
