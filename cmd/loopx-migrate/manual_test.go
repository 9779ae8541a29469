package main

import (
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/loopx-project/loopx-migrate/internal/cli/cmdline"
	"github.com/loopx-project/loopx-migrate/internal/pgtest"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture/clitest"
)

// readManual returns a page, or one section: PAGE#Heading.
func readManual(t *testing.T, section string) string {
	t.Helper()
	page, heading, _ := strings.Cut(section, "#")
	content, err := os.ReadFile(filepath.Join(fixture.Root(t), "docs", page))
	if err != nil {
		t.Fatal(err)
	}
	text := strings.ReplaceAll(string(content), "\\\n", " ")
	if heading != "" {
		_, text, _ = strings.Cut(text, "# "+heading+"\n")
		text, _, _ = strings.Cut(text, "\n## ")
	}
	return text
}

// shownCommands returns the loopx-migrate commands of a page or section.
func shownCommands(t *testing.T, section string) (commands []string) {
	t.Helper()
	text := readManual(t, section)
	for _, match := range regexp.MustCompile(`(?m)^(?: *\$ |    )(loopx-migrate [a-z-].*)$`).FindAllStringSubmatch(text, -1) {
		commands = append(commands, match[1])
	}
	return commands
}

func TestManualShowsValidCommands(t *testing.T) {
	t.Parallel()
	pages, err := filepath.Glob(filepath.Join(fixture.Root(t), "docs", "*.md"))
	if err != nil || len(pages) == 0 {
		t.Fatalf("no pages: %v", err)
	}
	program := describeProgram(newEnv("loopx-migrate", nil, nil).app())
	word, tail := regexp.MustCompile(`(?:'[^']*'|"[^"]*"|[^\s'"])+`), regexp.MustCompile(` [>|#] .*`)
	for _, page := range pages {
		for _, command := range shownCommands(t, filepath.Base(page)) {
			words := word.FindAllString(tail.ReplaceAllString(command, ""), -1)[1:]
			if _, err := cmdline.Read(program, words, func(string) []cmdline.Candidate { return nil }); err != nil {
				t.Errorf("%s: %s: %v", filepath.Base(page), command, err)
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
		{"goal-file-v1", "", "JSON journal", []string{"../README.md#Migrate", "troubleshooting.md", "evidence.md", "administration.md", "rollback.md#After a finished migration"}},
		{"goal-file-v1", "", "JSON journal", []string{"command-line.md#All Goals at once"}},
		{"goal-file-v1", "", "SQLite", []string{"migrate.md#Step by step"}},
		{"goal-file-v1", "", "SQLite", []string{"migration-reference.md#Following a live Goal"}},
		{"goal-file-v1", " --accept needs_service_runtime --accept rehearsal_missing --reason test", "PostgreSQL", []string{"postgresql.md#Use three roles", "hook.md#Run a command"}},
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
				commands := shownCommands(t, section)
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
