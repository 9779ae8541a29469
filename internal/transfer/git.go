package transfer

import (
	"context"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"time"
)

// written is when the backup was made, or the zero time if it does not say.
func (x *restore) written() time.Time {
	at, _ := time.Parse(time.RFC3339, x.file.Created)
	return at
}

// committedAge tells a checkout of an older commit from a file that somebody edited. The file's own
// time cannot, since a clone gives every file the present one. here is the file's content as lines returns it.
func (x *restore) committedAge(ctx context.Context, path string, here []string, lines func([]byte) []string) age {
	git := func(args ...string) []byte {
		cmd := exec.CommandContext(ctx, "git", append([]string{"--literal-pathspecs"}, args...)...)
		cmd.Dir = filepath.Dir(path)
		out, _ := cmd.Output() // without git or a repository the age stays unknown
		return out
	}
	name := filepath.Base(path)
	seconds, err := strconv.ParseInt(strings.TrimSpace(string(git("log", "-1", "--no-show-signature", "--format=%ct", "--", name))), 10, 64)
	if err != nil || seconds >= x.written().Unix() {
		return ageUnknown
	}
	if d := diff(here, lines(git("cat-file", "blob", "HEAD:./"+name))); len(d.here)+len(d.backup) > 0 {
		return ageUnknown
	}
	return olderThanBackup
}
