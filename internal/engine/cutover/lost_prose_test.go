package cutover_test

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/engine/cutover"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/format/markdown"
	"github.com/loopx-project/loopx-migrate/internal/goal/request"
	"github.com/loopx-project/loopx-migrate/internal/test/rig"
)

// remadeByLoopX is the file that LoopX begins if an agent writes while the state file is missing.
const remadeByLoopX = "---\ngoal_id: \"small\"\n---\n\n# Recovered Todo projection\n\n" +
	"> Regenerated from canonical Todo authority. Non-Todo sections are not in this provider snapshot and were not recovered. This is a Todo projection, not a complete Goal-state restore." +
	"\n\n## Agent Todo\n"

const (
	objectiveSection  = "## Objective\n\nSmall goal\n\n"
	nextActionSection = "## Next Action\n\n" + rig.OriginalProse + "\n"
	typedSection      = "\n## Suppliers\n\n- Call the mill.\n"
)

func writeStateFile(r *rig.MarkdownRig, text string) { rig.WriteFile(r.T, r.StatePath(), []byte(text)) }

func truncateStateFileAt(r *rig.MarkdownRig, text string) {
	before, _, found := strings.Cut(r.ReadStateFile(), text)
	require.True(r.T, found, "the state file must have %q", text)
	writeStateFile(r, before)
}

func requireOriginalProse(r *rig.MarkdownRig) {
	r.Helper()
	frontMatter := []string{"objective: \"Small goal\"\n", "handoff_mode: hard_lease\n"}
	for _, part := range append(frontMatter, objectiveSection, nextActionSection) {
		require.Equal(r.T, 1, strings.Count(r.ReadStateFile(), part), "want %q once in:\n%s", part, r.ReadStateFile())
	}
	require.NotContains(r.T, r.ReadStateFile(), "Recovered Todo projection")
}

const (
	passwordLine = "- The safe opens with hunter2."
	mergeLine    = "- Agents may merge."
	neverLine    = "- Agents must never merge."
	boxLine      = "- [ ] Someone has tasted the bread"
	rulesSection = "## Rules\n\n" + passwordLine + "\n" + mergeLine + "\n" + boxLine + "\n\n"
)

// ownersLines are the lines of prose in the file of newGoalWithRules.
var ownersLines = []string{
	`objective: "Small goal"`, "## Objective", "Small goal", "## Rules", passwordLine, mergeLine, boxLine,
	"## Next Action", rig.OriginalProse,
}

func newGoalWithRules(t *testing.T, hasFrontMatter bool) (*rig.MarkdownRig, authority.Head) {
	r := rig.NewMarkdown(t)
	r.EditFile(r.StatePath(), objectiveSection, objectiveSection+rulesSection)
	if !hasFrontMatter {
		writeStateFile(r, withoutFrontMatter(r.ReadStateFile()))
	}
	move := rig.CutoverMarkdown()
	move.HandoffMode = "hard_lease"
	r.Run(move)
	last := r.ChangeTodos(authority.KindSQLite, "later", 1)
	r.RunProject()
	return r, last
}

func withoutFrontMatter(text string) string { return text[strings.Index(text, "# Active Goal State"):] }

// todosOf returns the displayed Todo sections.
func todosOf(text string) string {
	return text[strings.Index(text, "## User Todo"):strings.Index(text, "## Next Action")]
}

func replacing(pairs ...string) func(string) string { return strings.NewReplacer(pairs...).Replace }

func cuttingAt(part string) func(string) string {
	return func(text string) string { return text[:strings.Index(text, part)] }
}

func writing(text string) func(string) string { return func(string) string { return text } }

type changeOfStateFile struct {
	edit        func(string) string // nil deletes the file
	thenProject bool
	thenType    string
	isRestored  bool
}

