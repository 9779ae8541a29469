package ladder

import (
	"context"
	"os/exec"
	"path/filepath"
	"runtime/debug"
	"strings"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/evidence"
	"github.com/loopx-project/loopx-migrate/internal/postgres/pgserver"
	"github.com/loopx-project/loopx-migrate/internal/system"
)

// Circumstances describes the build, the scripts and the machine with which the claims were tested.
type Circumstances struct {
	evidence.Environment
	// Tree says whether the build had uncommitted changes: clean, modified or unknown.
	Tree    string           `json:"vcs_tree"`
	Scripts authority.Digest `json:"scripts_sha256"` // the digest of all scripts' digests, in the order of Claims
	Kernel  string           `json:"kernel,omitempty"`
	Memory  string           `json:"memory,omitempty"`
}

// Observe adds to known the state of the source tree, the scripts' digest, the kernel, the memory size and the
// installed PostgreSQL version.
func Observe(ctx context.Context, known evidence.Environment) (Circumstances, error) {
	c := Circumstances{Environment: known, Tree: "unknown", Kernel: firstLine("/proc/sys/kernel/osrelease"),
		Memory: strings.TrimSpace(strings.TrimPrefix(firstLine("/proc/meminfo"), "MemTotal:"))}
	if info, there := debug.ReadBuildInfo(); there {
		for _, s := range info.Settings {
			if s.Key == "vcs.modified" {
				c.Tree = map[string]string{"true": "modified", "false": "clean"}[s.Value]
			}
		}
	}
	claims, err := Claims()
	var digests []byte
	for _, claim := range claims {
		digests = append(digests, claim.Digest[:]...)
	}
	c.Scripts = authority.DigestOf(digests)
	if programs := pgserver.Programs(); programs != "" {
		said, failed := exec.CommandContext(ctx, filepath.Join(programs, "postgres"), "--version").Output()
		if failed == nil {
			c.PostgreSQL = strings.TrimPrefix(strings.TrimSpace(string(said)), "postgres (PostgreSQL) ")
		}
	}
	return c, err
}

// firstLine returns the first line of a file, or "" if it cannot be read, as on systems without /proc.
func firstLine(path string) string {
	text, err := system.ReadFile(path)
	if err != nil {
		return ""
	}
	line, _, _ := strings.Cut(string(text), "\n")
	return line
}
