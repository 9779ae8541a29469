//go:build interop && linux

package interop

import (
	"fmt"
	"path/filepath"
	"regexp"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/internal/loopx"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
)

// Nothing has recorded these faults when the lists are asked, and the lists do not run LoopX.
func TestListsSeeWhatTheFilesShow(t *testing.T) {
	t.Parallel()
	const registry = ".loopx/registry.json"
	const runs = "$root/goals/shop/runs/index.jsonl"
	m, _ := turnCondition{script: "cp " + registry + " ~/saved"}.prepare(t)
	requireLists := func(exit int, texts ...string) {
		t.Helper()
		for _, list := range []string{"status --all", "goals", ""} {
			m.In(m.Home).Expect("loopx-migrate "+list, exit, texts...)
		}
	}
	for _, fault := range []struct{ script, cause string }{
		{"rm " + registry, "the project's registry is missing"},
		{"echo '{' > " + registry, "the project's registry is not valid JSON"},
		{`echo '{"goals": []}' > ` + registry, "the project's registry no longer lists it"},
		{fmt.Sprintf(`mkdir -p $(dirname %s); printf '{"a' > %[1]s`, runs), "line 1 of its run history is damaged"},
	} {
		m.Sh(fault.script)
		requireLists(6, "Agents can work on 0 of 1 Goal", fault.cause)
		if fixture.Long() {
			assert.NotContains(t, m.Shell(asksForTurn).Text, `"should_run":true`, "LoopX gives a turn after %s", fault.script)
		}
		m.Sh("cp ~/saved " + registry + "; rm -f " + runs)
	}
	requireLists(0, "Agents can work on 1 of 1 Goal")
	m.requireTurn()
}

func TestCase181ConnectWorksAfterALostStoreIsRebuilt(t *testing.T) {
	t.Parallel()
	owner := ownerOfCase(t, "181-store-rebuilt-from-the-state-file")
	owner.In(owner.Home).Sh("mkdir -p " + owner.Dir)
	owner.Sh(`loopx --runtime-root "$(dirname "$PWD")/runtime" bootstrap --project . --goal-id bakery --objective Bake`)
	owner.Sh("loopx todo add --goal-id bakery --role agent --text 'Fix the oven timer'")
	owner.Sh("cp -R ../runtime ../lost && find ../runtime -mindepth 1 ! -name registry.global.json -delete")

	// The machine's registry selects the Goal, but LoopX reads the key from the project's.
	const move = "loopx-migrate --registry ../runtime/registry.global.json --no-loopx-check cutover --to sqlite " +
		"--writers-stopped --max-stall 5m"
	preview := owner.Expect(move, 3, "coordination.storage_target will be removed")
	accept := regexp.MustCompile(`--accept state_file_shows_store:\S+`).FindString(preview)
	if loopx.Release(newest).SetsCreationTime() { // an import has no place for it
		accept += " --accept metadata_key_unknown"
	}
	owner.Expect(move+" "+accept+" --reason lost --yes", 0, "coordination.storage_target was removed")

	owner.Sh("loopx connect --goal-id bakery")
	owner.Expect("loopx todo list --goal-id bakery", 0, "Fix the oven timer")
}

func TestCase185PrintedCommandRegistersAFileBesideAnotherGoal(t *testing.T) {
	t.Parallel()
	owner := newOwner(t, "desk")
	owner.Home = filepath.Join(fixture.Case(t, "185-state-file-that-no-registry-lists"), "home")
	owner.Dir = filepath.Join(owner.Home, "garden")

	connect := printedCommand.FindStringSubmatch(owner.Shell("loopx-migrate cutover --to sqlite").Want(t, 2).Text)
	require.NotNil(t, connect, "the screen has no command")
	owner.Sh("PATH=" + filepath.Dir(earlier("1.2.0")) + ":$PATH; " + connect[1])

	owner.Expect(migrates+" --no-loopx-check", 0, "Migrated garden")
	owner.Sh("loopx todo add --goal-id garden --role agent --text 'Water the beans'")
	list := owner.In(owner.Home).Expect("loopx-migrate goals", 0, "bakery", "garden")
	assert.NotContains(t, list, "Not included")
}

func TestCase188RollbackAfterLoopXsOwnImport(t *testing.T) {
	t.Parallel()
	owner := ownerOfCase(t, "188-rollback-after-loopx-own-import")
	const importing = "loopx --format json coordination-shadow %s-import --goal-id bakery --operation-id up "
	prepared := owner.Sh(fmt.Sprintf(importing, "prepare") + "--provider sqlite --target-handoff-mode soft_claim")
	plan := regexp.MustCompile(`"plan_sha256": ?"(\w+)"`).FindStringSubmatch(prepared)
	require.NotNil(t, plan, prepared)
	const export = "cutover --to markdown"
	assert.NotContains(t, owner.Expect("loopx-migrate rollback", 3), export, "a prepared import has moved nothing")
	owner.Sh(fmt.Sprintf(importing, "apply") + "--writers-stopped --execute --plan-sha256 " + plan[1])

	assert.NotContains(t, owner.Expect("loopx-migrate rollback", 3, export, "wrong_phase"), "nothing to undo")
	assert.NotContains(t, owner.Expect("loopx-migrate rollback --all", 0, "moved by LoopX itself"), export)
	owner.Expect("loopx-migrate "+export+toMarkdown+" --accept handoff_mode_differs --yes", 0, "to the Markdown files.")
	owner.Sh(earlier("1.4.2") + " todo add --goal-id bakery --role agent --text 'Order flour'")
}

func TestCase197MovedStateFileGivesNoTurn(t *testing.T) {
	t.Parallel()
	owner := newOwner(t, "desk")
	owner.Home = filepath.Join(fixture.Case(t, "195-state-file-moved-to-an-archive-folder"), "home") // the same input
	owner.Dir = filepath.Join(owner.Home, "bakery")
	const sync, askForTurn = "loopx sync-global --replace-state", "loopx quota should-run --goal-id bakery --agent-id ana"
	checks := []string{"loopx-migrate status --strict", "loopx-migrate status --all --strict"}

	owner.Expect(migrates+" --all", 0, "Migrated bakery")
	owner.Expect(askForTurn, 1, "state_file_missing")
	for _, check := range checks {
		owner.Expect(check, 6, sync)
	}

	t.Log("a file at the old path is enough for LoopX")
	owner.Sh("mkdir -p plans/current && cp plans/archive/STATE.md plans/current && " + askForTurn)
	owner.Sh(checks[0])

	owner.Sh("rm -r plans/current && " + sync + " && " + askForTurn)
	for _, check := range checks {
		owner.Sh(check)
	}
}
