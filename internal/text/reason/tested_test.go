package reason_test

import (
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/loopx-project/loopx-migrate/internal/text/reason"
)

// recorded are the codes that tests compare with LoopX's recorded answers, and so never name.
var recorded = map[string]string{
	"existing_authority_missing": "testdata/fixtures/malformed/file-v0--document-missing/expected.json",
	"nokv_transport_lost":        "testdata/fixtures/nokv/child-faults.json",
}

var (
	word     = regexp.MustCompile(`\w+(\.\w+)?`)
	comment  = regexp.MustCompile(`(?m)^\s*(//|#).*$`)
	constant = regexp.MustCompile(`(?m)^\s*(?:const )?([A-Za-z]\w*)(?:\s+[\w.]+)?\s+= "([a-z0-9_]+)"`)
)

// Exit statuses 4 and 6 mean that a safety check has fired, and a check without a test can be removed unnoticed.
// This only searches for the code, or a constant for it, in the tests; what a test does with it is for its reviewer.
func TestEverySafetyCodeHasATest(t *testing.T) {
	const root = "../../.."
	named, spellings := map[string]bool{}, map[string][]string{}
	err := filepath.WalkDir(root, func(path string, entry fs.DirEntry, err error) error {
		name, pkg := entry.Name(), filepath.Base(filepath.Dir(path))
		if err == nil && entry.IsDir() && path != root && (strings.HasPrefix(name, ".") || name == "fixtures" || name == "reason") {
			return filepath.SkipDir
		}
		if err != nil || !slices.Contains([]string{".go", ".txtar"}, filepath.Ext(name)) {
			return err
		}
		text, err := os.ReadFile(path)
		if strings.HasSuffix(name, "_test.go") || filepath.Ext(name) == ".txtar" || pkg == "crashtest" || pkg == "rig" {
			for _, w := range word.FindAllString(comment.ReplaceAllString(string(text), ""), -1) {
				named[w], named[pkg+"."+w] = true, true
			}
			return err
		}
		for _, found := range constant.FindAllStringSubmatch(string(text), -1) {
			spellings[found[2]] = append(spellings[found[2]], pkg+"."+found[1])
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	for code, path := range recorded {
		text, err := os.ReadFile(filepath.Join(root, path))
		named[code] = err == nil && strings.Contains(string(text), `"`+code+`"`)
	}
	for _, code := range reason.Select(func(e reason.Entry) bool { return slices.Contains(e.Exits, 4) || slices.Contains(e.Exits, 6) }) {
		if !slices.ContainsFunc(append(spellings[code], code), func(w string) bool { return named[w] }) {
			t.Errorf("no test names %s", code)
		}
	}
}
