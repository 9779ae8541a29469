package prose_test

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/internal/stores/prose"
)

const (
	frontMatter = "---\nstatus: active\nobjective: \"Bake\"\nupdated_at: 1\n---\n"
	title       = "\n# Bakery\n\n"
	nonGoals    = "## Non-Goals\n\n- Never switch the cold room off.\n\n```sh\nmake bread\n```\n\n"
	todos       = "## Agent Todo\n\n- [ ] Fix the oven\n  <!-- loopx:todo todo_id=todo_oven status=open -->\n\n"
	nextAction  = "## Next Action\n\n- Fix the oven.\n- Then the door.\n"
	saved       = frontMatter + title + nonGoals + todos + nextAction
	stub        = "---\ngoal_id: \"bakery\"\n---\n\n" + prose.LoopXStub + "\n\n## Agent Todo\n"
)

func compare(live string, copies ...string) prose.Comparison {
	var versions []prose.Copy
	for _, text := range copies {
		versions = append(versions, prose.Copy{State: []byte(text)})
	}
	return prose.Compare([]byte(live), versions)
}

func edit(pairs ...string) string { return strings.NewReplacer(pairs...).Replace(saved) }

func TestEditedProseIsNotLost(t *testing.T) {
	for name, c := range map[string]struct {
		live        string
		isShortened bool
	}{
		"unchanged":                 {saved, false},
		"line ends":                 {edit("\n", "\r\n"), false},
		"every sentence":            {edit("Bake\"", "Sell\"", "Never", "Do", "oven.", "van.", "Then", "Or"), false},
		"a line deleted":            {edit("- Never switch the cold room off.\n", ""), false},
		"a key deleted":             {edit("objective: \"Bake\"\n", ""), false},
		"the last line shortened":   {edit("Then the door.", "Then"), false},
		"no last line end":          {strings.TrimSuffix(saved, "\n"), false},
		"the Todos deleted":         {edit(todos, ""), false},
		"the last line deleted":     {edit("- Then the door.\n", ""), true},
		"the last section deleted":  {edit(nextAction, ""), true},
		"an inner section deleted":  {edit(nonGoals, ""), true},
		"all but the front matter":  {frontMatter + "\n# New\n\n" + todos, true},
		"pasted back into the stub": {saved + "\n" + prose.LoopXStub + "\n", false},
		"a byte order mark":         {"\ufeff" + saved, false},
		"that, and every sentence":  {"\ufeff" + edit("Never", "Do", "make", "buy", "oven.", "van.", "Then", "Or"), false},
		"a comment on top":          {"<!-- markdownlint-disable -->\n" + edit("Never", "Do"), false},
		"no front matter":           {edit(frontMatter, "", "Never", "Do"), true},
		"another front matter":      {edit(frontMatter, "---\ntitle: Mine\n---\n"), true},
		"that of a blank file":      {edit(frontMatter, "---\nstatus: active\nowner_mode: goal\n---\n"), false},
	} {
		found := compare(c.live, saved)
		assert.Nil(t, found.Restored, "%s: nothing may come back", name)
		assert.Equal(t, c.isShortened, found.IsShortened, "%s: is it shortened?", name)
	}
}

func TestLostProseIsRestored(t *testing.T) {
	const typed = "## Suppliers\n\n```sh\ncall mill\n```\n"
	for name, c := range map[string]struct{ live, want string }{
		"empty":         {"", saved},
		"zeros":         {strings.Repeat("\x00", 64), saved},
		"stub":          {stub, saved},
		"only Todos":    {todos, saved},
		"new section":   {stub + "\n" + typed, saved + "\n" + typed},
		"no heading":    {"Call the mill.\n", edit(title, title+"Call the mill.\n\n")},
		"known section": {stub + "## Non-Goals\n- No credit.\n", edit(nonGoals, nonGoals+"- No credit.\n\n")},
		"next action":   {stub + "## Next Action\n\n- Go.\n", edit("- Fix the oven.\n", "- Go.\n\n- Fix the oven.\n")},
		"shorter line":  {stub + "## Non-Goals\n- Never switch\n", edit(nonGoals, nonGoals+"- Never switch\n\n")},
		"same headings": {title + "## Non-Goals\n\n## Next Action\n\n- Fix the oven.\n", saved},
		"open fence":    {stub + "## Suppliers\n\n```\ncall\n", saved},
		"blank file": {
			prose.BlankFile,
			edit("updated_at: 1\n", "updated_at: 1\nowner_mode: goal\n"),
		},
		"new values": {
			strings.Replace(stub, "---\n\n", "objective: Sell\nupdated_at: 2\n---\n\n", 1),
			edit("objective: \"Bake\"\nupdated_at: 1", "# objective: \"Bake\"\nobjective: Sell\nupdated_at: 2"),
		},
		"cut after a line was shortened": {
			strings.TrimSuffix(edit(" the cold room off.", ""), " door.\n"),
			edit(nonGoals, nonGoals+"- Never switch\n\n"),
		},
		"cut after an edit": {
			strings.TrimSuffix(edit("updated_at: 1", "updated_at: 2"), " door.\n"),
			edit("updated_at: 1", "updated_at: 2"),
		},
	} {
		assert.Equal(t, c.want, string(compare(c.live, saved).Restored), name)
	}
}

func TestRestoredFileKeepsItsLineEnds(t *testing.T) {
	crlf := strings.NewReplacer("\n", "\r\n").Replace
	found := compare(stub+"\n## Suppliers\n\n- Mill\n", crlf(saved))
	assert.Equal(t, crlf(saved+"\n## Suppliers\n\n- Mill\n"), string(found.Restored))
}

func TestFileWithoutFrontMatter(t *testing.T) {
	const plain = "# Bakery\n\nBake.\n\n" + todos
	assert.Equal(t, plain, string(compare(todos, plain).Restored), "remade by project")
	assert.Nil(t, compare("# Bakery\n\nSell.\n\n"+todos, plain).Restored, "edited")
	assert.Nil(t, compare("Sell.\n\n"+todos, "Bake.\n\n"+todos).Restored, "its only line edited")
}

// Only a cut at the end of a line after the Todos looks like an edit. Inside the front matter, it cannot be parsed.
func TestEveryTruncationIsRestoredOrNamed(t *testing.T) {
	for n := len(frontMatter); n < len(saved)-1; n++ {
		found := compare(saved[:n], saved)
		isAfterTodos := n >= len(strings.TrimSpace(frontMatter+title+nonGoals+todos))
		isAtLineEnd := saved[n] == '\n' || saved[n-1] == '\n'
		if isAfterTodos && isAtLineEnd {
			require.True(t, found.IsShortened, "no note for:\n%s", saved[:n])
		} else {
			require.Equal(t, saved, string(found.Restored), "cut to:\n%s", saved[:n])
		}
	}
}

func TestTruncatedCopyShowsALossThatProjectHasHidden(t *testing.T) {
	const truncated = frontMatter + title
	const repaired = truncated + todos
	assert.Nil(t, compare(repaired, saved).Restored, "without that copy, it looks like an edit")
	assert.Equal(t, saved, string(compare(repaired, saved, truncated, repaired).Restored))
	assert.Nil(t, compare(edit("Never", "Always"), saved, truncated).Restored, "the owner has put the prose back")
}
