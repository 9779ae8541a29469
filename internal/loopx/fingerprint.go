package loopx

import (
	"context"
	"fmt"
	"os"
	"path/filepath"

	"github.com/loopx-project/loopx-migrate/authority"
)

// Fingerprint returns a digest that changes when the project's LoopX or its launcher is replaced.
func (i *Installation) Fingerprint(ctx context.Context) string {
	p, _ := i.Find(ctx) // a missing LoopX has a fingerprint too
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
