//go:build interop && linux

package interop

import (
	"encoding/json"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/loopx-project/loopx-migrate/internal/test/fixture/clitest"
)

// followsThePage rehearses and migrates as docs/postgresql.md says, and returns the rehearsal's answer.
func (h *host) followsThePage(flags ...string) clitest.Result {
	h.t.Helper()
	result := filepath.Join(h.t.TempDir(), "rehearsal.json")
	rehearsed := h.migrateAsOperator("rehearse", "--arms", "postgresql", "--operations=1", "--out", result).OK(h.t)
	moved := h.migrateAsOperator(append([]string{"cutover", "--to", "postgres", "--rehearsal", result, "--accept", "needs_service_runtime:acme",
		"--owner", "ops", "--reason", "agents use exec", "--max-stall=5m", "--yes"}, flags...)...).OK(h.t)
	wantLoopXReport(h.t, moved, "checked", "checked with LoopX")
	if summary := moved.Str("facts", "health", "summary"); !strings.Contains(summary, "through loopx-migrate exec") {
		h.t.Errorf("the result does not say that agents need exec: %s", summary)
	}
	h.asAgent("todo", "add", "--role", "agent", "--task-class", "advancement_task", "--text", "[P2] On the server").OK(h.t)
	if !strings.Contains(rehearsed.Text, "loopx_works") || !strings.Contains(rehearsed.Text, "loopx_quota_without_state_file") {
		h.t.Errorf("the rehearsal passed without LoopX: %s", rehearsed.Text)
	}
	return rehearsed
}

func TestPostgreSQLInEachHandoffMode_Slow(t *testing.T) {
	t.Parallel()
	for _, mode := range []string{"legacy", "soft_claim", "hard_lease"} {
		for _, release := range []string{"1.2.0", newest} { // a Goal in Markdown, and one in SQLite
			if mode == "legacy" && release == newest {
				continue // LoopX sets that mode in no store
			}
			t.Run(mode+"/"+release, func(t *testing.T) {
				d := installedGoal{}
				d.install(release)
				d.goal = bootstrapped(t, d.path)
				d.ask("handoff-mode", "set", "--mode", mode).OK(t)
				d.ask("todo", "add", "--role", "agent", "--task-class", "advancement_task", "--text", "[P1] Before the move").OK(t)
				var flags []string
				if release != newest {
					flags = []string{"--writers-stopped", "--handoff-mode", strings.Replace(mode, "legacy", "soft_claim", 1)}
				}
				if a := newHost(d.goal, newSharedServer(t, "v0")).followsThePage(flags...); strings.Contains(a.Text, "ordinary work by LoopX") {
					t.Errorf("LoopX did not claim and complete a Todo\n%s", a)
				}
			})
		}
	}
}

// requireAcceptance binds a Todo to a check and refuses all other ordinary work. The check would create the returned file.
func (d *installedGoal) requireAcceptance() (trace string) {
	dir := d.t.TempDir()
	trace = filepath.Join(dir, "validation-ran")
	document, err := json.Marshal(map[string]any{"objective": "Ship it", "non_goals": []string{}, "scope": map[string]string{"kind": "all_advancement"},
		"criteria": []any{map[string]any{"id": "tested", "description": "It is tested", "validation_argv": []string{"touch", trace}}},
		"bindings": []any{map[string]any{"todo_id": d.addTodo().OK(d.t).Str("todo_id"), "criterion_ids": []string{"tested"}}}})
	clitest.Must(d.t, err)
	clitest.Must(d.t, os.WriteFile(filepath.Join(dir, "acceptance.json"), document, 0o600))
	d.ask("goal-acceptance", "configure", "--document", filepath.Join(dir, "acceptance.json"), "--execute",
		"--expected-provider-revision", d.ask("todo", "list").OK(d.t).Str("authority_read", "provider_revision")).OK(d.t)
	return trace
}

func TestGoalWithAcceptanceChecks_Slow(t *testing.T) {
	t.Parallel()
	d := newInstalledGoal(t, newest)
	trace := d.requireAcceptance()
	d.wrap(posesAs("9.0.0") + `exec "$real" "$@"`)
	preview := d.migrate(cutoverTo("file:")...).OK(t)
	wantLoopXReport(t, preview, "compatible", "worked on a disposable copy")
	for _, a := range []clitest.Result{preview, newHost(d.goal, newSharedServer(t, "v0")).followsThePage()} {
		if !strings.Contains(a.Text, "goal_acceptance_unbound: Owner confirmation is required") || !strings.Contains(a.Text, "class blocker was claimed and completed") {
			t.Errorf("it does not say what was tried\n%s", a)
		}
	}
	if _, err := os.Stat(trace); err == nil {
		t.Error("the Goal's validation command was run")
	}
}

// Each wrapper changes what one reader answers on the SQLite arm. The stores are equal, so no other check sees it,
// and with two arms neither is blamed.
func TestPlantedDifferenceOfEachReader_Slow(t *testing.T) {
	t.Parallel()
	for check, c := range map[string]struct{ command, edit, field string }{
		"loopx_todo_list": {`sqlite/*" todo list --agent-id="`, `s/"status":"open"/"status":"blocked"/`, "todos[0].status"},
		"loopx_leases":    {`sqlite/*" task-lease inspect "`, `s/"lease_epoch":1/"lease_epoch":2/`, "lease.lease_epoch"},
		"loopx_status":    {`sqlite/*" status "`, `s/"open_count":1/"open_count":0/`, "open_count"},
		"loopx_quota":     {`sqlite/*" quota should-run "`, `s/"should_run":true/"should_run":0/; s/"should_run":false/"should_run":1/`, "should_run"},

		"loopx_todo_list_without_state_file": {`sqlite-bare/*" todo list "`, `s/"todo_count":1/"todo_count":0/`, "todo_count"},
	} {
		t.Run(check, func(t *testing.T) {
			t.Parallel()
			d := newInstalledGoal(t, newest)
			for todo := range d.todos {
				d.takeLease(todo).OK(t)
			}
			d.move(cutoverTo("file:")...)
			d.wrap(`case "$*" in *readers-` + c.command + `*) "$real" "$@" | sed '` + c.edit + `'; exit; esac; exec "$real" "$@"`)
			a, report := rehearse(t, d.root, goalID, d.path, "--arms", "sqlite")
			if a.Exit != 4 || report == nil || report.OddArm != "" || !strings.HasSuffix(report.First.Field, c.field) {
				t.Fatalf("%d %s", a.Exit, a.Text)
			}
			var failing []string
			for _, v := range report.Verdicts {
				if v.Total > 0 {
					failing = append(failing, v.Check)
				}
			}
			if !slices.Equal(failing, []string{check}) {
				t.Errorf("found by %v", failing)
			}
		})
	}
}
