//go:build unix

package pathname

import (
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestResolverAgreesWithResolve(t *testing.T) {
	dir := t.TempDir()
	if err := os.MkdirAll(filepath.Join(dir, "a", "b"), 0o700); err != nil {
		t.Fatal(err)
	}
	for link, target := range map[string]string{"deep": "a/b", "a/top": dir, "a/b/up": "..", "dangling": "missing/b", "chain": "deep"} {
		if err := os.Symlink(target, filepath.Join(dir, link)); err != nil {
			t.Fatal(err)
		}
	}
	names := []string{"a", "b", "deep", "top", "up", "dangling", "chain", "missing", ".", "..", "", "~"}
	random, resolver := rand.New(rand.NewPCG(1, 2)), Resolver{}
	for range 3000 {
		var parts []string
		for range 1 + random.IntN(5) {
			parts = append(parts, names[random.IntN(len(names))])
		}
		path := strings.Join(parts, "/")
		if got, want := resolver.Resolve(path, dir), Resolve(path, dir); got != want {
			t.Fatalf("%q resolves to %s, want %s", path, got, want)
		}
	}
}
