// Package system hides the differences between operating systems: exclusive renames, directory syncs, file locks,
// opening files without following links, and inspecting other processes. Each system has its own files;
// docs/install.md describes the consequences for an operator.
//
// No faults are injected here. Changes to files go through internal/system/faultio, which calls this package.
package system

// File is the identity and ownership of a file. The zero value means that the system provides neither.
type File struct {
	Device, Inode, Links uint64
	UID, GID             int
}

// Account is a user and the group that a process runs as.
type Account struct{ UID, GID int }
