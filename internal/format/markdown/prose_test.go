package markdown_test

import (
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/internal/format/markdown"
)

const (
	frontMatter = "---\nstatus: active\nobjective: \"Bake\"\nupdated_at: 1\n---\n"
	title       = "\n# Bakery\n\n"
	nonGoals    = "## Non-Goals\n\n- Never switch the cold room off.\n\n```sh\nmake bread\n```\n\n"
	todos       = "## Agent Todo\n\n- [ ] Fix the oven\n  <!-- loopx:todo todo_id=todo_oven status=open -->\n\n"
	nextAction  = "## Next Action\n\n- Fix the oven.\n- Then the door.\n"
	saved       = frontMatter + title + nonGoals + todos + nextAction
	stub        = "---\ngoal_id: \"bakery\"\n---\n\n" + markdown.LoopXStub + "\n\n## Agent Todo\n"
)

// compare takes the copies newest first, and calls them 1, 2 and so on.
func compare(live string, copies ...string) markdown.ProseComparison {
	var versions []markdown.SavedCopy
	for i, text := range copies {
		savedAt := time.Date(2027, time.January, 9-i, 8, 0, 0, 0, time.UTC)
		versions = append(versions, markdown.SavedCopy{Where: strconv.Itoa(i + 1), SavedAt: savedAt, State: []byte(text)})
	}
	return markdown.CompareProse([]byte(live), nil, slices.Values(versions))
}

func edit(pairs ...string) string { return strings.NewReplacer(pairs...).Replace(saved) }

func TestStubGetsTheNewestCopyThatHasProse(t *testing.T) {
	newer := edit("Never", "Always")

	found := compare(stub, markdown.BlankFile, newer, saved)

	assert.Equal(t, newer, string(found.Restored))
	assert.Equal(t, []string{
		"a state file without prose gets that of 2, saved 2027-01-08 08:00:00 UTC",
		"the state file lacks 1 line of 3, saved 2027-01-07 08:00:00 UTC",
	}, found.Notes)
}

func TestOnlyTheNewestCopyOfEachMissingLineIsNamed(t *testing.T) {
	const truncated = frontMatter + title

	found := compare(truncated+todos, truncated, saved, saved)

	assert.Nil(t, found.Restored)
	assert.Equal(t, "2", found.Where)
	assert.Len(t, found.Notes, 1)
}

func TestStampsAndTodosAreNoProse(t *testing.T) {
	live := edit("updated_at: 1", "updated_at: 2", "- [ ] Fix the oven\n", "- [x] Fix the stove\n")
	assert.Zero(t, compare(live, saved))
}

func TestEveryTruncationIsRestoredOrNamed(t *testing.T) {
	for n := range len(saved) - 1 {
		found := compare(saved[:n], saved)
		require.Equal(t, "1", found.Where, "no note for:\n%s", saved[:n])
		if strings.Contains(saved[:n], "objective") {
			require.Nil(t, found.Restored, "prose was added to:\n%s", saved[:n])
		}
	}
}

func TestRestoredFileKeepsItsLineEnds(t *testing.T) {
	const displayed = "## Agent Todo\n<!-- loopx:todo-region-v0 role=agent begin -->\n" +
		"- [ ] Later\n<!-- loopx:todo-region-v0 role=agent end -->\n"
	crlf := strings.NewReplacer("\n", "\r\n").Replace

	found := compare(displayed, crlf(saved))

	assert.Equal(t, crlf(edit(todos, displayed)), string(found.Restored))
}
