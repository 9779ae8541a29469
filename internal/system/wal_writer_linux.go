package system

import "os"

// WALWriter is the process that has a write transaction open on a SQLite database, or 0.
func WALWriter(database string) int {
	index, err := os.Stat(database + "-shm")
	if err != nil {
		return 0 // no connection is open
	}
	for _, pid := range lockHolders(index, "POSIX", "WRITE") {
		return pid
	}
	return 0
}
