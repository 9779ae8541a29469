package archtest

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// A file under a tag that nothing builds stops compiling unnoticed.
func TestEveryBuildTagIsVettedAndLinted(t *testing.T) {
	words := regexp.MustCompile(`\w+`)
	builtSeparately := []string{"linux", "unix", "windows", "darwin", "race"}
	sources := tree(t)
	for file, pattern := range map[string]string{"Makefile": `\nTAGS := .*`, ".golangci.yml": `build-tags: .*`} {
		text, err := os.ReadFile(filepath.Join(root, file))
		if err != nil {
			t.Fatal(err)
		}
		listed := words.FindAllString(regexp.MustCompile(pattern).FindString(string(text)), -1)
		for _, s := range sources {
			firstLine, _, _ := strings.Cut(string(s.text), "\n")
			constraint, isTagged := strings.CutPrefix(firstLine, "//go:build ")
			if !isTagged {
				continue
			}
			for _, tag := range words.FindAllString(constraint, -1) {
				if !slices.Contains(listed, tag) && !slices.Contains(builtSeparately, tag) {
					t.Errorf("%s lacks the build tag %s of %s", file, tag, s.path)
				}
			}
		}
	}
}
