package system

import (
	"os/user"
	"runtime"
)

// hasDirectoryService is true where os/user asks the system's directory service even without cgo.
// Elsewhere it may answer with $USER, which the caller chooses.
const hasDirectoryService = runtime.GOOS == "darwin" || runtime.GOOS == "windows"

// DirectoryName returns the name of a user id or SID on macOS and Windows, or "".
func DirectoryName(id string) string {
	if hasDirectoryService {
		if found, err := user.LookupId(id); err == nil {
			return found.Username
		}
	}
	return ""
}

// DirectoryID is the inverse of DirectoryName.
func DirectoryID(name string) string {
	if hasDirectoryService {
		if found, err := user.Lookup(name); err == nil {
			return found.Uid
		}
	}
	return ""
}
