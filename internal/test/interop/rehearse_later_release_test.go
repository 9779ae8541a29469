//go:build interop && linux

package interop

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/evidence"
	"github.com/loopx-project/loopx-migrate/internal/loopx/commandcheck"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture/clitest"
)

// withoutScopeConflicts are the changes of LoopX 2.4.1.
var withoutScopeConflicts = []storeFault{
	fault("", "no scopes overlap", "", "function writeScopesOverlap(",
		"function writeScopesOverlap(..._: unknown[]) { return false; }\nfunction formerOverlap(").in(acquireRules),
	fault("", "a claim's lease has no scopes", "", "coordinationTodoWriteScopes(todo)", "[]").in("todo_claim.ts"),
}

// newCheckoutCalled returns a copy of the packaged LoopX that calls itself another release, and has the changes.
func newCheckoutCalled(t *testing.T, release string, changes ...storeFault) checkout {
	c := newCheckout(t)
	c.plant(t, fault("", "another release", "", `"`+packaged+`"`, `"`+release+`"`).in("../../__init__.py"))
	for _, change := range changes {
		c.plant(t, change)
	}
	return c
}

// newLaterCheckout returns an untested release. Like LoopX from 2.4.2, it gives each new Todo its time of creation.
func newLaterCheckout(t *testing.T, changes ...storeFault) checkout {
	const group = `  ["completion_receipt_id"],`
	const scopeFields = `"material_change_scope", "material_change_scope_generations",`
	const ignored = `"last_actor_agent_id", "updated_at"]`
	const derived = "_DERIVED_READ_MODEL_FIELDS = {"
	stamp := func(module, clock string) storeFault {
		now := clock + `.toISOString().replace(/\.\d{3}Z$/u, "Z"),`
		return fault("", "creation time", "", "updated_at: "+now, "created_at: "+now+" updated_at: "+now).in(module)
	}
	c := newCheckoutCalled(t, "9.0.0", append(changes,
		stamp("todo_create.ts", "input.now"), stamp(finishModule, "now"),
		fault("", "a repeat is later", "", ignored, `"created_at", `+ignored).in("todo_create.ts"),
		fault("", "no row shows it", "", derived, derived+`"created_at",`).in("../todos/machine_section_projection.py"),
		fault("", "new fields", "", group, group+`[`+scopeFields+`], ["created_at"],`).in("coordination_projection.ts"),
	)...)
	rewriteFiles(t, filepath.Join(c.coordination, "coordination_state_contract*"), strings.NewReplacer(
		`"reason",`, `"reason", "created_at",`, `'reason',`, `'reason', 'created_at',`,
		`"material_change_generation",`, `"material_change_generation", `+scopeFields,
		`'material_change_generation',`, `'material_change_generation', `+scopeFields).Replace)
	return c
}

// rehearsesLater returns the screen and the stored result of a rehearsal with probes.
func rehearsesLater(t *testing.T, c checkout, flags ...string) (clitest.Result, *evidence.Rehearsal) {
	out := filepath.Join(t.TempDir(), "result.json")
	screen := newInstalledGoal(t, packaged).rehearsesWithProbes(t, c.program, append(flags, "--out", out)...)
	text, err := os.ReadFile(out)
	require.NoError(t, err, screen)
	result, err := evidence.DecodeRehearsal(text)
	require.NoError(t, err)
	return screen, result
}

func findVerdictOfProbes(t *testing.T, result *evidence.Rehearsal) evidence.CheckVerdict {
	i := slices.IndexFunc(result.Verdicts, func(v evidence.CheckVerdict) bool { return v.Check == "loopx_refusals" })
	require.GreaterOrEqual(t, i, 0, "no probes were sent")
	return result.Verdicts[i]
}

