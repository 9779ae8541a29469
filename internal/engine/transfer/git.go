package transfer

import (
	"bytes"
	"context"
	"path/filepath"
	"runtime"
	"strconv"
	"time"

	"github.com/loopx-project/loopx-migrate/internal/system/git"
)

// backupTime returns when the backup was made, or the zero time if the file does not state it.
func (x *restore) backupTime() time.Time {
	at, _ := time.Parse(time.RFC3339, x.file.Created)
	return at
}

// ageFromGitHistory reports a part as older if it matches git's HEAD and its file was last committed before the backup.
// That distinguishes an old checkout from an edit, which the modification time cannot, since a clone sets it to
// the present. partOf extracts the part from the file.
func (x *restore) ageFromGitHistory(ctx context.Context, file string, here []byte, partOf func([]byte) []byte) ageEvidence {
	name := filepath.Base(file)
	seconds, err := strconv.ParseInt(string(bytes.TrimSpace(git.Output(ctx, file, "log", "-1", "--no-show-signature", "--format=%ct", "--", name))), 10, 64)
	if err != nil || seconds >= x.backupTime().Unix() {
		return ageEvidence{}
	}
	if committed := partOf(git.Output(ctx, file, "cat-file", "blob", "HEAD:./"+name)); !bytes.Equal(unixLineEnds(committed), unixLineEnds(here)) {
		return ageEvidence{}
	}
	return ageEvidence{older: true, reason: "git shows that it was last changed before the backup"}
}

func wholeFile(text []byte) []byte { return text }

// hasCommittedMode reports whether a file's execute bit in git's HEAD equals executable.
func hasCommittedMode(ctx context.Context, file string, executable bool) bool {
	return runtime.GOOS == "windows" || bytes.HasPrefix(git.Output(ctx, file, "ls-tree", "HEAD", "--", filepath.Base(file)), []byte("100755")) == executable
}
