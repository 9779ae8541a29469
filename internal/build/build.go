// Package build reports the version of this module, whether it is built as the program or as a library of another.
package build

import (
	"runtime"

	"github.com/loopx-project/loopx-migrate/evidence"
)

// Environment describes the build and the machine, except for the linked SQLite.
func Environment() evidence.Environment {
	version, revision := Version()
	return evidence.Environment{Program: "loopx-migrate v" + version, Revision: revision, Go: runtime.Version(),
		Platform: runtime.GOOS + "/" + runtime.GOARCH, CPUs: runtime.NumCPU()}
}
