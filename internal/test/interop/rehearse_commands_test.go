//go:build interop && linux

package interop

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/internal/evidence"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture/clitest"
)

// commandFault is a change to one of LoopX's commands, which is the same on every store. It applies to 2.1.1 and 1.4.2.
type commandFault struct {
	storeFault
	// The screen must name the command, a Todo whose id matches todo, and the field.
	command, todo, field string
}

func commandSlip(command, name, todo, field, module string, edits ...string) commandFault {
	return commandFault{fault("", name, "", edits...).in(module), command, todo, field}
}

const (
	archiveAgent  = "todo archive-completed --role agent"
	archiveUser   = "todo archive-completed --role user"
	withSuccessor = "todo complete --next-agent-todo"
	withClaim     = "task-lease transfer --transfer-claim"

	addedTodo = "todo_[0-9a-f]+"

	selectModule = "todo_archive_selection.ts"
	finishModule = "todo_terminal_lifecycle.ts"
	leaseRules   = "../work_items/task_lease_lifecycle_decision.ts"

	createdTodo      = `mutations: [{kind: "todo_upsert", todo: created}],`
	updatedTodo      = `mutations: [{kind: "todo_upsert", todo: next, clear_fields: clearFields},`
	claimedTodo      = `claimed_by: authority.owner, updated_at: updatedAt`
	endedLease       = `...(released === null ? [] : [{kind: "lease_upsert" as const, lease: released}]),`
	newExpiry        = `expires_at: utcIsoformat(new Date(at.valueOf() + command.ttl_seconds! * 1000))};`
	releaseStatement = `if (command.operation === "release") return releasedTaskLeaseRecord(lease, at);`
	archivedRecord   = `todo: {...todo, archive_state: "archive", updated_at: updatedAt},`
)

