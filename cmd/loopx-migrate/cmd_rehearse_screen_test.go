package main

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/evidence"
	"github.com/loopx-project/loopx-migrate/internal/evidence/findings"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/test/e2e"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture/clitest"
	"github.com/loopx-project/loopx-migrate/internal/test/pgtest"
)

func TestPassedRehearsalLeadsToItsCutover_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	program, out := e2e.BuiltProgram(t), filepath.Join(t.TempDir(), "result.json")
	words := e2e.WithArgs(e2e.GoalFlags(fixture.ShortCopy(t, "goal-file-v1"), "harbour-crane"), "--output=json", "rehearse", "--operations=1", "--out", out)
	printed := e2e.RunProgramJSON(t, program, 0, words...).Next.Argv
	next := e2e.OmitFlags(printed, "max-stall") // a busy machine adds it
	if want := []string{"cutover", "--to", "sqlite:", "--rehearsal", out}; len(next) < len(want) || !slices.Equal(next[len(next)-len(want):], want) {
		t.Fatalf("next is %q", next)
	}
	if preview := e2e.RunProgramJSON(t, program, 0, printed[1:]...); preview.Reason != "preview" {
		t.Errorf("the printed command ended with %s", preview.Reason)
	}
}

func TestCutoverAfterARehearsal(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		from, to            authority.Kind
		measured, predicted int64
		want                string
	}{
		"a short downtime":          {"file", "sqlite", 80, 100, "cutover --to sqlite:"},
		"a long downtime":           {"file", "sqlite", 2500, 100, "cutover --to sqlite:"}, // its own preview chooses the limit
		"a long prediction":         {"file", "sqlite", 80, 1200, "cutover --to sqlite:"},
		"from SQLite to a journal":  {"sqlite", "file", 80, 100, ""},
		"from SQLite to PostgreSQL": {"sqlite", "postgresql", 80, 100, "cutover --to postgres://HOST/DATABASE"},
	} {
		report := &evidence.Rehearsal{Plan: evidence.RehearsedPlan{SourceKind: c.from, Targets: []authority.Kind{c.to}}, Stalls: []evidence.Stall{
			{Arm: "another", Phase: "cutover", DurationMillis: 9000}, {Arm: string(c.to), Phase: "rollback", DurationMillis: 9000},
			{Arm: string(c.to), Phase: "cutover", DurationMillis: c.measured, PredictedMillis: c.predicted}}}
		got := ""
		for _, way := range rehearsedCutoverCommand(report, "", "") {
			got += strings.Join(way.Argv, " ")
		}
		if got != c.want {
			t.Errorf("%s: %q", name, got)
		}
	}
}

func TestRehearsalSummaryExplainsHoldsWithoutTheirCodes(t *testing.T) {
	t.Parallel()
	report := &evidence.Rehearsal{NotChecked: []evidence.NotChecked{
		{What: "hold receipts_not_replayable:shop"}, {What: "hold section_repeated:agent"}, {What: "work of LoopX on arm legacy"}}}
	rows := fmt.Sprint(rehearsalSummary(report, false).Rows)
	assert.Contains(t, rows, "a rollback moves receipts to an archive; A role has two sections")
	assert.NotRegexp(t, `_|legacy`, rows)
}

func TestRehearsalSummaryNamesWhatIsParticularAndCountsTheRest(t *testing.T) {
	t.Parallel()
	usual := []string{"LoopX's other commands that commit", "planted difference row on arm file"}
	var values []string
	for _, value := range []string{"goal_acceptance", "todo_a.note", "todo_b.note", "todo_c.note", "todo_d.note"} {
		values = append(values, "value "+value+" on the legacy arm")
	}
	for want, entries := range map[string][]string{
		"":                           nil,
		"2 minor checks (--details)": usual,
		"a later entry":              {"a later entry"},
		"LoopX's commands and store code; 2 minor checks (--details)": {
			usual[0], usual[1], "LoopX's commands and store code",
		},
		"whether agents get the same turns; a; b; c; d; 1 more item (--details)": {
			"a", "b", "c", "d", "e", "whether agents get the same turns",
		},
		"5 values collapsed or omitted in Markdown (--details)": values,
	} {
		report := &evidence.Rehearsal{}
		for _, what := range entries {
			report.NotChecked = append(report.NotChecked, evidence.NotChecked{What: what})
		}
		assert.Equal(t, want, nameParticularOmissions(findings.ListOmissions(report).NotChecked))
	}
}

func TestRehearsalSummaryWarnsOfAnUnfinishedArchive(t *testing.T) {
	t.Parallel()
	entry := evidence.NotChecked{What: "LoopX's unfinished archive of role agent", Why: "delete archive-agent.json"}

	rows := summarizeUnchecked(&evidence.Rehearsal{NotChecked: []evidence.NotChecked{entry}}).Rows

	assert.Equal(t, []string{"Warning", entry.Why}, rows[0].Cells)
}

