package statefiletest

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	migrate "github.com/loopx-project/loopx-migrate"
	"github.com/loopx-project/loopx-migrate/internal/failure/hold"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
)

func (b bakery) writeFile(path, text string) {
	b.t.Helper()
	b.check(os.MkdirAll(filepath.Dir(path), 0o700))
	b.check(os.WriteFile(path, []byte(text), 0o600))
}

func (b bakery) writeLease(todo, expiry string) {
	b.writeFile(filepath.Join(b.LeaseDir, todo+".json"), fmt.Sprintf(`{"schema_version":"task_lease_v0","goal_id":"bakery","todo_id":%q,"owner":"ana",`+
		`"idempotency_key":"run","write_scopes":[],"version":2,"lease_epoch":1,"expires_at":%q,"status":"active"}`, todo, expiry))
}

const past, future = "2025-01-01T00:00:00Z", "2999-01-01T00:00:00Z"

// bakeryWithoutMode returns a Goal with an archived Todo, and the request that moves it as soft_claim.
func bakeryWithoutMode(t *testing.T) (bakery, migrate.Request) {
	b := newBakery(t, fixture.BakeryState+"\n## Completed Work Archive\n\n- [x] Bake\n  <!-- loopx:todo todo_id=todo_bake role=agent status=done -->\n")
	b.edit("handoff_mode: hard_lease\n", "")
	request := leaveFiles
	request.HandoffMode = "soft_claim"
	return b, request
}

func TestLeftoversRaiseNoHold(t *testing.T) {
	t.Parallel()
	b, request := bakeryWithoutMode(t)
	for name, receipt := range map[string]string{"refused": `{"state":"acquired"}`, "killed": `{"state":"held"}`, "torn": `{"sta`} {
		b.writeFile(filepath.Join(b.LeaseDir, ".lifecycle-fences", name+".json"), receipt)
	}
	b.writeLease("todo_bake", future)
	b.writeLease("todo_gone", past)
	b.writeLease("todo_lost", "soon")
	b.run(request)
	b.needsNothing()
}

func TestTheOwnerCanAcceptWhatOnlyTheyCanJudge(t *testing.T) {
	t.Parallel()
	for code, cause := range map[string]func(bakery){
		"byte_order_mark": func(b bakery) { b.edit("---", "\ufeff---") },
		"handoff_mode_ambiguous": func(b bakery) {
			b.edit("status: active\n", "objective: \"Bake --- daily\"\nhandoff_mode: soft_claim\n")
		},
		"agent_section_missing":      func(b bakery) { b.SetState(b.t, "# Bakery\n\nNo work yet.\n") },
		"claim_owner_not_registered": func(b bakery) { b.edit("todo_oven ", "todo_oven claimed_by=ben ") },
		"lease_name_foreign":         func(b bakery) { b.writeFile(filepath.Join(b.LeaseDir, "todo_oven (copy).json"), "{}") },
		"lease_malformed":            func(b bakery) { b.writeFile(filepath.Join(b.LeaseDir, "todo_bake.json"), "{") },
		"second_state_file":          func(b bakery) { b.writeFile(strings.Replace(b.StateFile, ".codex", ".loopx", 1), "# Old\n") },
	} {
		t.Run(code, func(t *testing.T) {
			b, request := bakeryWithoutMode(t)
			cause(b)
			original := b.state()
			_ = b.refuses(request, code)
			request.Accept = []migrate.Acceptance{{Hold: code, Reason: "test"}}
			b.run(request)
			rollback := backToFiles
			if code == "second_state_file" { // it matters for every move
				rollback.Accept = slices.Concat(rollback.Accept, request.Accept)
			}
			b.run(rollback)
			if b.state() != original {
				t.Errorf("the rollback left\n%s\nwant\n%s", b.state(), original)
			}
			b.run(request)
			if _, err := b.goal.Preview(t.Context(), project); err != nil {
				t.Errorf("the state file cannot be rendered: %v", err)
			}
			if s, err := b.goal.Status(t.Context()); err != nil || s.Health.Err() != nil {
				t.Errorf("status fails after the accepted move: %v, %v", err, s.Health.Err())
			}
		})
	}
}

func TestABlockingHoldLeadsAndNamesItsFile(t *testing.T) {
	t.Parallel()
	for code, c := range map[string]struct {
		cause func(bakery)
		place string
	}{
		"todo_id_twice":       {func(b bakery) { b.edit(ovenRow, ovenRow+ovenRow) }, "project/.codex/goals/bakery/ACTIVE_GOAL_STATE.md:14"},
		"lease_malformed":     {func(b bakery) { b.writeFile(filepath.Join(b.LeaseDir, "todo_oven.json"), "{") }, "runtime/goals/bakery/task-leases/todo_oven.json"},
		"event_log_overrides": {func(b bakery) { b.writeFile(filepath.Join(b.StateFile, "..", "events.jsonl"), "{}") }, "project/.codex/goals/bakery/events.jsonl"},
	} {
		b, _ := bakeryWithoutMode(t)
		c.cause(b)
		refusal := b.refuses(migrate.Request{Command: migrate.Cutover, To: leaveFiles.To}, code) // two questions are open as well
		i := slices.IndexFunc(refusal.Holds, func(h hold.Hold) bool { return h.Code == code })
		if h := refusal.Holds[i]; h.Acceptable || !strings.HasSuffix(h.Local, c.place) || !strings.HasSuffix(refusal.Sentence, "of which 1 must be resolved") {
			t.Errorf("want one blocking hold at %s; got %q with %+v", c.place, refusal.Sentence, h)
		}
	}
}

func TestPreviewNotesOnAUsedGoal(t *testing.T) {
	t.Parallel()
	b, request := bakeryWithoutMode(t)
	b.writeLease("todo_oven", past)
	b.edit("- [ ] [P0]", "- [x] [P0]")
	b.edit("todo_oven ", "todo_oven claimed_by=ben ")
	preview, _ := b.goal.Run(t.Context(), request)
	for _, want := range []string{
		"todo_oven in line 14: its box disagrees with status=open",
		"loopx task-lease release --goal-id=bakery --todo-id=todo_oven --owner=ana --idempotency-key=run --expected-version=2",
		"loopx configure-goal --goal-id=bakery --registered-agent=ana --registered-agent=ben --execute",
	} {
		if notes := fmt.Sprint(preview.Plan.Notes); !strings.Contains(notes, want) {
			t.Errorf("want %q in %s", want, notes)
		}
	}
}
