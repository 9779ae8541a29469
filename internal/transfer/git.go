package transfer

import (
	"bytes"
	"context"
	"path/filepath"
	"runtime"
	"strconv"
	"time"

	"github.com/loopx-project/loopx-migrate/internal/git"
)

// backupTime is when the backup was made, or the zero time if it does not say.
func (x *restore) backupTime() time.Time {
	at, _ := time.Parse(time.RFC3339, x.file.Created)
	return at
}

// committedAge tells a checkout of an older commit from a part that somebody edited. The file's own
// time cannot, since a clone gives every file the present one. partOf cuts the part out of the file.
func (x *restore) committedAge(ctx context.Context, file string, here []byte, partOf func([]byte) []byte) ageEvidence {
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

// hasCommittedMode reports whether git has the same execute bit for a file.
func hasCommittedMode(ctx context.Context, file string, executable bool) bool {
	return runtime.GOOS == "windows" || bytes.HasPrefix(git.Output(ctx, file, "ls-tree", "HEAD", "--", filepath.Base(file)), []byte("100755")) == executable
}
