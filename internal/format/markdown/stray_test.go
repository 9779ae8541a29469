package markdown

import (
	"reflect"
	"strings"
	"testing"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/format/head"
)

const bakery = `## Agent Todo

- [ ] Fix the oven
  <!-- loopx:todo todo_id=todo_oven status=open task_class=advancement_task -->
- [ ] Order more yeast

## Next Action
`

func bakeryFiles(replace ...string) Files {
	return Files{Goal: "bakery", State: []byte(strings.NewReplacer(replace...).Replace(bakery))}
}

func projected(t *testing.T, files Files) authority.Canonical {
	t.Helper()
	projection, err := Inspect(files, caseClock).Projection()
	if err != nil {
		t.Fatal(err)
	}
	return projection
}

func TestStrayWork(t *testing.T) {
	const row = "- [ ] New\n  <!-- loopx:todo todo_id=todo_new status=open -->\n"
	imported, newest := projected(t, bakeryFiles()), projected(t, bakeryFiles("status=open", "status=blocked note=parts"))
	oven := Stray{Changed: []string{"todo_oven"}}
	for name, c := range map[string]struct {
		files Files
		want  Stray
	}{
		"lagging":   {bakeryFiles(), Stray{}},
		"line ends": {bakeryFiles("\n", "\r\n"), Stray{}},
		"prose":     {bakeryFiles("Action\n", "Action\n- [ ] Call the mill\n"), Stray{}},
		"example":   {bakeryFiles("## Next", "```\n"+row+"```\n## Next"), Stray{}},
		"added":     {bakeryFiles("- [ ] Fix", row+"- [ ] Fix"), Stray{Added: []string{"todo_new"}}},
		"completed": {bakeryFiles("status=open", "status=done"), oven},
		"claimed":   {bakeryFiles("status=open", "status=open claimed_by=ana"), oven},
		"reworded":  {bakeryFiles("the oven", "the door"), oven},
	} {
		if got := StrayWork(c.files, caseClock, newest, imported); !reflect.DeepEqual(got, c.want) {
			t.Errorf("%s: %+v, want %+v", name, got, c.want)
		}
	}
}

func TestDerivedIDSurvivesArchivingTheRowAbove(t *testing.T) {
	h := head.Of(projected(t, bakeryFiles("status=open", "status=done")))
	oven := h.Todos.Of("todo_oven")
	oven.SetText("archive_state", "archive")
	h.Todos.Put("todo_oven", oven.Spell())
	back, err := Return(bakeryFiles(), h.Spell(), nil, caseClock)
	if err != nil || !strings.Contains(string(back.State), "todo_id=todo_75198af37e0e") { // as LoopX 2.1.1 lists it
		t.Errorf("%v\n%s", err, back.State)
	}
}
