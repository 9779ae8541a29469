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

// A renamed test would leave the race detector's run unnoticed.
func TestTestsThatTheMakefileNamesExist(t *testing.T) {
	makefile, err := os.ReadFile(filepath.Join(root, "Makefile"))
	if err != nil {
		t.Fatal(err)
	}
	list := regexp.MustCompile(`\nCONCURRENT_TESTS := (.*\\\n)*.*`).Find(makefile)
	names := regexp.MustCompile(`Test\w+`).FindAllString(string(list), -1)
	if len(names) == 0 {
		t.Fatal("the Makefile has no CONCURRENT_TESTS")
	}
	for _, s := range tree(t) {
		text := string(s.text)
		names = slices.DeleteFunc(names, func(name string) bool { return strings.Contains(text, "func "+name+"(") })
	}
	if len(names) > 0 {
		t.Errorf("CONCURRENT_TESTS names tests that do not exist: %v", names)
	}
}
