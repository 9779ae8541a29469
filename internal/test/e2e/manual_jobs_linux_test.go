package e2e

import (
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture/clitest"
)

// manualJourneys follow the pages on migrating, rehearsing and rolling back, each on a new Goal. A step is a section of
// the manual, or a script that brings about the situation of the next section.
var manualJourneys = map[string]struct {
	steps  []string
	endsIn string
}{
	"one command": {[]string{"migrate.md#In one command", "migrate.md#Afterwards",
		"rollback.md#After a finished migration"}, "file"},
	"live stages": {[]string{"migrate.md#Step by step while agents work", "migrate.md#Afterwards"}, "sqlite"},
	"stages": {[]string{"rehearsal.md#Run a rehearsal", "migrate.md#Step by step", "migrate.md#Afterwards"},
		"sqlite"},
	"stages to PostgreSQL": {[]string{installTables, "migrate.md#Step by step to PostgreSQL", "migrate.md#Afterwards"},
		"postgresql"},
	"rehearsed cutover": {[]string{"rehearsal.md#Rehearse a move to PostgreSQL"}, "postgresql"},
	"failed cutover":    {[]string{failedCutover, "rollback.md#After a failed cutover"}, "file"},
}

// installTables stands for the manual's preparation of a server, which the tests with real LoopX follow.
const installTables = "loopx-migrate pg install --store-format v1 --yes"

// failedCutover executes a plan whose preview has refused the limit, so that the execution fails after its copy.
const failedCutover = `set -- loopx-migrate cutover --to sqlite --max-stall 1ms --operation-id hurried
! "$@" --execute --plan-digest "$("$@" --output json | sed -n 's/.*"plan_digest": "\([^"]*\)".*/\1/p')"`

func TestPagesOfTheThreeJobs_Slow(t *testing.T) {
	t.Parallel()
	for name, journey := range manualJourneys {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			user := NewServerUser(t)
			for _, step := range journey.steps {
				if strings.Contains(step, ".md#") {
					user.followSection(t, step)
				} else {
					user.Sh(step)
				}
			}
			assert.Equal(t, journey.endsIn, user.liveStore(t))
		})
	}
}

func TestJourneysCoverEveryCommandOfTheThreePages(t *testing.T) {
	t.Parallel()
	followed := map[string]bool{}
	for _, journey := range manualJourneys {
		for _, step := range journey.steps {
			followed[step] = true
		}
	}
	for _, page := range []string{"migrate.md", "rehearsal.md", "rollback.md"} {
		for _, heading := range regexp.MustCompile(`(?m)^## (.*)$`).FindAllStringSubmatch(readManual(t, page), -1) {
			section := page + "#" + heading[1]
			assert.Equal(t, len(ShownCommands(t, section)) > 0, followed[section], section)
		}
	}
}

func (m ServerUser) liveStore(t *testing.T) string {
	return m.Ask("status").OK(t).Str("facts", "authority", "kind")
}

// followSection types each command of a section at a terminal, and compares the screens with the manual's.
func (m ServerUser) followSection(t *testing.T, section string) {
	for _, block := range regexp.MustCompile("(?s)```console(\n.*?)```").FindAllStringSubmatch(readManual(t, section), -1) {
		for _, example := range strings.Split(block[1], "\n$ loopx-migrate ")[1:] {
			command, shown, _ := strings.Cut(example, "\n")
			printed := ManyGoals{m.Host}.AtTerminal(command).AgreeToEverything().OK(t).Text
			if !strings.Contains(readManual(t, "../README.md"), example) { // README's screens are compared with real LoopX
				requireLinesInOrder(t, shown, printed)
			}
		}
	}
}

// requireLinesInOrder ignores quantities, paths, dates, and what only an installed LoopX adds to a screen.
func requireLinesInOrder(t *testing.T, shown, printed string) {
	quantity := regexp.MustCompile(`\d[\d.]*( (ms|s|min|[kM]?B)\b)?`)
	normalize := func(text string) string {
		return strings.Join(strings.Fields(quantity.ReplaceAllString(text, "N")), " ")
	}
	skipped := regexp.MustCompile(`^(\.\.\.|  Location |  LoopX |  Undoes )`)
	withLoopX := strings.NewReplacer("passed without LoopX.", "passed.", "Agents can write to", "Agents can work on")
	rest := withLoopX.Replace(normalize(printed))
	for line := range strings.Lines(shown) {
		if !skipped.MatchString(line) {
			_, after, found := strings.Cut(rest, normalize(line))
			require.True(t, found, "the manual shows %q, and the terminal\n%s", line, printed)
			rest = after
		}
	}
}

func TestManualsScriptUndoesOnlyItsOwnCutover_Slow(t *testing.T) {
	t.Parallel()
	user := NewServerUser(t)
	script := CodeBlocks(t, filepath.Join(fixture.Root(t), "docs", "rollback.md"), "sh")[0]
	withCutover := func(body string) string {
		return strings.Replace(script, "loopx-migrate cutover --to sqlite --yes", "{ "+body+"; }", 1)
	}

	user.Expect(withCutover("loopx-migrate freeze --to sqlite --yes; false"), 1, "Aborted")
	assert.Equal(t, "file", user.liveStore(t), "after a failure during the downtime")
	user.Expect(withCutover("loopx-migrate cutover --to sqlite --yes; false"), 1, "Rolled harbour-crane back")
	assert.Equal(t, "file", user.liveStore(t), "after a failure that follows the promotion")
	user.Sh(script)
	assert.Equal(t, "sqlite", user.liveStore(t), "after a success")

	migrated := time.Now().Unix()
	clitest.Await(t, "date prints a later second", func() bool { return time.Now().Unix() > migrated })
	user.Expect(withCutover("loopx-migrate cutover --to postgres --tenant acme --yes"), 1, "loopx_migrate_not_installed")
	assert.Equal(t, "sqlite", user.liveStore(t), "after a refusal")
}

func TestGoalWorksAndMovesAfterItsTrialDatabaseIsDropped_Slow(t *testing.T) {
	t.Parallel()
	user := NewServerUser(t)
	trial, drop := user.DB.Copy(t)
	user.Host = user.With("LOOPX_MIGRATE_POSTGRES=" + user.own(t, trial).URL(user.role, 0))
	ManyGoals{user.Host}.AtTerminal("freeze --to postgres --tenant acme --confirm").AgreeToEverything().OK(t) // it offers pg install
	user.Sh("loopx-migrate import --yes && loopx-migrate compare --yes")
	user.Expect("loopx-migrate promote", 3, "from before the freeze", "rehearse --arms postgresql")
	user.Sh("loopx-migrate promote --accept rehearsal_missing --reason trial --yes && loopx-migrate rollback --yes")
	user.Expect("loopx-migrate pg uninstall", 3, "Goals that have left", "trial database")
	user.Expect("loopx-migrate pg goals", 0, "set aside")

	drop()
	user.Host = user.With("LOOPX_MIGRATE_POSTGRES=")
	assert.Equal(t, "file", user.liveStore(t))
	user.Sh("loopx-migrate cutover --to sqlite --yes")
}