func TestRehearsalExplainsAHoldInTheMarkdown(t *testing.T) {
	t.Parallel()
	b := fixture.NewBakery(t, strings.Replace(fixture.BakeryState, "todo_flour", "todo_oven", 1))

	got := e2e.Run(t, "--registry", b.Registry, "rehearse").Want(t, 3)

	assert.Equal(t, 1, strings.Count(got.Text, "have the same id"), "mentions of the cause in\n%s", got)
	assert.Contains(t, got.Stderr, "another `todo_id`")
	assert.Contains(t, got.Stderr, "(history_defect)")
	assert.NotContains(t, got.Stderr, "adopt")
}

func TestRehearsalLeadsWithAHoldThatEndsItsArms_Slow(t *testing.T) {
	t.Parallel()
	dir := fixture.Case(t, "36-journal-good-baseline")
	journal := filepath.Join(dir, "runtime", "authority", "file-v0", fixture.JournalName("j-good"))
	rehearse := e2e.WithArgs(e2e.GoalFlags(dir, "j-good"), "rehearse", "--operations=1")

	got := e2e.Run(t, rehearse...).Want(t, 3)

	first, _, _ := strings.Cut(got.Stdout, "\n\n")
	assert.Equal(t, 1, strings.Count(first, "journal_not_authority"), "mentions of the hold at the top of\n%s", got)
	assert.Contains(t, first, "Finish the import")
	assert.Contains(t, got.Stdout, journal, "the file to move is the source's, not a copy's")
	assert.Contains(t, got.Stderr, "(rehearsal_incomplete)")
	require.NoError(t, os.Remove(journal))
	e2e.Run(t, rehearse...).Want(t, 0)
}

func TestRehearsalOfMarkdownCountsEachLookupOnce_Slow(t *testing.T) {
	t.Parallel()
	b := fixture.NewBakery(t, fixture.BakeryState)

	got := e2e.Run(t, "--registry", b.Registry, "rehearse", "--arms=file,sqlite", "--operations=24", "--details").Want(t, 0).Stdout

	assert.Regexp(t, `SQLite +18 commits`, got)
	assert.Regexp(t, `Receipts +21 lookups`, got, "one for each commit, and three of unknown operations")
	assert.NotRegexp(t, ` (receipts|scans|lineage|identity) .*legacy`, got, "Markdown has no history")
}

func TestRehearsalOfARecurringTodoPasses(t *testing.T) {
	t.Parallel()
	const archive = "\n## Completed Work Archive\n\n- [x] [P0] Fix the oven timer\n  <!-- loopx:todo todo_id=todo_oven status=done task_class=advancement_task -->\n"
	b := fixture.NewBakery(t, fixture.BakeryState+archive)

	got := e2e.Run(t, "--registry", b.Registry, "rehearse", "--arms=sqlite", "--operations=1", "--details").Want(t, 0)

	assert.Contains(t, got.Stdout, "todo_id_twice")
}

func TestRehearsalWithoutACommitSaysWhyAndOpensNoGate(t *testing.T) {
	t.Parallel()
	goal := e2e.GoalFlags(fixture.ShortCopy(t, "goal-file-v1"), "harbour-crane")
	workload := filepath.Join(t.TempDir(), "work.jsonl")
	out := filepath.Join(t.TempDir(), "result.json")
	e2e.WriteFile(t, workload, []byte(`{"schema_version":"loopx_migrate_workload_v2","name":"w","begins_at":"2026-11-03T09:00:00Z"}
{"operation_id":"w-1","op":"archive_todo","agent":"alice","todo_id":"todo_nope"}`))

	got := e2e.Run(t, e2e.WithArgs(goal, "rehearse", "--workload", workload, "--out", out)...).Want(t, 3)

	assert.Contains(t, got.Stdout, "1 operation: 0 applied, 1 refused\n")
	assert.Contains(t, got.Stderr, "1 todo_unknown (rehearsal_incomplete)")
	assert.Contains(t, got.Stderr, "Correct the workload")
	held := e2e.Run(t, e2e.WithArgs(goal, "cutover", "--to=sqlite", "--require-rehearsal", "--rehearsal", out)...).Want(t, 3)
	assert.Contains(t, held.Text, "rehearsal_outdated")
}

func TestRemedyOfAnIncompleteRehearsalFitsItsCause(t *testing.T) {
	t.Parallel()
	failed := func(arm, reason string) evidence.Phase {
		return evidence.Phase{Arm: arm, Failed: true, Err: failure.Refuse(failure.KindRefused, reason, "it failed")}
	}
	for want, phase := range map[string]evidence.Phase{
		"stop the agents": failed("source", "source_busy"),
		"`--work-dir`":    failed("sqlite", "no_space"),
		"`--max-stall`":   failed("sqlite", "stall_too_long"),
		"^$":              failed("sqlite", "history_defect"), // its usual remedy would repair a copy
	} {
		assert.Regexp(t, want, remedyForFailedPhase(phase, ""))
	}
}