// runStrictChecks runs the named checks of a strict rehearsal, and returns the fields of their differences.
func runStrictChecks(t *testing.T, program string, names ...string) (fields []string) {
	checks := listStrictChecks(t, program, authority.KindSQLite, readHeadInSQLite(t, packaged))
	checks = slices.DeleteFunc(checks, func(c commandcheck.ProbeCheck) bool { return !slices.Contains(names, c.Name) })
	require.Len(t, checks, len(names))
	for _, check := range checks {
		result, err := check.Run(t.Context())
		require.NoError(t, err)
		for _, o := range result.Outcomes {
			assert.Empty(t, o.Unchecked)
			for _, d := range o.Differences {
				fields = append(fields, d.Field)
			}
		}
	}
	return fields
}

func TestOnlyAReleaseBefore241MustRefuseAHeldScope_Slow(t *testing.T) {
	t.Parallel()
	run := func(release string) []string {
		return runStrictChecks(t, newCheckoutCalled(t, release, withoutScopeConflicts...).program, byAcquire, byKeyClaim)
	}

	earlier := run(packaged)

	assert.Contains(t, earlier, "task-lease acquire: answer, when sent for src/** while src/lib/** is held")
	assert.Contains(t, earlier, "todo claim --task-lease-idempotency-key: lease.write_scopes")
	assert.Empty(t, run("2.4.1"))
	assert.Empty(t, run("9.0.0"))
}

// This release has brought back the rule that 2.4.1 gave up.
func TestRehearsalNamesAChangedPolicy(t *testing.T) {
	t.Parallel()
	const policy = "this release refuses leases with overlapping write scopes"

	screen, result := rehearsesLater(t, newLaterCheckout(t))

	assert.Equal(t, 0, screen.Exit, screen)
	assert.Contains(t, screen.Unwrapped(), policy)
	notes := findVerdictOfProbes(t, result).Notes
	assert.Regexp(t, `changed policy: unlike LoopX [\d.]+, `+policy, notes)
	assert.Contains(t, notes, "turns that obeyed their rule: 4")
}

func TestStrictRehearsalFailsAChangedPolicy_Slow(t *testing.T) {
	t.Parallel()

	screen, result := rehearsesLater(t, newLaterCheckout(t), "--strict")

	wantCauses(t, screen, "task-lease acquire: answer, when sent for src/** while src/lib/** is held")
	assert.Equal(t, "policy_changed", result.First.Code)
	assert.Contains(t, screen.Unwrapped(), "accept the change with a rehearsal that is not strict")
}

// The policy has changed too, which must hide no fault.
func TestLaterReleaseMayLoseNoSafeguard(t *testing.T) {
	t.Parallel()
	c := newLaterCheckout(t, misreadTodos(gatesApplyToNobody+" | "+ignoredExclusion))
	c.disable(t, loopxRefusal{module: "todo_claim.ts", line: 266, name: "a second claimant wins"})

	screen, result := rehearsesLater(t, c)

	assert.Equal(t, 4, screen.Exit, screen)
	assert.Contains(t, screen.Unwrapped(), "upgrade loopx-migrate")
	var fields []string
	for _, d := range findVerdictOfProbes(t, result).Differences {
		fields = append(fields, d.Field)
	}
	assert.Subset(t, fields, []string{
		"todo claim: answer, when sent on another agent's claim",
		"quota should-run: should_run, when sent by a gated agent",
		"quota should-run: selected_todo, when sent by an agent that the most urgent Todo excludes",
	})
}

func TestLaterReleaseMayDropNoEvents_Slow(t *testing.T) {
	t.Parallel()

	screen, result := rehearsesLater(t, newLaterCheckout(t, sampledFaults[0]))

	assert.Equal(t, 4, screen.Exit, screen)
	assert.Contains(t, result.First.Field, "events[0]")
	assert.Contains(t, screen.Unwrapped(), "upgrade loopx-migrate")
}

func TestLaterReleaseMayNotArchiveInAnotherOrder_Slow(t *testing.T) {
	t.Parallel()
	reversed := fault("", "the order is reversed", "",
		"compareTodoPresentation(left, right)", "compareTodoPresentation(right, left)").in(selectModule)

	screen := newInstalledGoal(t, packaged).rehearsesOnScreen(t, newLaterCheckout(t, reversed).program)

	screen.Want(t, 4, "archive_state")
}
