//go:build interop && linux

package interop

import (
	"encoding/json"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/canonical"
	"github.com/loopx-project/loopx-migrate/internal/format/head"
	"github.com/loopx-project/loopx-migrate/internal/goal/storeops"
	"github.com/loopx-project/loopx-migrate/internal/goal/stores"
	"github.com/loopx-project/loopx-migrate/internal/loopx"
	"github.com/loopx-project/loopx-migrate/internal/store/driver"
)

func TestRehearsalFindsValuesThatAllStoresListWrongly_Slow(t *testing.T) {
	t.Parallel()
	d, todo := newUntidyGoal(t)
	fenced := d.ask("todo", "add", "--role", "agent", "--text", "[P2] Build", "--note", "Run:\n```\nmake\n```").
		OK(t).Str("todo_id")
	faulty := loopxThatChangesAnswers(t, `for todo in answer.get("todos", []):
        if "\x60\x60\x60\n" in todo.get("note", ""): del todo["note"]
        if "note" in todo: todo["note"] = todo["note"].split("\n")[0]
        if "required_write_scopes" in todo:
            todo["required_write_scopes"] = ",".join(todo["required_write_scopes"]).split(",")`)

	a, report := d.rehearsesWith(t, faulty, "legacy,file")

	a.Want(t, 4)
	var found []string
	for _, v := range report.Verdicts {
		for _, d := range v.Differences {
			found = append(found, v.Check+" "+d.TodoID+"."+d.Field)
		}
	}
	for _, value := range []string{todo + ".note", fenced + ".note", todo + ".required_write_scopes"} {
		assert.Contains(t, found, "loopx_reads "+value)
	}
}

// commandsWithOddValues give each flag a value that is not in its normal form.
var commandsWithOddValues = [][]string{
	{"add", "--role=agent", "--text=[p2-review]  Sand\u00a0the\ndoor" + strings.Repeat(" 梯子 and more", 60),
		"--note=token=abc in /home/me/x\n```\nmake\n```", "--action-kind=Paint", "--task-domain=Hall",
		"--required-write-scope=src/*.{ts,tsx}", "--required-write-scope=docs/**", "--required-capability=Web-Search",
		"--target-capability=Z Ray", "--target-capability=a", "--excluded-agent=zed", "--excluded-agent=agent-north"},
	{"add", "--role=agent", "--text=Fetch", "--task-repository=https://GitHub.com/Acme/Shop.git", "--claimed-by=ZED",
		"--required-decision-scope=Production:Goal:Release", "--continuation-policy=independent_handoff",
		"--explore-result-node-ref=b", "--explore-result-node-ref=a", "--capability-binding-ref=tool:crane"},
	{"add", "--role=agent", "--text=Test", "--validation-command=true  &&  true", "--validation-label=a\nb"},
	{"add", "--role=agent", "--text=Watch", "--task-class=continuous_monitor", "--cadence=1D", "--watch-only",
		"--target-key=Shop Door", "--next-due-at=2020-01-01T01:00:00+01:00", "--expires-at=2099-01-01T00:00:00.5Z"},
	{"add", "--role=agent", "--text=Wait", "--status=deferred", "--resume-when=resume_at:2099-01-01T01:00:00.50+01:00"},
	{"add", "--role=agent", "--text=Merge", "--status=deferred", "--resume-when=PR_merged:Acme/Shop#7"},
	{"add", "--role=user", "--text=Approve", "--task-class=user_gate", "--global-gate",
		"--decision-scope=Production:Goal:Release"},
	{"add", "--role=user", "--text=Choose", "--task-class=user_action", "--bound-agent=ZED"},
	{"update", "--todo-id=", "--agent-id=zed", "--excluded-agent=zed", "--excluded-agent=agent-north",
		"--required-capability=Web-Search", "--task-repository=git@GitHub.com:Acme/Shop.git", "--evidence=a\n\tb"},
	{"update", "--todo-id=", "--agent-id=zed", "--status=deferred", "--reason=a\n\tb",
		"--resume-when=resume_at:2099-01-01T01:00:00.50+01:00", "--required-decision-scope=Production:Goal:Release"},
	{"complete", "--todo-id=", "--agent-id=zed", "--evidence=a\n\tb", "--note=a  b", "--no-follow-up"},
	{"complete", "--todo-id=", "--agent-id=zed", "--evidence=a", "--next-agent-todo=[p1]  Go\non",
		"--next-excluded-agent=zed", "--next-excluded-agent=agent-north", "--next-required-capability=Web-Search"},
}

func TestSoundReleasesListUntidyValuesAsTheyStoreThem_Slow(t *testing.T) {
	t.Parallel()
	for release := range strings.FieldsSeq("1.1.0 1.2.0 1.2.4 1.3.0 1.4.2 2.0.0 2.1.1") {
		t.Run(release, func(t *testing.T) {
			d := newUntidyStore(t, release)
			place, err := authority.NewPlace(d.runtime(), goalID)
			require.NoError(t, err)
			ref := (&storeops.Goal{Place: place}).Ref(authority.KindSQLite, driver.AccessReadOnly)
			now, err := storeops.Query(t.Context(), stores.Opener{}, ref, authority.History.Load)
			require.NoError(t, err)
			var reply loopx.Reply
			require.NoError(t, json.Unmarshal([]byte(d.ask("todo", "list").OK(t).Stdout), &reply))

			listed := reply.Listed()
			for _, todo := range head.Of(now.Projection).Todos {
				shown := listed[todo.TodoID]
				assert.Empty(t, loopx.FindMislistedFields(canonical.MapOf(todo.Text), shown),
					"stored %s\nlisted %s", todo.Text, shown.Spell())
			}
		})
	}
}

func newUntidyStore(t *testing.T, release string) *installedGoal {
	d := newInstalledGoal(t, release)
	d.ask("register-agent", "--agent-id", "zed", "--execute").OK(t)
	d.ask("handoff-mode", "set", "--mode", "soft_claim").OK(t)
	if release < "1.4" {
		cutover := cutoverTo("sqlite:", "--writers-stopped", "--no-loopx-check")
		if release < "1.2" {
			cutover = withAccepted(cutover, "loopx_0_5_1_seen")
		}
		d.execute(cutover...).OK(t)
	}
	for _, command := range commandsWithOddValues {
		command = slices.Clone(command)
		if command[1] == "--todo-id=" {
			command[1] += d.addTodo().OK(t).Str("todo_id")
		}
		d.ask(append([]string{"todo"}, command...)...).OK(t)
	}
	return d
}
