package main

import (
	"fmt"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/internal/selftest/ladder"
	"github.com/loopx-project/loopx-migrate/internal/test/e2e"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
)

// guaranteeStages are the rows of the checklist of LoopX's maintainers. Each needs at least one claim.
var guaranteeStages = []string{"Preview", "Freeze", "Import", "Compare", "Promote", "Manifest", "One writer", "Abort",
	"Roll back", "Many Goals", "Rehearse", "Retry", "Evidence", "Capacity"}

// guarantee is a claim whose script has the comment "guarantee: STAGE; COMMAND; TEST...".
type guarantee struct {
	ladder.Claim
	stage, command, script string
	tests                  []string
}

func readGuarantees(t *testing.T) (all []guarantee) {
	t.Helper()
	claims, err := ladder.Claims()
	require.NoError(t, err)
	comment := regexp.MustCompile(`(?m)^# guarantee: (.*); (.*); (.*)$`)
	for _, c := range claims {
		script := string(e2e.ContentOf(t, filepath.Join(fixture.Root(t), ladderScripts, c.ID+".txtar")))
		if found := comment.FindStringSubmatch(script); found != nil {
			require.Contains(t, guaranteeStages, found[1], c.ID)
			all = append(all, guarantee{c, found[1], found[2], script, strings.Fields(found[3])})
		}
	}
	return all
}

// findTests returns the packages that define each test of the module, whatever its build tags.
func findTests(t *testing.T) map[string][]string {
	t.Helper()
	packages := map[string][]string{}
	root := os.DirFS(fixture.Root(t))
	declaration := regexp.MustCompile(`(?m)^func (Test\w+)\(`)
	require.NoError(t, fs.WalkDir(root, ".", func(name string, entry fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case entry.IsDir() && name != "." && (entry.Name() == "testdata" || entry.Name()[0] == '.'):
			return fs.SkipDir
		case !strings.HasSuffix(name, "_test.go"):
			return nil
		}
		text, err := fs.ReadFile(root, name)
		for _, found := range declaration.FindAllSubmatch(text, -1) {
			packages[string(found[1])] = append(packages[string(found[1])], path.Dir(name))
		}
		return err
	}))
	return packages
}

func formatGuarantee(t *testing.T, g guarantee, packages map[string][]string) string {
	t.Helper()
	var tests []string
	for _, name := range g.tests {
		require.NotEmpty(t, packages[name], "%s: there is no test %s", g.ID, name)
		tests = append(tests, fmt.Sprintf("%s `%s`", strings.Join(packages[name], ", "), name))
	}
	claim := fmt.Sprintf("[%s](../../%s/%s.txtar)", g.ID, ladderScripts, g.ID)
	if _, command, found := strings.Cut(g.script, "\ntested-by "); found {
		claim += ", only by `" + strings.TrimSpace(command) + "`"
	}
	_, onlyTests, _ := strings.Cut(g.script, "\n# only tests: ")
	onlyTests, _, _ = strings.Cut(onlyTests, "\n")
	source, err := filepath.Rel("docs/reference", g.Source)
	require.NoError(t, err)
	return fmt.Sprintf("| %s | [%s](%s) | `%s` | %s | %s | %s |\n",
		g.stage, g.Text, filepath.ToSlash(source), g.command, claim, onlyTests, strings.Join(tests, "; "))
}

// go test ./cmd/loopx-migrate -run TestGuaranteesPage -update rewrites the table.
func TestGuaranteesPageListsTheClaims(t *testing.T) {
	t.Parallel()
	guarantees := readGuarantees(t)
	packages := findTests(t)
	table := "| Stage | Guarantee | Command | Claim | Only the tests guard | Tests |\n|---|---|---|---|---|---|\n"
	for _, stage := range guaranteeStages {
		ofStage := slices.DeleteFunc(slices.Clone(guarantees), func(g guarantee) bool { return g.stage != stage })
		assert.NotEmpty(t, ofStage, "no claim belongs to the stage %s", stage)
		for _, g := range ofStage {
			table += formatGuarantee(t, g, packages)
		}
	}

	const begin, end = "<!-- table -->\n", "<!-- end of table -->"
	file := filepath.Join(fixture.Root(t), "docs", "reference", "guarantees.md")
	before, rest, _ := strings.Cut(string(e2e.ContentOf(t, file)), begin)
	got, after, _ := strings.Cut(rest, end)
	if *update {
		require.NoError(t, os.WriteFile(file, []byte(before+begin+table+end+after), 0o644))
		return
	}
	assert.Equal(t, table, got, "run this test with -update")
}

func TestEachGuaranteeNamesACommandThatItsClaimRuns(t *testing.T) {
	t.Parallel()
	app := newEnv("loopx-migrate", nil, nil).app()
	for _, g := range readGuarantees(t) {
		name := strings.Fields(g.command)[0]
		assert.NotNil(t, app.Command(name), "%s: there is no command %s", g.ID, name)
		// These run their commands inside a script command.
		if !regexp.MustCompile(`(?m)^(tested-by|survives)`).MatchString(g.script) {
			assert.Contains(t, g.script, "loopx-migrate "+name, "%s does not run its command", g.ID)
		}
	}
}

func TestEachClaimLinksToASectionOfTheManual(t *testing.T) {
	t.Parallel()
	claims, err := ladder.Claims()
	require.NoError(t, err)
	for _, c := range claims {
		page, anchor, hasAnchor := strings.Cut(c.Source, "#")
		text := e2e.ContentOf(t, filepath.Join(fixture.Root(t), page))
		if hasAnchor {
			assert.Contains(t, anchors(string(text)), anchor, "%s links to %s", c.ID, c.Source)
		}
	}
}

const ladderScripts = "internal/selftest/ladder/scripts"
