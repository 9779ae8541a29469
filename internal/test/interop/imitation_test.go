//go:build interop && linux

package interop

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/loopx-project/loopx-migrate/internal/system/pathname"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture/clitest"
)

// laterRelease is the release that laterLoopX imitates.
const laterRelease = "2.4.1"

// laterLoopX returns the program of a private installation that imitates LoopX 2.4.1, and may be given the hook.
//
// It lacks what cannot be derived from 2.1.1: the lease that comes with a claim, the saved file of a turn's decision,
// monitors with a scope, todo list --include-archived, and the conversion of pause values.
func laterLoopX(t testing.TB) string {
	t.Helper()
	loopx, site := privateCopyOf(t, packaged)
	upgradeToLater(t, site)
	return loopx
}

// laterBehaviour lists the functions of testdata/imitation.py by the module that each one changes.
var laterBehaviour = map[string][]string{
	"cli_runtime.py":                                    {"refer_to_listed_todos", "deliver_turn_by_reference"},
	"control_plane/effect_runtime.py":                   {"offer_stdio_transport"},
	"control_plane/projects/registry_codec.py":          {"refuse_pause_values"},
	"control_plane/todos/list_readback.py":              {"refuse_markdown"},
	"control_plane/todos/machine_section_projection.py": {"shorten_state_file"},
	"control_plane/work_items/attention_queue.py":       {"isolate_unavailable_goals"},
	"control_plane/work_items/context_readback.py":      {"send_part_of_decision"},
}

// archivesAtThirteen archives the oldest done Todos of a role in the commit that completes the thirteenth.
const archivesAtThirteen = `const doneBefore = (head.head.todos as JsonObject[]).filter((old) => old.status === "done" &&
    old.archive_state === "active" && old.role === target.todo.role && !mutations.some((m) => m.todo?.todo_id === old.todo_id));
  if (changed && doneBefore.length >= 12) {
    doneBefore.sort((a, b) => String(a.updated_at).localeCompare(String(b.updated_at)));
    for (const old of doneBefore.slice(0, -9)) mutations.push({kind: "todo_upsert", todo: {...old, archive_state: "archive"}});
  }
  `

// keepsDeclaredFields keeps the head's list of Todo fields if the Todos need no other.
const keepsDeclaredFields = `{...coordinationTodoReadModel(nextTodos, readModel.schema_version),
  ...nextTodos.every((todo) => Object.keys(todo).every((key) => readModel.contract_fields.includes(key))) && {contract_fields: readModel.contract_fields}}`

// servesStdio is the entry file of the stdio transport.
const servesStdio = `import {createInterface} from "node:readline";
import {effectRuntimeErrorPayload} from "./effect_runtime_errors.ts";
import {createEffectRuntimeHandlers, dispatchEffectRuntimeMethod} from "./effect_runtime_handlers.ts";

const handlers = createEffectRuntimeHandlers({fingerprint: process.argv[2], requestShutdown() {}});
for await (const line of createInterface({input: process.stdin})) {
  const {request_id, method, params} = JSON.parse(line);
  const outcome = await dispatchEffectRuntimeMethod(handlers, method, params).then(
    (result) => ({ok: true, result}), (error) => ({ok: false, error: effectRuntimeErrorPayload(error)}));
  console.log(JSON.stringify({schema_version: "loopx_effect_runtime_response_v1", request_id, ...outcome}));
}
`

// upgradeToLater turns the private installation of 2.1.1 in a site-packages folder into the imitation. It leaves a
// real release alone that has the stdio transport, and so is 2.4.0 or later.
func upgradeToLater(t testing.TB, site string) {
	t.Helper()
	if pathname.Exists(filepath.Join(site, "loopx", "control_plane", "effect_runtime_stdio.ts")) {
		return
	}
	const commitsCompletion = "return commitTerminalResult(store, input, requestSha, head, result, mutations,"
	in := func(path string) string { return filepath.Join(site, "loopx", path) }
	for path, pairs := range map[string][]string{
		"control_plane/effect_runtime.py":        {"_BYTES = 2 * 1024 * 1024", "_BYTES = 8 * 1024 * 1024"},
		"control_plane/effect_runtime_server.ts": {"_BYTES = 2 * 1024 * 1024", "_BYTES = 8 * 1024 * 1024"},
		"control_plane/todos/machine_region.py":  {"or legacy_continuation", `or legacy_continuation or content.startswith("<!-- loopx:todo-archive-pointer ")`},
		"control_plane/work_items/context_readback.py": {`{"packet": payload}`, `dict(packet=payload)`,
			`"hook_dispatch": hook_dispatch,`, `"hook_dispatch": hook_dispatch, "source_context": dict(runtime_root=str(runtime_root.resolve()), goal_id=goal_id),`},
		"control_plane/coordination/todo_terminal_lifecycle.ts": {commitsCompletion, archivesAtThirteen + commitsCompletion},
		"control_plane/work_items/task_lease_acquire_decision.ts": { // only leases in one worktree conflict
			"!writeScopesOverlap(command.write_scopes, other.write_scopes)) continue;", "!sameCheckout) continue;",
			`"write_scope_conflict"`, `"workspace_lease_conflict"`},
		"control_plane/coordination/coordination_projection.ts": {
			"coordinationTodoReadModel(nextTodos, readModel.schema_version)", keepsDeclaredFields,
			`  ["completion_receipt_id"],`, `  ["completion_receipt_id"], ["material_change_scope", "material_change_scope_generations"],`},
	} {
		replaceIn(t, in(path), pairs...)
	}
	const fields = `"material_change_generation", "material_change_scope", "material_change_scope_generations",`
	rewriteFiles(t, in("control_plane/coordination/coordination_state_contract*"),
		strings.NewReplacer(`"material_change_generation",`, fields, `'material_change_generation',`, fields).Replace)

	script, err := os.ReadFile(filepath.Join("testdata", "imitation.py"))
	clitest.Must(t, err)
	clitest.Must(t, os.WriteFile(in("imitation.py"), script, 0o644))
	clitest.Must(t, os.WriteFile(in("control_plane/effect_runtime_stdio.ts"), []byte(servesStdio), 0o644))
	for path, changes := range laterBehaviour {
		for _, change := range changes {
			rewriteFiles(t, in(path), func(source string) string {
				return source + "\nimport sys, loopx.imitation\nloopx.imitation." + change + "(sys.modules[__name__])\n"
			})
		}
	}
	renameRelease(t, site, packaged, laterRelease)
}