// commandFaults are model-chosen, with knowledge of the checks. Those of one group are in different commands, and
// share a rehearsal.
var commandFaults = [][]commandFault{{
	commandSlip(archiveAgent, "unfinished Todos are archived", "todo_sample_deferred|todo_sample_done_.", "archive_state",
		selectModule, `todo.status === "done")`, `(todo.status === "done" || todo.status === "deferred"))`),
	commandSlip(archiveUser, "a standing decision is archived", "todo_sample_.*", "archive_state",
		selectModule, `role === "user"`+"\n", `false`+"\n"),
	commandSlip("todo add", "the note is lost", addedTodo, "note",
		"todo_create.ts", createdTodo, `mutations: [{kind: "todo_upsert", todo: {...created, note: null}}],`),
	commandSlip("task-lease renew", "the expiry stays", addedTodo, "lease.expires_at",
		leaseRules, newExpiry, `...(command.operation === "renew" ? {} : {`+strings.TrimSuffix(newExpiry, ";")+`)};`),
	commandSlip("task-lease transfer", "the epoch stays", "todo_sample_to_transfer", "lease.lease_epoch",
		leaseRules, `lease_epoch: lease.lease_epoch + 1,`, `lease_epoch: lease.lease_epoch,`),
	commandSlip("todo update", "the write scopes are lost", "todo_sample_to_update", "required_write_scopes",
		"todo_update.ts", updatedTodo, strings.Replace(updatedTodo, "next,", "{...next, required_write_scopes: []},", 1)),
	commandSlip("todo supersede", "the replacement is not named", "todo_sample_to_supersede", "superseded_by",
		finishModule, `if (successorIds.length > 0) next.superseded_by = successorIds[0];`, ``),
	commandSlip("todo complete", "the agent's other leases end", "todo_sample_mine", "lease.status",
		finishModule, endedLease, endedLease+`...[...projection.leases.values()].filter(l => input.requested_no_followup &&
			l.todo_id === "todo_sample_mine").map(l => ({kind: "lease_upsert" as const, lease: {...l, status: "released"}})),`),
	commandSlip(withSuccessor, "the successor inherits its author", addedTodo, "created_by",
		"todo_successor_derivation.ts", `"created_by", actor)`, `"created_by", predecessor.created_by)`),
}, {
	commandSlip(archiveAgent, "the limit is ignored", "todo_sample_done_.", "archive_state",
		selectModule, `Math.max(0, completed.length - maxActiveDone),`, `completed.length,`),
	commandSlip("todo claim", "the note is overwritten", addedTodo, "note",
		"todo_claim.ts", claimedTodo, `note: "claimed", `+claimedTodo),
	commandSlip("task-lease acquire", "an earlier epoch is used again", "todo_sample_to_acquire", "lease.lease_epoch",
		"../work_items/task_lease_acquire_decision.ts", `lease_epoch: (lease?.lease_epoch ?? 0) + 1,`, `lease_epoch: 1,`),
	commandSlip("task-lease release", "the write scopes are lost", "todo_sample_to_release", "lease.write_scopes",
		leaseRules, releaseStatement,
		strings.Replace(releaseStatement, "(lease, at)", "({...lease, write_scopes: []}, at)", 1)),
	commandSlip(withClaim, "the claim stays", "todo_sample_to_hand_over", "claimed_by",
		"task_lease_lifecycle.ts", `as const, todo: claim.todo}`, `as const, todo: todo!}`),
	commandSlip(withSuccessor, "the successor is not linked", addedTodo, "unblocks_todo_id",
		"todo_successor_derivation.ts", `command === "complete" ? predecessorId :`, `command === "complete" ? null :`),
	commandSlip("todo complete", "the evidence is lost", addedTodo, "evidence",
		finishModule, `...(input.evidence === null ? {} :`,
		`...(input.requested_no_followup || input.evidence === null ? {} :`),
	commandSlip("todo update --status blocked", "the reason is lost", "todo_sample_to_block", "reason",
		"todo_update_intent.ts", `else next[field] = value;`, `else if (field !== "reason") next[field] = value;`),
}, {
	commandSlip(archiveAgent, "the newest are archived", "todo_sample_done_.|"+addedTodo, "archive_state",
		selectModule, `return compareTodoPresentation(left, right);`, `return compareTodoPresentation(right, left);`),
	commandSlip("todo supersede", "the lease stays active", "todo_sample_to_supersede", "lease.status",
		finishModule, endedLease, strings.Replace(endedLease, "null ?", `null || input.command === "supersede" ?`, 1)),
	commandSlip(withSuccessor, "the successor goes to nobody", addedTodo, "claimed_by",
		finishModule, `if (todo.role === "agent" && completionPolicy !== null &&`+"\n", `if (true ||`+"\n"),
	commandSlip("todo add", "an expired lease disappears", "todo_sample_expired", "the whole lease",
		"todo_create.ts", createdTodo,
		strings.Replace(createdTodo, "}],", `}, {kind: "lease_remove", todo_id: "todo_sample_expired"}],`, 1)),
	commandSlip("task-lease transfer", "the length is taken for minutes", "todo_sample_to_transfer", "lease.expires_at",
		leaseRules, `command.ttl_seconds! * 1000`, `command.ttl_seconds! * (command.operation === "renew" ? 1 : 60) * 1000`),
	commandSlip("todo update", "the title stays", "todo_sample_to_update", "title",
		"todo_update_intent.ts", `Object.assign(next, priorityUpdate);`,
		`Object.assign(next, priorityUpdate, {title: todo.title});`),
	commandSlip("task-lease release", "the time of the change stays", "todo_sample_to_release", "lease.updated_at",
		leaseRules, `released_at: utcIsoformat(at), updated_at: utcIsoformat(at)`, `released_at: utcIsoformat(at)`),
}, {
	commandSlip(archiveAgent, "the last change counts for the completion", "todo_sample_done_.", "archive_state",
		"todo_presentation.ts", `return typeof value.completed_at === "string"`, `return false`),
	commandSlip(archiveUser, "the evidence is lost", "todo_sample_answered_.", "evidence",
		"todo_archive.ts", archivedRecord, `todo: {...todo, archive_state: "archive", updated_at: updatedAt,
			...(input.role === "user" ? {evidence: null} : {})},`),
	commandSlip("todo complete", "the time of completion is wrong", addedTodo, "completed_at",
		finishModule, `completed_at: todo.completed_at ?? updatedAt,`, `completed_at: "2001-01-01T00:00:00Z",`),
	commandSlip("task-lease renew", "the epoch rises", addedTodo, "lease.lease_epoch",
		leaseRules, `version: next.version, updated_at:`,
		`...(command.operation === "renew" ? {lease_epoch: next.lease_epoch + 1} : {}), version: next.version, updated_at:`),
	commandSlip("task-lease release", "the time of release is wrong", "todo_sample_to_release", "lease.released_at",
		leaseRules, `released_at: utcIsoformat(at),`, `released_at: lease.acquired_at,`),
	commandSlip("task-lease acquire", "a new lease has a time of release", addedTodo, "lease.released_at",
		"../work_items/task_lease_acquire_decision.ts", `acquired_at: at,`, `acquired_at: at, released_at: at,`),
	commandSlip(withClaim, "the new owner counts as the actor", "todo_sample_to_hand_over", "last_actor_agent_id",
		"lease_claim_transfer.ts", `last_actor_agent_id: owner`, `last_actor_agent_id: target`),
}}

