// Package git asks the user's git about a file. Without git or a repository, the answers are empty.
package git

import (
	"context"
	"os/exec"
	"path/filepath"
)

// Output runs a read-only git command in the folder of a file.
func Output(ctx context.Context, file string, args ...string) []byte {
	cmd := exec.CommandContext(ctx, "git", append([]string{"--literal-pathspecs"}, args...)...)
	cmd.Dir = filepath.Dir(file)
	out, _ := cmd.Output() // without git or a repository there is no evidence
	return out
}
