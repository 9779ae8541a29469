package loopx

import (
	"context"
	"fmt"
	"os"
	"path/filepath"

	"github.com/loopx-project/loopx-migrate/authority"
)

// Fingerprint changes when the project's LoopX, or what starts it, is replaced.
func (i *Installation) Fingerprint(ctx context.Context) string {
	p, _ := i.Find(ctx) // its absence is a state too
	text := []byte(p.Release)
	for _, path := range []string{p.Path, p.launcher} {
		if real, err := filepath.EvalSymlinks(path); err == nil {
			path = real
		}
		if info, err := os.Stat(path); err == nil {
			text = fmt.Appendf(text, "\n%q %d %d", path, info.Size(), info.ModTime().UnixNano())
		}
	}
	return authority.DigestOf(text).String()
}
