// Package build identifies this module's build, whether it is the program or a library of another.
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
