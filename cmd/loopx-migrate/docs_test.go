package main

import (
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/internal/cli/argparse"
	"github.com/loopx-project/loopx-migrate/internal/test/e2e"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture/clitest"
	"github.com/loopx-project/loopx-migrate/internal/test/pgtest"
)

// listManualPages returns the pages in docs/ and its subfolders, as paths from the repository's root.
func listManualPages(t *testing.T) (pages []string) {
	t.Helper()
	require.NoError(t, fs.WalkDir(os.DirFS(fixture.Root(t)), "docs", func(path string, _ fs.DirEntry, err error) error {
		if strings.HasSuffix(path, ".md") {
			pages = append(pages, path)
		}
		return err
	}))
	require.NotEmpty(t, pages)
	return pages
}

func TestManualShowsValidCommands(t *testing.T) {
	t.Parallel()
	pages := listManualPages(t)
	program := describeProgram(newEnv("loopx-migrate", nil, nil).app())
	word, tail := regexp.MustCompile(`(?:'[^']*'|"[^"]*"|[^\s'"])+`), regexp.MustCompile(` [>|#] .*`)
	for _, page := range pages {
		for _, command := range e2e.ShownCommands(t, strings.TrimPrefix(page, "docs/")) {
			words := word.FindAllString(tail.ReplaceAllString(command, ""), -1)[1:]
			if _, err := argparse.Read(program, words, func(string) []argparse.Candidate { return nil }); err != nil {
				t.Errorf("%s: %s: %v", page, command, err)
			}
		}
	}
}

// The task pages are followed in a shell, in the project's directory. --yes and flags stand in
// for the answers to --confirm. TestPagesOfTheThreeJobs_Slow answers at a terminal.
func TestManualTasks_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	const legacyAnswers = " --writers-stopped --handoff-mode hard_lease --accept lease_expired_still_active --accept loopx_0_5_1_seen --reason upgraded"
	for _, task := range []struct {
		goal, answers, endsIn string
		sections              []string
	}{
		{"goal-file-v1", "", "JSON journal", []string{
			"../README.md#loopx-migrate",
			"troubleshooting.md",
			"evidence.md",
			"administration.md",
			"rollback.md#After a finished migration",
		}},
		{"goal-file-v1", "", "JSON journal", []string{"command-line.md#All Goals at once"}},
		{"goal-file-v1", "", "SQLite", []string{"migrate.md#Step by step"}},
		{"goal-file-v1", "", "SQLite", []string{"migration-reference.md#Following a live Goal"}},
		{"goal-file-v1", " --accept needs_service_runtime --accept rehearsal_missing --reason test", "PostgreSQL",
			[]string{"postgresql.md#Migrate a Goal", "hook.md#Run a command"}},
		{"legacy/small", legacyAnswers, "SQLite", []string{"migrate-legacy.md"}},
	} {
		t.Run(filepath.Base(task.sections[0]), func(t *testing.T) {
			t.Parallel()
			project := filepath.Join(fixture.Copy(t, task.goal), "project")
			user := clitest.New(t).In(project).With("LOOPX_MIGRATE_REGISTRY=" + project + "/.loopx/registry.json")
			user.Timeout = 5 * time.Minute // a page may show a command that never ends
			edits := []string{"--confirm", "--yes", "--for 8h", "--for 1s",
				" cutover", " cutover" + task.answers, "-- loopx ", "-- echo "}
			if task.endsIn == "PostgreSQL" {
				db := pgtest.New(t)
				operator, agents := db.Role(t, "operator"), db.Role(t, "loopx")
				user = user.With("LOOPX_MIGRATE_POSTGRES="+db.URL(operator, db.Port()), "LOOPX_MIGRATE_TENANT=harbour")
				edits = append(edits, "role operator", "role "+operator, "role loopx", "role "+agents,
					"loopx-migrate hook ", "echo ", // it needs LoopX, and the interop tests follow the recipe that installs it
					"'postgres://owner@db.example/loopx?sslmode=verify-full'", "'"+db.Cluster.URL(db.Name, pgtest.Admin)+"'",
					"'postgres://agents@db.example/loopx?sslmode=verify-full'", "'"+db.Cluster.URL(db.Name, agents)+"'")
			}
			shell := func(command string) string {
				return user.Sh(strings.NewReplacer(edits...).Replace(command))
			}
			for _, section := range task.sections {
				commands := e2e.ShownCommands(t, section)
				if len(commands) == 0 {
					t.Fatalf("%s shows no command", section)
				}
				for _, command := range commands {
					shell(command)
				}
			}
			if status := shell("loopx-migrate status --all"); !strings.Contains(status, task.endsIn) {
				t.Errorf("the Goal is not in %s:\n%s", task.endsIn, status)
			}
		})
	}
}

