// Package git runs the user's git to query a file's status. Without git or a repository, the results are empty.
package git

import (
	"context"
	"os/exec"
	"path/filepath"

	"github.com/loopx-project/loopx-migrate/internal/system/pathname"
)

// Output runs a read-only git command in the folder of a file.
func Output(ctx context.Context, file string, args ...string) []byte {
	// Reading the index would start the program that a repository names as its fsmonitor.
	cmd := exec.CommandContext(ctx, "git", append([]string{"--literal-pathspecs", "-c", "core.fsmonitor="}, args...)...)
	cmd.Dir = filepath.Dir(file)
	out, _ := cmd.Output() // a failure counts as an empty result
	return out
}

// Tracks reports whether a file is in git's index. It starts no process outside a working tree.
func Tracks(ctx context.Context, file string) bool {
	for dir := filepath.Dir(file); !pathname.Exists(filepath.Join(dir, ".git")); dir = filepath.Dir(dir) {
		if dir == filepath.Dir(dir) {
			return false
		}
	}
	return len(Output(ctx, file, "ls-files", "--", filepath.Base(file))) > 0
}