// valueFaults show only with the flags and the values that agents give.
var valueFaults = []commandFault{
	commandSlip("todo add", "the write scopes are dropped", addedTodo, "required_write_scopes",
		"todo_create.ts", createdTodo, strings.Replace(createdTodo, "created", "{...created, required_write_scopes: []}", 1)),
	commandSlip("todo complete", "the evidence is cut", addedTodo, "evidence",
		finishModule, `{evidence: input.evidence}),`,
		`{evidence: input.evidence.slice(0, input.requested_no_followup ? 200 : undefined)}),`),
	commandSlip("todo update", "only the note's first line is kept", "todo_sample_to_update", "note",
		"../todos/provider_update.py", `compact_todo_text(note)`, `compact_todo_text(note.splitlines()[0])`),
	commandSlip(withSuccessor, "the note is taken for Latin-1", "todo_sample_to_complete", "note",
		finishModule, `{note: input.note}),`, `{note: Buffer.from(input.note).toString("latin1")}),`),
	commandSlip("todo supersede", "only the first capability is kept", addedTodo, "required_capabilities",
		"todo_successor_derivation.ts", "  intent.required_capabilities,\n      );",
		`  intent.required_capabilities.slice(0, command === "supersede" ? 1 : 9));`),
	commandSlip("task-lease acquire", "a scope is split at its comma", "todo_sample_to_acquire", "lease.write_scopes",
		"../work_items/task_lease_acquire_decision.ts", `[...command.write_scopes], acquire_ttl_seconds`,
		`command.write_scopes.flatMap(s => s.split(",")), acquire_ttl_seconds`),
}

// blindCommandFaults are model-chosen from LoopX's source alone, without sight of the checks.
var blindCommandFaults = []commandFault{
	commandSlip("todo add", "a condition is inverted", addedTodo, "priority",
		"todo_create.ts", `if (priority.priority === null) {`, `if (priority.priority !== null) {`),
	commandSlip("todo claim", "the time of the change is forgotten", "todo_sample_to_claim", "updated_at",
		"todo_claim.ts", claimedTodo, `claimed_by: authority.owner`),
	commandSlip("todo update", "the old values win", "todo_sample_to_update", "note",
		"todo_update_intent.ts", `{...todo, ...input.patch}`, `{...input.patch, ...todo}`),
	commandSlip("todo complete", "the evidence becomes the note", addedTodo, "evidence",
		finishModule, `{evidence: input.evidence}),`, `{note: input.evidence}),`),
	commandSlip("todo supersede", "the successors' links are swapped", addedTodo, "unblocks_todo_id",
		"todo_successor_derivation.ts", `=== "complete" ? predecessorId :`, `!== "complete" ? predecessorId :`),
	commandSlip(archiveAgent, "the order is reversed", "todo_sample_done_.|"+addedTodo, "archive_state",
		selectModule, `compareTodoPresentation(left, right)`, `compareTodoPresentation(right, left)`),
	commandSlip("task-lease acquire", "parentheses are missing", "todo_sample_to_acquire", "lease.lease_epoch",
		"../work_items/task_lease_acquire_decision.ts", `(lease?.lease_epoch ?? 0) + 1`, `lease?.lease_epoch ?? 0 + 1`),
	commandSlip("task-lease renew", "the length is added to the old expiry", addedTodo, "lease.expires_at",
		leaseRules, `at.valueOf() + command`, `Date.parse(String(lease.expires_at)) + command`),
}

