//go:build !linux

package system

import "os"

// CreateUnnamed opens a new file in dir that loses its name at once, and so ends with its descriptor.
func CreateUnnamed(dir string) (*os.File, error) { return createAndUnlink(dir) }
