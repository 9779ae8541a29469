package main

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/internal/cli/argparse"
)

// correction is what the parser must say of a command line: the end of its sentence, and the line that it advises.
type correction struct{ typed, said, meant string }

func checkCorrections(t *testing.T, corrections []correction) {
	t.Helper()
	program := describeProgram(newEnv("loopx-migrate", nil, nil).app())
	goals := func(string) []argparse.Candidate { return []argparse.Candidate{{Word: "shop"}} }
	for _, c := range corrections {
		_, err := argparse.Read(program, strings.Fields(c.typed), goals)

		var refused *argparse.Error
		require.ErrorAs(t, err, &refused, c.typed)
		assert.True(t, strings.HasSuffix(refused.Sentence, c.said), "%s: %s", c.typed, refused.Sentence)
		assert.Equal(t, c.meant, strings.Join(refused.Meant, " "), c.typed)
	}
}

func TestAskingForAPreviewNeverLeadsToACommandThatActsAtOnce(t *testing.T) {
	t.Parallel()
	const atOnce = " acts at once, without a preview"
	checkCorrections(t, []correction{
		{"invite laptop --address desk.example:7420 --dry-run", "invite" + atOnce, ""},
		{"--dry-run --goal-id status invite laptop", "invite" + atOnce, ""},
		{"invte laptop -n", "did you mean invite?", ""},
		{"join --dry-run", "join" + atOnce, ""},
		{"join --confirm", "since it" + atOnce, ""},
		{"soak start --preview", "start" + atOnce, ""},
		{"join --yes", "since it" + atOnce, "join"},
		{"join --force", "join" + atOnce, "join"},
		{"cutover --to sqlite --dry-run", "cutover only previews by default", "cutover --to sqlite"},
		{"cutover --to sqlite --dry-run --yes", "cutover only previews by default", ""},
		{"cutover --force", "as the preview shows", "cutover"},
		{"pg install --dry-run", "install only previews by default", "pg install"},
		{"status --dry-run", "status changes none of your Goals", "status"},
		{"manifest verify --confirm", "since it changes none of your Goals", "manifest verify"},
		{"--dry-run", "there is no flag --dry-run", ""},
	})
}

func TestValuesSeparatedBySpacesLeadToTheFlagsOwnForm(t *testing.T) {
	t.Parallel()
	const commas = "the items of --arms are separated by commas"
	checkCorrections(t, []correction{
		{"rehearse --arms file sqlite", commas, "rehearse --arms file,sqlite"},
		{"rehearse --arms=legacy, file , sqlite --keep", commas, "rehearse --arms=legacy,file,sqlite --keep"},
		{"rehearse --arms file sqlite shop", commas, "rehearse --arms file,sqlite --goal-id shop"},
		{"rehearse --arms file shop", "a Goal is named by --goal-id", "rehearse --arms file --goal-id shop"},
		{"rehearse --arms file --keep sqlite", `takes no argument "sqlite"`, ""},
		{"rehearse --out a.json b.json", `takes no argument "b.json"`, ""},
		{"prune --free a b c", "give --free again for each value", "prune --free a --free b --free c"},
		{"invite laptop --agent ann ben", "give --agent again for each value", "invite laptop --agent ann --agent ben"},
		{"invite --agent ann ben laptop", "choose one", ""},
		{"cutover --accept text_over_500 sqlite", "named by --to", "cutover --accept text_over_500 --to sqlite"},
	})
}

func TestFileGivenAsOutputLeadsToTheCommandsOwnFlag(t *testing.T) {
	t.Parallel()
	const out, to = "--out says where the result is written", "--to says where the result is written"
	checkCorrections(t, []correction{
		{"rehearse --output result.json", out, "rehearse --out result.json"},
		{"--output=json.txt rehearse", out, "--out json.txt rehearse"},
		{"rehearse -o result.json", "did you mean --out?", "rehearse --out result.json"},
		{"report --output ./evidence", to, "report --to ./evidence"},
		{"report --out evidence", "did you mean --to?", "report --to evidence"},
		{"export --output shop.tar.gz", to, "export --to shop.tar.gz"},
		{"soak report --output soak.html", "--page says where the result is written", "soak report --page soak.html"},
		{"manifest export --output manifest.json", "redirect it", ""},
		{"cutover --output plan.json", "redirect it", ""},
		{"rehearse --out a.json --output b.json", out, ""},
		{"rehearse --output yaml", out, ""},
		{"rehearse --output jsno", "one of table, json", "rehearse --output json"},
		{"rehearse -o json", "did you mean --output?", "rehearse --output json"},
		{"status --output yaml", "one of table, json", ""},
	})
}

// listCommandsWith returns the full names of the commands below c that have a property.
func listCommandsWith(c *command, has func(*command) bool) (names []string) {
	for _, sub := range c.Subcommands {
		if has(sub) {
			names = append(names, sub.Name)
		}
		for _, name := range listCommandsWith(sub, has) {
			names = append(names, sub.Name+" "+name)
		}
	}
	return names
}

func TestOnlyCommandsThatLeaveTheDatabaseAloneUseTheHooksLogin(t *testing.T) {
	t.Parallel()
	root := newEnv("loopx-migrate", nil, nil).rootCommand()

	got := listCommandsWith(root, func(c *command) bool { return c.ReadsWithHookLogin })

	assert.ElementsMatch(t, []string{"status", "goals", "read", "report", "rehearse", "project", "export",
		"manifest show", "manifest verify", "manifest export", "prune"}, got)
}