// sideEffectsOfLaterReleases imitate what LoopX 2.2 to 2.4 are known to do, and a field that it might add.
var sideEffectsOfLaterReleases = []storeFault{
	fault("", "a later release", "", `"`+packaged+`"`, `"2.4.1"`).in("../../__init__.py"),
	fault("", "a claim extends the lease", "", `...(leaseChanged && lease !== null`+"\n", `...(
		projection.leases.has(input.todo_id) ? [{kind: "lease_upsert" as const,
		lease: {...projection.leases.get(input.todo_id), expires_at: "2099-01-01T00:00:00Z"}}] :
		leaseChanged && lease !== null`+"\n").
		in("todo_claim.ts"),
	fault("", "a completion archives", "", endedLease, endedLease+`...[...projection.todos.values()].filter(
		t => t.status === "done" && t.archive_state === "active" && t.role === "agent").map(
		t => ({kind: "todo_upsert" as const, todo: {...t, archive_state: "archive"}})),`).in(finishModule),
	fault("", "a lease has a new field", "", `version: next.version,`, `heartbeat: next.version, version: next.version,`).
		in(leaseRules),
}

// rehearsesOnScreen rehearses with the shortest workload, and returns the screen with every cause.
func (d *installedGoal) rehearsesOnScreen(t *testing.T, loopx string, flags ...string) clitest.Result {
	argv := []string{program(t, built), "--registry", d.registry(), "--goal-id", goalID, "--loopx", loopx,
		"rehearse", "--operations=1", "--details"}
	return testHost(t).Run(append(argv, flags...)...)
}

func findsCommandFaults(t *testing.T, d *installedGoal, faults []commandFault) {
	c := newCheckoutOf(t, d.release)
	for _, f := range faults {
		c.plant(t, f.storeFault)
	}

	screen := d.rehearsesOnScreen(t, c.program)

	assert.Equal(t, 4, screen.Exit, "wrong exit status")
	for _, f := range faults {
		lines := []string{"command", regexp.QuoteMeta(f.command), "Todo", "(" + f.todo + ")", "field", f.field, ""}
		if !regexp.MustCompile(strings.Join(lines, `\s+`)).MatchString(screen.Stdout) {
			t.Errorf("%s: %s: the screen does not name the command, the Todo and the field", f.command, f.name)
		}
	}
	if t.Failed() {
		summary, _, _ := strings.Cut(screen.Stdout, "\nRehearsal\n")
		t.Log(summary, screen.Stderr)
	}
}

func TestRehearsalFindsFaultsInLoopXCommands(t *testing.T) {
	t.Parallel()
	findsCommandFaults(t, newInstalledGoal(t, packaged), commandFaults[0])
}

func TestRehearsalFindsCommandsThatHarmValues(t *testing.T) {
	t.Parallel()
	findsCommandFaults(t, newInstalledGoal(t, packaged), valueFaults)
}