// unlistedRelease is missing from the table of releases, which otherwise treats it as laterRelease.
const unlistedRelease = laterRelease + "rc1"

// unlistedLoopX is laterLoopX under a name that gets a trial.
func unlistedLoopX(t testing.TB) string {
	t.Helper()
	loopx, site := privateCopyOf(t, packaged)
	upgradeToLater(t, site)
	renameRelease(t, site, laterRelease, unlistedRelease)
	return loopx
}

func renameRelease(t testing.TB, site, from, to string) {
	t.Helper()
	replaceIn(t, filepath.Join(site, "loopx", "__init__.py"), `"`+from+`"`, `"`+to+`"`)
	record := filepath.Join(site, "loopx-"+to+".dist-info")
	clitest.Must(t, os.Rename(filepath.Join(site, "loopx-"+from+".dist-info"), record))
	replaceIn(t, filepath.Join(record, "METADATA"), "\nVersion: "+from, "\nVersion: "+to)
}

// rewriteFiles applies change to the files that match a pattern, and requires that it alters at least one.
func rewriteFiles(t testing.TB, pattern string, change func(string) string) {
	t.Helper()
	paths, err := filepath.Glob(pattern)
	clitest.Must(t, err)
	altered := false
	for _, path := range paths {
		old, err := os.ReadFile(path)
		clitest.Must(t, err)
		if text := change(string(old)); text != string(old) {
			clitest.Must(t, os.WriteFile(path, []byte(text), 0o600))
			altered = true
		}
	}
	if !altered {
		t.Fatalf("nothing to change in %s", pattern)
	}
}

// addDoneRows writes n done Todos, and an open one with a long text, into the state file of a Goal in Markdown.
func (s *movedGoal) addDoneRows(n int) {
	rows := "- [ ] [P2] " + strings.Repeat("Sweep the yard. ", 12) + "The end.\n  <!-- loopx:todo todo_id=todo_long status=open task_class=advancement_task -->\n"
	for i := range n {
		rows += fmt.Sprintf("- [x] [P2] Chore %d\n  <!-- loopx:todo todo_id=todo_chore%02d status=done task_class=advancement_task no_followup=true -->\n", i, i)
	}
	replaceIn(s.t, s.stateFile(), "## Agent Todo\n\n", "## Agent Todo\n\n"+rows)
}

func (s *movedGoal) stateText() string {
	text, err := os.ReadFile(s.stateFile())
	clitest.Must(s.t, err)
	return string(text)
}

// A test with the imitation proves nothing if the imitation still behaves as 2.1.1.
func TestImitationDiffersFromTheNewestRelease_Slow(t *testing.T) {
	t.Parallel()
	d := markdownScene(t)
	d.addDoneRows(12)
	d.release, d.path = laterRelease, laterLoopX(t)
	requireTexts(t, d.ask("todo", "list").Text, "Canonical authority is required")
	d.move(cutoverTo("sqlite:", "--writers-stopped")...)
	clear(d.todos) // the oldest are about to be archived
	d.works("sqlite_v0")
	requireTexts(t, d.stateText(), "archived_count=3 active_done_omitted=5", "todo_id=todo_long omitted_fields=text", "...\n")
	requireTexts(t, d.ask("todo", "list").OK(t).Text, `"$ref"`, "The end.")
	turn := d.releaseArgv(d.path, "quota", "should-run", "--agent-id", "agent-north")
	testHost(t).With("LOOPX_CONTEXT_DELIVERY=").RunJSON(turn...).Want(t, 0, "total_bytes").WantAbsent(t, "should_run")
	testHost(t).With("LOOPX_CONTEXT_DELIVERY=off").RunJSON(turn...).Want(t, 0, `"should_run":true`)
	testHost(t).With("LOOPX_EFFECT_RUNTIME_TRANSPORT=stdio").RunJSON(d.releaseArgv(d.path, "todo", "list")...).OK(t)
	replaceIn(t, d.registry(), `"status": "active"`, `"status": "paused"`)
	requireTexts(t, d.ask("todo", "list").Text, "authority-archive upgrade")
}

func requireTexts(t testing.TB, got string, wanted ...string) {
	t.Helper()
	for _, text := range wanted {
		if !strings.Contains(got, text) {
			t.Fatalf("%q is missing from:\n%.6000s", text, got)
		}
	}
}
