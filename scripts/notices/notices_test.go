package main

import (
	"os"
	"strings"
	"testing"
	"testing/fstest"
)

// scripts/test-install.sh compares the notices in real archives with the modules in their programs.
func TestNotices(t *testing.T) {
	files := fstest.MapFS{}
	for name, text := range map[string]string{
		"go.mod": "module example.com/app\ngo 1.26\nrequire (\nexample.com/lib v1.2.3\nexample.com/win v0.1.0\n)\n" +
			"replace example.com/lib => ./lib\nreplace example.com/win => ./win\n",
		"LICENSE":                  "the program's own",
		"main.go":                  "package main\nimport _ \"example.com/lib/a/b\"\nfunc main() {}\n",
		"main_windows.go":          "package main\nimport _ \"example.com/win\"\n",
		"lib/go.mod":               "module example.com/lib\ngo 1.26\n",
		"lib/LICENSE":              "of the module",
		"lib/LICENSE-3RD-PARTY.md": "of what it borrowed",
		"lib/a/NOTICE.txt":         "of a parent folder",
		"lib/a/b/license.go":       "package b\nimport _ \"embed\"\n//go:embed fonts/sans.ttf\nvar Font string\n",
		"lib/a/b/fonts/sans.ttf":   "",
		"lib/a/b/fonts/OFL.txt":    "of an embedded font",
		"lib/unused/COPYING":       "of a package that is not linked",
		"win/go.mod":               "module example.com/win\ngo 1.26\n",
		"win/win.go":               "package win\n",
	} {
		files[name] = &fstest.MapFile{Data: []byte(text)}
	}
	t.Chdir(t.TempDir())
	if err := os.CopyFS(".", files); err != nil {
		t.Fatal(err)
	}
	text, err := collectNotices(t.Context(), ".", []string{"linux/amd64"})
	if err != nil {
		t.Fatal(err)
	}
	for part, want := range map[string]bool{
		"example.com/lib v1.2.3: LICENSE\n\nof the module\n": true, "of what it borrowed": true, "of a parent folder": true, "of an embedded font": true,
		"The Go Authors": true, "not linked": false, "the program's own": false, "package b": false, "example.com/win": false,
	} {
		if strings.Contains(string(text), part) != want {
			t.Errorf("the notices contain %q: want %v", part, want)
		}
	}
	if _, err := collectNotices(t.Context(), ".", []string{"linux/amd64", "windows/amd64"}); err == nil || !strings.Contains(err.Error(), "example.com/win v0.1.0 has no licence") {
		t.Errorf("a library without a licence, on one system only: %v", err)
	}
}