func TestRehearsalFindsFaultsInLoopXCommands_Slow(t *testing.T) {
	t.Parallel()
	for i, faults := range commandFaults {
		if i > 0 {
			t.Run(packaged, func(t *testing.T) {
				t.Parallel()
				findsCommandFaults(t, newInstalledGoal(t, packaged), faults)
			})
		}
		t.Run("1.4.2", func(t *testing.T) {
			t.Parallel()
			isNotRun := func(f commandFault) bool { return strings.Contains(f.command, "--status") } // it needs a lease
			findsCommandFaults(t, newInstalledGoal(t, "1.4.2"), slices.DeleteFunc(slices.Clone(faults), isNotRun))
		})
	}
	for _, release := range []string{packaged, "1.4.2"} {
		t.Run("blind in "+release, func(t *testing.T) {
			t.Parallel()
			findsCommandFaults(t, newInstalledGoal(t, release), blindCommandFaults)
		})
	}
}

// Only LoopX's writer of Markdown files has this fault, and it obeys the rule of selection.
func TestRehearsalFindsAnArchiveThatReordersMarkdown_Slow(t *testing.T) {
	t.Parallel()
	c := newCheckoutOf(t, "1.4.2")
	c.plant(t, fault("", "an open Todo moves to the top", "", "            updated_lines = new_lines\n", `
            free = [i for i, line in enumerate(new_lines) if line.endswith("Rehearse todo_sample_free")]
            top = [i for i, line in enumerate(new_lines) if line.startswith("## Agent Todo")][0] + 2
            row = new_lines[free[0]:free[0] + 2]
            del new_lines[free[0]:free[0] + 2]
            new_lines[top:top] = row
            updated_lines = new_lines
`).in("../todos/completed_archive.py"))

	a, report := rehearse(t, fixture.Copy(t, "legacy/complex"), "demo-complex", c.program)

	a.Want(t, 4)
	assert.Equal(t, archiveAgent+": order", report.First.Field)
	assert.Equal(t, []string{"legacy", "file", "sqlite"}, checked(report, "loopx_archive"))
}

func TestRehearsalComparesTheArchiveWithMarkdown_Slow(t *testing.T) {
	t.Parallel()
	a, report := rehearse(t, fixture.Copy(t, "legacy/complex"), "demo-complex", earlier("1.4.2"), "--strict")

	a.OK(t)
	assert.Equal(t, []string{"legacy", "file", "legacy", "sqlite"}, checked(report, "loopx_archive_order"))
}

// wantEveryCommandChecked allows only the omissions that no sound release could avoid.
func wantEveryCommandChecked(t *testing.T, report *evidence.Rehearsal) {
	t.Helper()
	assert.Contains(t, checked(report, "loopx_archive"), "sqlite")
	for _, n := range report.NotChecked {
		if strings.HasPrefix(n.What, "command loopx ") {
			assert.False(t, n.Required, "%s: %s", n.What, n.Why)
		}
	}
}

// TestRehearsalPassesWithSoundReleases_Slow has the mode hard_lease.
func TestRehearsalPassesInOtherHandoffModes_Slow(t *testing.T) {
	t.Parallel()
	for release := range strings.FieldsSeq("1.1.0 1.2.0 1.2.4 1.3.0 1.4.2 2.0.0 2.1.1") {
		if !available(release) {
			continue
		}
		for _, mode := range []string{"soft_claim", "legacy"} {
			t.Run(release+"/"+mode, func(t *testing.T) {
				t.Parallel()
				d := newInstalledGoal(t, min(release, "1.2.0"))
				// The mode legacy survives only a move between stores, and earlier releases open no new journal.
				if mode == "legacy" && release > "1.2.0" {
					d.execute(cutoverTo("sqlite:", "--writers-stopped", "--no-loopx-check")...).OK(t)
				}
				d.ask("handoff-mode", "set", "--mode", mode).OK(t)
				d.install(release)

				a, report := d.rehearsesWith(t, d.path, "")

				a.OK(t)
				assert.Contains(t, checked(report, "loopx_works"), "sqlite")
				wantEveryCommandChecked(t, report)
			})
		}
	}
}

