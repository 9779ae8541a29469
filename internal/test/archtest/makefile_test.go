package archtest

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// findInFile returns the first group of each match in a file of the module. There must be one.
func findInFile(t *testing.T, name, pattern string) (found []string) {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(root, name))
	require.NoError(t, err)
	for _, match := range regexp.MustCompile(pattern).FindAllStringSubmatch(string(text), -1) {
		found = append(found, match[1])
	}
	require.NotEmpty(t, found, "%s has no %s", name, pattern)
	return found
}

// A renamed test would leave its target unnoticed.
func TestTestsThatTheMakefileNamesExist(t *testing.T) {
	for _, name := range findInFile(t, "Makefile", `[\s^](Test[A-Z]\w+)`) {
		declares := func(s source) bool { return strings.Contains(string(s.text), "func "+name) }
		assert.True(t, slices.ContainsFunc(tree(t), declares), "no test begins with %s", name)
	}
}

// go test only warns of a pattern without packages, and the compiler ignores flags for one.
func TestPackagesThatTheMakefileNamesExist(t *testing.T) {
	for _, pattern := range findInFile(t, "Makefile", `(?:[\s=]\.|\$\(MODULE\))/([a-z][\w/.-]*)`) {
		if pattern == "loopx-migrate" { // the program in an archive
			continue
		}
		contains := func(s source) bool { return matches(filepath.Dir(s.path), pattern) }
		assert.True(t, slices.ContainsFunc(tree(t), contains), "%s matches no package", pattern)
	}
}

func TestPathsThatTheLinterExcusesExist(t *testing.T) {
	for _, pattern := range findInFile(t, ".golangci.yml", `path: (.+)`) {
		isExcused := regexp.MustCompile(pattern).MatchString
		exists := slices.ContainsFunc(tree(t), func(s source) bool { return isExcused(s.path) })
		assert.True(t, exists, "%s matches no file", pattern)
	}
}
