// Package build identifies this module's build, whether it is the program or a library of another.
package build

import (
	"runtime"
	"runtime/debug"
	"strings"

	"github.com/loopx-project/loopx-migrate/evidence"
)

const module = "github.com/loopx-project/loopx-migrate"

// Version is the module's version and the revision it was built from, as far as they are known.
func Version() (version, revision string) {
	info, known := debug.ReadBuildInfo()
	if !known {
		return "unknown", ""
	}
	for _, dependency := range info.Deps {
		if dependency.Path == module {
			return dependency.Version, ""
		}
	}
	for _, s := range info.Settings {
		if s.Key == "vcs.revision" {
			revision = s.Value
		}
	}
	return info.Main.Version, revision
}

// Environment describes the build and the machine, except for the linked SQLite.
func Environment() evidence.Environment {
	version, revision := Version()
	return evidence.Environment{Program: strings.TrimSpace("loopx-migrate " + version), Revision: revision, Go: runtime.Version(),
		Platform: runtime.GOOS + "/" + runtime.GOARCH, CPUs: runtime.NumCPU()}
}
