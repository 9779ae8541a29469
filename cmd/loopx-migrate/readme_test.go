package main

import (
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture/clitest"
)

// blocks returns the fenced blocks of a language in a Markdown file.
func blocks(t *testing.T, path, language string) []string {
	t.Helper()
	text, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	var found []string
	for _, part := range strings.Split(string(text), "```"+language+"\n")[1:] {
		body, _, closed := strings.Cut(part, "```")
		if !closed {
			t.Fatalf("%s: a block of %s has no end", path, language)
		}
		found = append(found, body)
	}
	return found
}

// README's demo runs as written, and its test command is the one that CI runs.
func TestREADMECommands(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	root := fixture.Root(t)
	const demo, test = "go run ./cmd/loopx-migrate demo", "make test"
	shown := strings.Join(blocks(t, filepath.Join(root, "README.md"), "sh"), "")
	if !strings.Contains(shown, demo) || !strings.Contains(shown, test) {
		t.Fatalf("README lacks %q or %q", demo, test)
	}
	out := clitest.Local(t).In(root).Run("sh", "-c", demo).OK(t).Stdout
	story := regexp.MustCompile(`(?s)232 commits.*is refused.*Receipts .*identical.*original\s+receipt.*Rolled harbour-crane back.*in commit 233.*rehearsal passed.*cutover --all`)
	if !story.MatchString(out) {
		t.Errorf("want the demo to match %q:\n%s", story, out)
	}
	fits(t, "the demo", out)
	if lines := strings.Count(out, "\n"); lines > 90 {
		t.Errorf("the demo has %d lines, want at most 90", lines)
	}
	ci, err := os.ReadFile(filepath.Join(root, ".ci", "run"))
	if err != nil || !strings.Contains(string(ci), "\n"+test+"\n") {
		t.Errorf(".ci/run does not run the README's test command: %v", err)
	}
}

// Every link of the documentation to a file, or to a heading of a page, leads there.
func TestDocumentationLinks(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	root := fixture.Root(t)
	pages := []string{filepath.Join(root, "README.md"), filepath.Join(root, "CONTRIBUTING.md")}
	err := filepath.WalkDir(filepath.Join(root, "docs"), func(path string, _ fs.DirEntry, err error) error {
		if strings.HasSuffix(path, ".md") {
			pages = append(pages, path)
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	link := regexp.MustCompile(`\]\(([^)#:]*)(?:#([^)]*))?\)`)
	for _, page := range pages {
		text, err := os.ReadFile(page)
		if err != nil {
			t.Fatal(err)
		}
		for _, m := range link.FindAllStringSubmatch(string(text), -1) {
			to := page
			if m[1] != "" {
				to = filepath.Join(filepath.Dir(page), m[1])
			}
			if info, err := os.Stat(to); err == nil && info.IsDir() && m[2] == "" {
				continue
			}
			linked, err := os.ReadFile(to)
			if err != nil || m[2] != "" && !slices.Contains(anchors(string(linked)), m[2]) {
				t.Errorf("%s links to %s, which is not there (%v)", strings.TrimPrefix(page, root), strings.Trim(m[0], "]()"), err)
			}
		}
	}
}

// anchors are the headings of a page as links name them: in lower case, without punctuation, with dashes for spaces.
func anchors(page string) (all []string) {
	page = regexp.MustCompile("(?ms)^ *```.*?^ *```$").ReplaceAllString(page, "") // comments in shell lines are no headings
	for _, heading := range regexp.MustCompile(`(?m)^#+ (.*)$`).FindAllStringSubmatch(page, -1) {
		name := regexp.MustCompile(`[^\p{L}\p{N} _-]`).ReplaceAllString(strings.ToLower(heading[1]), "")
		all = append(all, strings.ReplaceAll(name, " ", "-"))
	}
	return all
}

func TestPrintedCommandsBeginWithGoRunAfterGoRun(t *testing.T) {
	t.Parallel()
	for path, want := range map[string]string{
		"/tmp/go-build123/b001/exe/loopx-migrate":                    "go",
		"/cache/80/" + strings.Repeat("80", 32) + "-d/loopx-migrate": "go",
		"/opt/a-d/loopx-migrate":                                     "/opt/a-d/loopx-migrate",
	} {
		if got := invocationPrefix(path); got[0] != want {
			t.Errorf("%s prints %q, want it to begin with %s", path, got, want)
		}
	}
}

func TestArchitectureNamesEveryTopLevelPackage(t *testing.T) {
	t.Parallel()
	root := os.DirFS(fixture.Root(t))
	page, err := fs.ReadFile(root, "docs/architecture.md")
	clitest.Must(t, err)
	sources, err := fs.Glob(root, "[a-z]*/*.go")
	clitest.Must(t, err)
	for _, source := range sources {
		if folder := filepath.Dir(source); !strings.Contains(string(page), "`"+folder+"`") {
			t.Fatalf("docs/architecture.md does not name the folder %s", folder)
		}
	}
}

func TestFixturesREADMECommandsRunAsWritten_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	user := clitest.New(t).In(fixture.Path(t)).With("TMPDIR=" + t.TempDir())
	scripts := blocks(t, fixture.Path(t, "README.md"), "sh")
	user.Expect("set -e\n"+scripts[0], 0, "The stores match.")
	user.Expect("set -e\n"+scripts[1], 0, "Migrated harbour-crane")
}

func TestREADMEDiffIsPartOfTheGoldenScreen(t *testing.T) {
	t.Parallel()
	golden, err := os.ReadFile(filepath.Join("testdata", "compare", "edited-receipt.txt"))
	clitest.Must(t, err)
	unindented := strings.ReplaceAll(string(golden), "\n  ", "\n")
	shown := blocks(t, filepath.Join(fixture.Root(t), "README.md"), "diff")[0]
	if !strings.Contains(unindented, shown) {
		t.Errorf("README shows\n%s\nand compare prints\n%s", shown, golden)
	}
}
