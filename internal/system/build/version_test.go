package build

import (
	"os"
	"regexp"
	"runtime/debug"
	"slices"
	"strings"
	"testing"

	"github.com/loopx-project/loopx-migrate/internal/test/fixture/released"
)

// The module versions are those that Go 1.26 records. scripts/test-install.sh builds in these ways.
func TestEveryBuildHasANumber(t *testing.T) {
	const pseudo, revision = "v0.0.0-20261225101500-1a2b3c4d5e6f", "1a2b3c4d5e6f77889900aabbccddeeff00112233"
	vcs := []debug.BuildSetting{{Key: "vcs.revision", Value: revision}}
	program := func(version string, settings ...debug.BuildSetting) debug.BuildInfo {
		return debug.BuildInfo{Main: debug.Module{Path: module, Version: version}, Settings: settings}
	}
	library := func(version string, replace *debug.Module) debug.BuildInfo {
		return debug.BuildInfo{Main: debug.Module{Path: "example.com/other", Version: "v7.0.0"}, Settings: vcs,
			Deps: []*debug.Module{{Path: module, Version: version, Replace: replace}}}
	}
	for name, c := range map[string]struct {
		info              debug.BuildInfo
		version, revision string
	}{
		"go run, or no clone": {program("(devel)"), releaseNumber, ""},
		"a list of files":     {debug.BuildInfo{}, releaseNumber, ""},
		"a clone":             {program(pseudo, vcs...), releaseNumber + "+1a2b3c4d5e6f", revision},
		"an edited clone":     {program(pseudo+"+dirty", vcs...), releaseNumber + "+1a2b3c4d5e6f.dirty", revision},
		"go install":          {program(pseudo), releaseNumber + "+1a2b3c4d5e6f", ""},
		"a tag":               {program("v0.9.0", vcs...), "0.9.0", revision},
		"after a tag":         {program("v0.3.1-0.20261225101500-1a2b3c4d5e6f"), releaseNumber + "+1a2b3c4d5e6f", ""},
		"a library":           {library(pseudo, nil), releaseNumber + "+1a2b3c4d5e6f", ""},
		"a replaced library":  {library("v0.0.0", &debug.Module{Path: "../copy", Version: "(devel)"}), releaseNumber, ""},
	} {
		if version, revision := versionFromBuildInfo(&c.info); version != c.version || revision != c.revision {
			t.Errorf("%s: %q at %q, want %q at %q", name, version, revision, c.version, c.revision)
		}
	}
}

func TestTheManualListsTheReleases(t *testing.T) {
	page, err := os.ReadFile("../../../docs/upgrade.md")
	if err != nil {
		t.Fatal(err)
	}
	var commits []string
	for _, row := range regexp.MustCompile("(?m)^\\| (\\d+\\.\\d+\\.\\d+) \\| `([0-9a-f]+)` \\|").FindAllStringSubmatch(string(page), -1) {
		if commits = append(commits, row[2]); row[1] == strings.TrimSuffix(releaseNumber, "-dev") {
			t.Errorf("%s is released, and this source still has its number", row[1])
		}
	}
	if !slices.Equal(commits, released.Commits) {
		t.Errorf("docs/upgrade.md lists %v, and the compatibility tests guard %v", commits, released.Commits)
	}
}