var changesOfStateFile = map[string]changeOfStateFile{
	"nothing":           {edit: replacing()},
	"other line ends":   {edit: replacing("\n", "\r\n")},
	"a line added":      {edit: replacing(mergeLine, mergeLine+"\n- Ask first.")},
	"a password erased": {edit: replacing(passwordLine+"\n", "")},
	"an order revoked":  {edit: replacing(mergeLine, neverLine)},
	"a box erased":      {edit: replacing(boxLine+"\n", "")},
	"a section erased":  {edit: replacing(rulesSection, "")},
	"a byte order mark": {edit: func(s string) string { return "\ufeff" + replacing(mergeLine, neverLine)(s) }},
	"a comment on top":  {edit: func(s string) string { return "<!-- mine -->\n" + replacing(passwordLine, "")(s) }},
	"rewritten": {edit: func(s string) string {
		return "# Bakery\n\n## Orders\n\n" + neverLine + "\n\n" + todosOf(s)
	}},
	"rewritten without Todos": {edit: writing("# Bakery\n\n" + neverLine + "\n")},
	"translated": {edit: func(s string) string {
		return "# Ziel\n\n## Regeln\n\n- Agenten dürfen nie mergen.\n\n" + todosOf(s) + "## Next Action\n\n- Nichts.\n"
	}},
	"reformatted": {edit: func(s string) string {
		return replacing(passwordLine+"\n", "", "- Agents", "* Agents", "- Nothing", "* Nothing")(withoutFrontMatter(s))
	}},
	"another front matter": {edit: func(s string) string {
		return "---\ntitle: Mine\n---\n\n" + replacing(rulesSection, "")(withoutFrontMatter(s))
	}},
	"the last line shortened": {edit: func(s string) string {
		return strings.TrimSuffix(replacing(rulesSection, "")(s), " yet.\n")
	}},
	"a Todo's id edited too":    {edit: replacing(passwordLine+"\n", "", "todo_id="+rig.LeasedTodoID, "todo_id=todo_x")},
	"purged, and typed into":    {edit: writing(remadeByLoopX), thenProject: true, thenType: "\n" + neverLine + "\n"},
	"blank, and typed into":     {edit: writing(markdown.BlankFile + neverLine + "\n")},
	"erased from Agent Todo on": {edit: cuttingAt("## Agent Todo")},
	"bodies left out": {edit: replacing(passwordLine+"\n"+mergeLine+"\n"+boxLine, "(... unchanged ...)",
		rig.OriginalProse, "(... unchanged ...)")},

	"cut inside a line":           {edit: cuttingAt(" with hunter2")},
	"cut between markers":         {edit: cuttingAt("- [ ] [P3] Wait")},
	"cut below the Todos":         {edit: cuttingAt("## Next Action")},
	"cut, and mended by project":  {edit: cuttingAt(" with hunter2"), thenProject: true},
	"cut, mended, and typed into": {edit: cuttingAt("## Rules"), thenProject: true, thenType: typedSection},

	"deleted":           {isRestored: true},
	"remade by project": {thenProject: true, isRestored: true},
	"emptied":           {edit: writing(""), isRestored: true},
	"filled with zeros": {edit: writing(strings.Repeat("\x00", 512)), isRestored: true},
	"only the Todos":    {edit: todosOf, isRestored: true},
	"remade by LoopX":   {edit: writing(remadeByLoopX), thenProject: true, isRestored: true},
	"remade by restore": {edit: writing(markdown.BlankFile), thenProject: true, isRestored: true},
}

func (c changeOfStateFile) apply(r *rig.MarkdownRig) (changed string) {
	if c.edit == nil {
		r.RemoveFiles(r.StatePath())
	} else {
		changed = c.edit(r.ReadStateFile())
		writeStateFile(r, changed)
	}
	if c.thenProject {
		r.RunProject()
		changed = r.ReadStateFile() + c.thenType
		writeStateFile(r, changed)
	}
	return changed
}

func listLines(text string) []string {
	return strings.Split(strings.NewReplacer("\r", "", "\ufeff", "").Replace(text), "\n")
}

var namedCopy = regexp.MustCompile(`of (\S+\.json), saved \d{4}-\d\d-\d\d `)

// readNamedCopies returns the state files in the saved copies that the notes name.
func readNamedCopies(r *rig.MarkdownRig, notes []cutover.Note) (text string) {
	for _, match := range namedCopy.FindAllStringSubmatch(fmt.Sprint(notes), -1) {
		text += string(r.ReadSavedFiles(match[1]).Files.State) + "\n"
	}
	return text
}

func TestSavedProseReturnsOnlyToAFileWithoutProse(t *testing.T) {
	t.Parallel()
	for name, change := range changesOfStateFile {
		for _, hasFrontMatter := range []bool{true, false} {
			for _, request := range []request.Request{rig.RollbackToMarkdown(), exportRequest()} {
				t.Run(fmt.Sprintf("%s, %s, front matter %t", name, request.Command, hasFrontMatter), func(t *testing.T) {
					t.Parallel()
					checkChangeOfStateFile(t, change, hasFrontMatter, request)
				})
			}
		}
	}
}