func TestPrivateServerIgnoresTheUsersSettings_Slow(t *testing.T) {
	t.Parallel()
	pgtest.Server(t) // skips without the server programs
	user := clitest.Local(t).With("PGCHANNELBINDING=require", "PGREQUIREAUTH=scram-sha-256", "PGTARGETSESSIONATTRS=standby",
		"PGOPTIONS=-c role=app -c default_transaction_read_only=on", "PGSERVICE=production", "PGSSLMODE=verify-full",
		"PGSSLCERTMODE=require", "PGSSLNEGOTIATION=direct", "PGMINPROTOCOLVERSION=3.2", "PGTZ=Nowhere", "PGCLIENTENCODING=auto")
	b := fixture.NewBakery(t, fixture.BakeryState)

	user.RunCLI("--registry", b.Registry, "rehearse", "--arms=sqlite,postgresql", "--operations=1").Want(t, 0)
}

func TestRehearsalListsRefusedLinesAndWarnsOfAnUnknownField(t *testing.T) {
	t.Parallel()
	b := fixture.NewBakery(t, fixture.BakeryState)
	workload := filepath.Join(t.TempDir(), "work.jsonl")
	e2e.WriteFile(t, workload, []byte(`
{"schema_version":"loopx_migrate_workload_v2","name":"w","begins_at":"2026-11-03T09:00:00Z"}
{"operation_id":"a","op":"update_todo","agent":"ana","todo_id":"todo_oven","with":{"set":{"note":"hot"}}}
{"operation_id":"b","op":"update_todo","agent":"ana","todo_id":"todo_nope","with":{"set":{"notes":"hot"}}}
{"operation_id":"c","op":"update_todo","agent":"ana","todo_id":"todo_oven","with":{"set":{"status":"done"}}}`))

	got := e2e.Run(t, "--registry", b.Registry, "rehearse", "--workload", workload).Want(t, 0).Stdout

	assert.NotContains(t, got, "line 3")
	assert.Regexp(t, `Refused +line 4, update_todo: .*\(todo_unknown\)`, got)
	assert.Regexp(t, `Refused +line 5, update_todo: set/status: .*\(command_invalid\)`, got)
	assert.Regexp(t, `Warning +line 4 names the field "notes"`, got)
	assert.Equal(t, 1, strings.Count(got, "Warning"), "warnings in\n%s", got)
}

func TestRehearsalEndsAShadowOnItsCopiesUnlessWritesArePending(t *testing.T) {
	t.Parallel()
	b := fixture.NewBakery(t, fixture.BakeryState)
	place, err := authority.NewPlace(filepath.Join(b.Dir, "runtime"), "bakery")
	require.NoError(t, err)
	write := func(dir, name, text string) {
		require.NoError(t, os.MkdirAll(dir, 0o700))
		require.NoError(t, os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600))
	}
	write(place.ShadowManagement(), "state.json", `{"status": "active"}`)
	rehearse := []string{"--registry", b.Registry, "rehearse", "--arms=sqlite", "--operations=1"}

	e2e.Run(t, rehearse...).Want(t, 0, "the capture was ended on the copies only")
	e2e.Run(t, "--registry", b.Registry, "cutover", "--to=sqlite", "--writers-stopped").Want(t, 3, "shadow_capture_active")

	write(filepath.Join(place.ShadowOutbox(), "todos"), "00000001.prepared.json", "{}")
	e2e.Run(t, rehearse...).Want(t, 3, "shadow_outbox_pending")
}

func TestStrictRehearsalWithoutLoopXIsRefusedAtOnceWithItsCause(t *testing.T) {
	t.Parallel()
	b, copies := fixture.NewBakery(t, fixture.BakeryState), t.TempDir()
	user := clitest.Local(t).With("PATH="+t.TempDir(), "LOOPX_MIGRATE_LOOPX=")
	rehearse := []string{"--output=json", "rehearse", "--strict", "--keep",
		"--work-dir", copies, "--out", copies + "/r"}
	for cause, flags := range map[string][]string{
		"no LoopX was found":          {"--registry", b.Registry},
		"--loopx is none":             {"--registry", b.Registry, "--loopx=none"},
		"its checks are switched off": {"--registry", b.Registry, "--no-loopx-check"},
		"without a registry":          {"--runtime-root", filepath.Join(b.Dir, "runtime"), "--goal-id=bakery"},
	} {
		got := user.RunJSON(slices.Concat([]string{e2e.BuiltProgram(t)}, flags, rehearse)...)

		got.Want(t, 3, "rehearsal_incomplete", cause)
		assert.Len(t, got.At("facts", "unchecked"), 1, cause)
		assert.NotContains(t, got.Next(t), "--no-loopx-check")
	}
	left, err := os.ReadDir(copies)
	require.NoError(t, err)
	assert.Empty(t, left, "copies were made, or a result was written")
}

func TestComparisonWithMarkdownLeadsToARehearsalThatRuns(t *testing.T) {
	t.Parallel()
	goal := e2e.GoalFlags(fixture.ShortCopy(t, "goal-file-v1"), "harbour-crane")
	const rehearse = "rehearse --arms markdown,journal,sqlite"

	e2e.Run(t, e2e.WithArgs(goal, "compare", "--left", "legacy:", "--right", "file:")...).Want(t, 2, rehearse)

	withDetails := strings.Fields(rehearse + " --operations 1 --details")
	e2e.Run(t, e2e.WithArgs(goal, withDetails...)...).Want(t, 0, "todo_0001.priority")
}
