// Package build reports the version of this module, whether it is built as the program or as a library of another.
package build

import (
	"cmp"
	"regexp"
	"runtime/debug"
	"strings"
)

const module = "github.com/loopx-project/loopx-migrate"

// releaseNumber is the version of this source; a "-dev" suffix marks work towards that release. It is kept in the
// source because Go takes versions only from tags, and has none under `go run` or outside a clone.
const releaseNumber = "0.19.0-dev"

// Version returns the version of this build, such as 0.19.0-dev+1a2b3c4d5e6f, and its VCS revision if that is
// known.
func Version() (version, revision string) {
	info, known := debug.ReadBuildInfo()
	if !known {
		return releaseNumber, ""
	}
	return versionFromBuildInfo(info)
}

// IsCommand reports whether the running program is loopx-migrate, and not one that uses its packages.
func IsCommand() bool {
	info, known := debug.ReadBuildInfo()
	return known && info.Path == module+"/cmd/loopx-migrate"
}

var (
	pseudoVersion = regexp.MustCompile(`[-.]\d{14}-([0-9a-f]{12})(\+dirty)?$`)
	releaseTag    = regexp.MustCompile(`^v\d+\.\d+\.\d+`)
)

func versionFromBuildInfo(info *debug.BuildInfo) (version, revision string) {
	for _, dependency := range info.Deps {
		if dependency.Path == module { // built as a library: the VCS revision belongs to the importing program
			return formatVersion(cmp.Or(dependency.Replace, dependency).Version), ""
		}
	}
	for _, s := range info.Settings {
		if s.Key == "vcs.revision" {
			revision = s.Value
		}
	}
	return formatVersion(info.Main.Version), revision
}

// formatVersion converts a Go module version to this program's version. It keeps the commit of a pseudo-version,
// because a rehearsal is valid for one build only.
func formatVersion(moduleVersion string) string {
	if found := pseudoVersion.FindStringSubmatch(moduleVersion); found != nil {
		return releaseNumber + "+" + found[1] + strings.Replace(found[2], "+", ".", 1)
	}
	if releaseTag.MatchString(moduleVersion) {
		return moduleVersion[1:]
	}
	return releaseNumber
}