// previewAndRun accepts every hold of the preview.
func previewAndRun(r *rig.MarkdownRig, request request.Request) (preview, result cutover.Result) {
	request.Accept = nil
	request.OperationID = "notes"
	preview, err := r.TryDispatch(request)
	require.NotNil(r.T, preview.Plan, "no plan: %v", err)
	rig.AddAcceptances(&request, preview.Plan.Holds, "known")
	request.OperationID = ""
	return preview, r.Run(request)
}

func checkChangeOfStateFile(t *testing.T, change changeOfStateFile, hasFrontMatter bool, request request.Request) {
	r, last := newGoalWithRules(t, hasFrontMatter)
	original := listLines(r.ReadStateFile())
	changed := listLines(change.apply(r))

	preview, result := previewAndRun(r, request)

	r.AssertMarkdownMatches(last.Projection)
	written := listLines(r.ReadStateFile())
	lacksProse := false
	for _, line := range ownersLines {
		isLost := slices.Contains(original, line) && !slices.Contains(changed, line)
		if !isLost {
			continue
		}
		lacksProse = true
		assert.Equal(t, change.isRestored, slices.Contains(written, line), "has %q returned?", line)
		assert.Contains(t, listLines(readNamedCopies(r, preview.Plan.Notes)), line, "the preview names no copy with it")
		assert.Contains(t, listLines(readNamedCopies(r, result.Notes)), line, "the result names no copy with it")
	}
	for _, line := range append([]string{neverLine, "- Call the mill.", "- Ask first."}, ownersLines...) {
		if slices.Contains(changed, line) {
			assert.Contains(t, written, line, "the file has lost its own prose")
		}
	}
	if change.isRestored {
		assert.NotContains(t, fmt.Sprint(preview.Plan.Holds), "state_file_edited", "a stub has no edit")
		assert.NotContains(t, r.ReadStateFile(), "Recovered Todo projection")
	}
	if !lacksProse {
		assert.Empty(t, readNamedCopies(r, slices.Concat(preview.Plan.Notes, result.Notes)), "a false alarm")
	}
}

func TestLineTypedAmongTheTodosOfAStubHoldsTheRollback(t *testing.T) {
	t.Parallel()
	for _, typed := range []string{neverLine, rig.TypedTodo} {
		r := rig.NewPromotedMarkdown(t)
		r.ChangeTodos(authority.KindSQLite, "later", 1)
		writeStateFile(r, remadeByLoopX)
		r.RunProject()
		r.EditFile(r.StatePath(), rig.AgentRegionEnd, typed+"\n"+rig.AgentRegionEnd)

		r.RequireRefusal(rig.RollbackToMarkdown(), failure.KindRefused, "state_file_edited")
		r.RequireRefusal(exportRequest(), failure.KindRefused, "state_file_edited")
	}
}

func TestUnreadableStateFileIsReplacedOnlyUnderAHoldThatSaysSo(t *testing.T) {
	t.Parallel()
	r, _ := newGoalWithRules(t, true)
	r.EditFile(r.StatePath(), passwordLine, "- Caf\xe9")

	refusal := r.RequireRefusalWithoutChange(rig.RollbackToMarkdown(), failure.KindRefused, "state_file_edited")

	assert.Contains(t, refusal.Holds[0].Detail, "every later edit of its prose is undone")
}

// Copying a runtime root gives its files new times, in no particular order.
func TestCopiesOfAnEarlierMigrationGiveNoProse(t *testing.T) {
	t.Parallel()
	r, _ := newGoalWithRules(t, true)
	r.Run(rig.RollbackToMarkdown())
	earlier, err := filepath.Glob(r.Flow.Folder.Frozen("*/before-project-*.json"))
	require.NoError(t, err)
	require.NotEmpty(t, earlier)
	r.EditFile(r.StatePath(), passwordLine+"\n", "")
	r.Run(rig.CutoverMarkdown())
	for _, path := range earlier {
		require.NoError(t, os.Chtimes(path, time.Time{}, time.Now().Add(time.Hour)))
	}
	r.RemoveFiles(r.StatePath())

	_, err = r.TryRunAcceptingHolds(rig.RollbackRequest())

	require.NoError(t, err)
	assert.Contains(t, r.ReadStateFile(), mergeLine)
	assert.NotContains(t, r.ReadStateFile(), passwordLine)
}

