package evidence

import (
	"runtime"

	"github.com/loopx-project/loopx-migrate/internal/system/build"
)

// CurrentEnvironment describes the build and the machine, except for the linked SQLite.
func CurrentEnvironment() Environment {
	version, revision := build.Version()
	return Environment{Program: "loopx-migrate v" + version, Revision: revision, Go: runtime.Version(),
		Platform: runtime.GOOS + "/" + runtime.GOARCH, CPUs: runtime.NumCPU()}
}
