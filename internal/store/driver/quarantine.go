package driver

import "context"

// QuarantineLister is a server that lists the fenced copies of a Goal in its quarantine, newest first.
type QuarantineLister interface {
	ListQuarantine(context.Context) (quarantineIDs, fenceIDs []string, err error)
}
