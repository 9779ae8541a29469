//go:build !linux

package system

import "os"

// CreateUnnamed opens a new file in dir and unlinks it at once. It is deleted when it is closed.
func CreateUnnamed(dir string) (*os.File, error) { return createAndUnlink(dir) }
