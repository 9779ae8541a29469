// Package system is what operating systems do differently: renames that replace nothing,
// durable names, locks, links that are not followed, and the life of other processes. Each
// system has a file of its own; docs/install.md says what follows for an operator.
//
// Nothing here is counted or broken by tests. Changes to files go through internal/faultio,
// which calls this package.
package system

// File tells one file from all others, and says who may do what with it. The zero value is a
// file of which the system says none of this.
type File struct {
	Device, Inode, Links uint64
	UID, GID             int
}

// Account is a user and the group that a process runs as.
type Account struct{ UID, GID int }