func TestLostProseComesFromTheNewestCopy(t *testing.T) {
	t.Parallel()
	for name, newGoal := range map[string]func(*testing.T) *rig.MarkdownRig{
		"migrated":       rig.NewPromotedMarkdown,
		"moved by LoopX": newGoalOfLoopX,
		"moved twice": func(t *testing.T) *rig.MarkdownRig {
			r := rig.NewPromotedMarkdown(t)
			r.Run(rig.CutoverTo(authority.KindFile))
			r.Run(rig.CutoverTo(authority.KindSQLite))
			return r
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := newGoal(t)
			r.TypeProse()
			last := r.ChangeTodos(authority.KindSQLite, "newest", 1)
			r.RunProject()
			r.RemoveFiles(r.StatePath())

			r.Run(exportRequest())

			assert.Contains(t, r.ReadStateFile(), objectiveSection)
			assert.Contains(t, r.ReadStateFile(), rig.TypedProse)
			assert.NotContains(t, r.ReadStateFile(), rig.OriginalProse, "the owner had replaced that line")
			r.AssertMarkdownMatches(last.Projection)
		})
	}
}

func TestTruncationInTheLastTodoIsNoNewerWork(t *testing.T) {
	t.Parallel()
	r := rig.NewMarkdown(t)
	r.EditFile(r.StatePath(), "\n## Next Action", "  and send it to the mill\n\n## Next Action")
	r.FreezeAcceptingHolds()
	r.FinishMigration()
	truncateStateFileAt(r, " to the mill")

	_, err := r.TryRunAcceptingHolds(rig.RollbackRequest())

	require.NoError(t, err)
	assert.Contains(t, r.ReadStateFile(), "and send it to the mill", "the store's text of the Todo was lost")
}

// The row under the subheading is in the saved copy's prose, and also among the displayed Todos.
func TestLostProseComesBackWithEachTodoOnce(t *testing.T) {
	t.Parallel()
	for _, isStoreLost := range []bool{false, true} {
		t.Run(fmt.Sprint("store lost: ", isStoreLost), func(t *testing.T) {
			t.Parallel()
			r := rig.NewMarkdown(t)
			r.EditFile(r.StatePath(), "## Next Action\n", "### Later\n\n"+rig.FurtherTodo+"\n## Next Action\n")
			r.FreezeAcceptingHolds()
			r.FinishMigration()
			r.ChangeTodos(authority.KindSQLite, "later", 2)
			r.RemoveFiles(r.StatePath())
			r.RunProject()
			if isStoreLost {
				r.RemoveFiles(r.Flow.Place.Database())
			}

			_, err := r.TryRunAcceptingHolds(rig.RollbackRequest())

			require.NoError(t, err)
			requireOriginalProse(r)
			assert.Contains(t, r.ReadStateFile(), "Implement the parser, part 1", "the later commit was lost")
			assert.Equal(t, 1, strings.Count(r.ReadStateFile(), "todo_further"), "rows of that Todo")
		})
	}
}

func TestRollbackWithoutTheStoreBringsTheDeletedStateFileBack(t *testing.T) {
	t.Parallel()
	r := rig.NewPromotedMarkdown(t)
	original := r.ReadStateFile()
	r.RemoveFiles(r.StatePath(), r.Flow.Place.Database())

	_, err := r.TryRunAcceptingHolds(rig.RollbackRequest())

	require.NoError(t, err)
	assert.Equal(t, original, r.ReadStateFile())
}

func TestRollbackWithoutTheStoreNamesTheProseThatStaysOut(t *testing.T) {
	t.Parallel()
	r, _ := newGoalWithRules(t, true)
	r.EditFile(r.StatePath(), passwordLine+"\n", "")
	r.RemoveFiles(r.Flow.Place.Database())

	preview, result := previewAndRun(r, rig.RollbackRequest())

	assert.NotContains(t, r.ReadStateFile(), passwordLine)
	assert.Contains(t, readNamedCopies(r, preview.Plan.Notes), passwordLine)
	assert.Contains(t, readNamedCopies(r, result.Notes), passwordLine)
}