func TestUnfinishedArchiveIsNotedAndItsRemedyWorksAfterTheMove_Slow(t *testing.T) {
	t.Parallel()
	archive := func(role string) []string {
		return []string{"todo", "archive-completed", "--role", role, "--max-active-done", "0", "--execute"}
	}
	d, c := newInstalledGoal(t, packaged), newCheckout(t)
	c.plant(t, fault("", "it ends before its last step", "", `and response.get("moved_count", 0) > 0`, `and False`).
		in("../todos/provider_terminal_lifecycle.py"))
	d.works("sqlite_v0")
	d.ask(archive("user")...).OK(t)
	testHost(t).RunJSON(d.releaseArgv(c.program, archive("agent")...)...).OK(t)
	clear(d.todos)

	a, _ := d.rehearsesWith(t, d.path, "file", "--strict")

	a.Want(t, 0, "unfinished archive of role agent").WantAbsent(t, "unfinished archive of role user")
	d.move(cutoverTo("file:")...)
	d.works("file_v0")
	d.ask(archive("user")...).OK(t)
	assert.Contains(t, d.ask(archive("agent")...).Text, "archive attempt belongs to a different authority store")

	record := regexp.MustCompile(`\S+/archive-agent\.json`).FindString(a.Text)
	require.NoError(t, os.Remove(filepath.Join(d.runtime(), record)))

	assert.Regexp(t, `"moved_count": ?1\b`, d.ask(archive("agent")...).OK(t).Text)
}

func TestStrictRehearsalFailsIfEveryStoreRefusesACommand_Slow(t *testing.T) {
	t.Parallel()
	c := newCheckout(t)
	c.plant(t, fault("", "no transfer", "", `command.new_idempotency_key === command.idempotency_key`, `true`).
		in(leaseRules))

	a, report := newInstalledGoal(t, packaged).rehearsesWith(t, c.program, "file", "--strict")

	a.Want(t, 3, "rehearsal_incomplete", "task-lease transfer on arm sqlite", "idempotency_key_reuse")
	assert.Equal(t, evidence.Passed, report.Result, "the stored result depends on the flag")
}

func TestStrictRehearsalExcusesTheGoalsOwnRules_Slow(t *testing.T) {
	t.Parallel()
	d := newInstalledGoal(t, newest)
	trace := d.requireAcceptance()
	for todo := range d.todos {
		d.ask("task-lease", "acquire", "--todo-id", todo, "--owner", "agent-north", "--idempotency-key", "all",
			"--write-scope", "**") // only the bound Todo gets it
	}

	a, report := d.rehearsesWith(t, d.path, "file", "--strict")

	a.Want(t, 0, "goal_acceptance_unbound")
	wantEveryCommandChecked(t, report)
	assert.NoFileExists(t, trace, "the Goal's validation command was run")
}

func TestGoalWithARunningShadowIsRehearsedButNotMoved_Slow(t *testing.T) {
	t.Parallel()
	d := installedMarkdownGoal(t, "1.2.0")
	d.startShadow()

	a, report := rehearse(t, d.root, goalID, d.path, "--strict")

	a.OK(t)
	require.NotNil(t, report)
	assert.Contains(t, a.Text, "the capture was ended on the copies only")
	d.refuses(cutoverTo("sqlite:", "--writers-stopped"), "shadow_capture_active", "is active")
}

func TestPreviewSaysThatUpdatesWillNeedALease(t *testing.T) {
	t.Parallel()
	const note = "unless the agent holds the Todo's lease"
	d := installedMarkdownGoal(t, "1.2.0")
	preview := cutoverTo("sqlite:", "--writers-stopped", "--no-loopx-check")
	assert.Contains(t, d.migrate(preview...).Text, note)
	assert.NotContains(t, d.migrate(append(preview, "--handoff-mode=soft_claim")...).Text, note)
	d.install(newest)
	assert.NotContains(t, d.migrate(preview...).Text, note)
}