// Messages, comments and ladder claims name pages of the manual.
func TestNamedPagesExist(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	root, page := os.DirFS(fixture.Root(t)), regexp.MustCompile(`\bdocs/[a-z/-]+\.md\b`)
	err := fs.WalkDir(root, ".", func(path string, entry fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case entry.IsDir() && path != "." && (entry.Name() == "testdata" || entry.Name()[0] == '.'):
			return fs.SkipDir
		case strings.HasSuffix(path, "_test.go") || filepath.Ext(path) != ".go" && filepath.Ext(path) != ".txtar":
			return nil
		}
		text, err := fs.ReadFile(root, path)
		for _, name := range page.FindAllString(string(text), -1) {
			if _, err := fs.Stat(root, name); err != nil {
				t.Errorf("%s names %s, which does not exist", path, name)
			}
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
}

// go test passes if -run selects nothing, so a renamed test would leave a command that measures nothing.
func TestManualSelectsTestsThatExist(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	pages := append(listManualPages(t), "CONTRIBUTING.md")
	tests := slices.Collect(maps.Keys(findTests(t)))
	selection := regexp.MustCompile(`go test .*?-run '?([\w|]+)`)
	notTests := []string{"NAME", "XXX", "Example"}
	checked := 0
	for _, page := range pages {
		for _, found := range selection.FindAllSubmatch(e2e.ContentOf(t, filepath.Join(fixture.Root(t), page)), -1) {
			for pattern := range strings.SplitSeq(string(found[1]), "|") {
				exists := slices.ContainsFunc(tests, regexp.MustCompile(pattern).MatchString)
				assert.True(t, exists || slices.Contains(notTests, pattern), "%s: -run %s", page, pattern)
				checked++
			}
		}
	}
	assert.Positive(t, checked, "no command was found")
}

// README's demo and stages run as written, and its test command is the one that CI runs.
func TestREADMECommands(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	root := fixture.Root(t)
	const demo, test = "make demo", "make test"
	shown := strings.Join(e2e.CodeBlocks(t, filepath.Join(root, "README.md"), "sh"), "")
	if !strings.Contains(shown, demo) || !strings.Contains(shown, test) {
		t.Fatalf("README lacks %q or %q", demo, test)
	}
	outsideMake := clitest.Local(t).In(root).With("MAKEFLAGS=", "MAKELEVEL=")
	out := outsideMake.Run("sh", "-c", demo).OK(t).Stdout
	story := regexp.MustCompile(`(?s)232 commits.*is refused.*Receipts .*identical.*original\s+receipt.*Rolled harbour-crane back.*in commit 233.*rehearsal passed.*cutover --all`)
	if !story.MatchString(out) {
		t.Errorf("want the demo to match %q:\n%s", story, out)
	}
	fits(t, "the demo", out)
	if lines := strings.Count(out, "\n"); lines > 90 {
		t.Errorf("the demo has %d lines, want at most 90", lines)
	}
	ci, err := os.ReadFile(filepath.Join(root, ".ci", "run"))
	if err != nil || !strings.Contains(string(ci), "\ntimed "+test+" RUN=.\n") {
		t.Errorf(".ci/run does not run the README's test command: %v", err)
	}
	// A parallel test would build bin/loopx-migrate while this one runs it.
	checkREADMEStages(t, outsideMake.With("TMPDIR="+clitest.TempDir(t)))
}

// checkREADMEStages pastes README's stages in the clone, and then the rollback that its text offers.
func checkREADMEStages(t *testing.T, user clitest.Host) {
	t.Helper()
	stages := e2e.CodeBlocks(t, filepath.Join(fixture.Root(t), "README.md"), "sh")[1]
	printed := user.Sh("set -e\n" + stages + `echo "demo=$demo"`)
	require.Regexp(t, `(?s)Froze .*Copied .*identical.* matches.*Migrated .*LIVE on SQLite`, printed)

	_, folder, _ := strings.Cut(strings.TrimSpace(printed), "demo=")
	define := regexp.MustCompile(`(?m)^lm\(\).*\n`).FindString(stages)
	user = user.With("demo=" + folder)
	const registry = ` --registry "$demo/project/.loopx/registry.json"`
	user.Expect(define+"lm status --output json", 0, `"format": "file-v0"`)
	assert.Empty(t, statusWarnings(t, user, registry), "after the promotion")
	user.Expect(define+"lm rollback --yes && lm status", 0, "LIVE on the journal")
	assert.Empty(t, statusWarnings(t, user, registry), "after the rollback")
}

// Every link of the documentation to a file, or to a heading of a page, leads there.
func TestDocumentationLinks(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	root := fixture.Root(t)
	pages := append(listManualPages(t), "README.md", "CONTRIBUTING.md", "CHANGELOG.md")
	link := regexp.MustCompile(`\]\(([^)#:]*)(?:#([^)]*))?\)`)
	for _, name := range pages {
		page := filepath.Join(root, name)
		text, err := os.ReadFile(page)
		if err != nil {
			t.Fatal(err)
		}
		for _, m := range link.FindAllStringSubmatch(omitCodeBlocks(string(text)), -1) {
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

// omitCodeBlocks removes code, in which a comment looks like a heading and a generic function like a link.
func omitCodeBlocks(page string) string {
	return regexp.MustCompile("(?ms)^ *```.*?^ *```$").ReplaceAllString(page, "")
}

// anchors are the headings of a page as links name them: in lower case, without punctuation, with dashes for spaces.
func anchors(page string) (all []string) {
	page = omitCodeBlocks(page)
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
	page, err := fs.ReadFile(root, "docs/development/architecture.md")
	clitest.Must(t, err)
	sources, err := fs.Glob(root, "[a-z]*/*.go")
	clitest.Must(t, err)
	for _, source := range sources {
		if folder := filepath.Dir(source); !strings.Contains(string(page), "`"+folder+"`") {
			t.Fatalf("docs/development/architecture.md does not name the folder %s", folder)
		}
	}
}

func TestFixturesREADMECommandsRunAsWritten_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	user := clitest.New(t).In(fixture.Path(t)).With("TMPDIR=" + t.TempDir())
	scripts := e2e.CodeBlocks(t, fixture.Path(t, "README.md"), "sh")
	user.Expect("set -e\n"+scripts[0], 0, "The stores of", " match.")
	user.Expect("set -e\n"+scripts[2], 0, "Migrated harbour-crane")

	db := pgtest.New(t)
	user = user.With("LOOPX_MIGRATE_POSTGRES="+db.Cluster.URL(db.Name, pgtest.Admin), "LOOPX_MIGRATE_TENANT=trial")
	user.Expect("loopx-migrate pg install --yes", 0)
	user.Expect("set -e\n"+scripts[1], 0, "The stores of", " match.", "PostgreSQL")
	user.Expect("set -e\n"+scripts[3], 0, "The rehearsal passed", "rendered from commit 14", "PostgreSQL")
	user.Expect(`cat "$TMPDIR"/*/report/report.html`, 0, "The Markdown files were rendered from commit 14")
}

func TestREADMEDiffIsPartOfTheGoldenScreen(t *testing.T) {
	t.Parallel()
	golden, err := os.ReadFile(filepath.Join("testdata", "compare", "edited-receipt.txt"))
	clitest.Must(t, err)
	unindented := strings.ReplaceAll(string(golden), "\n  ", "\n")
	shown := e2e.CodeBlocks(t, filepath.Join(fixture.Root(t), "README.md"), "diff")[0]
	if !strings.Contains(unindented, shown) {
		t.Errorf("README shows\n%s\nand compare prints\n%s", shown, golden)
	}
}
