package cutover_test

import (
	"bytes"
	"context"
	"encoding/json"
	"strings"
	"testing"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/cutover"
	"github.com/loopx-project/loopx-migrate/hold"
	"github.com/loopx-project/loopx-migrate/internal/fixture"
	"github.com/loopx-project/loopx-migrate/manifest"
	"github.com/loopx-project/loopx-migrate/side"
)

// in is a freeze that says how agents hand work over from then on.
func in(mode string) cutover.Request {
	r := freezeMarkdown()
	r.HandoffMode = mode
	return r
}

// newLegacyModeRig is the Goal with the mode that LoopX gives to every new one.
func newLegacyModeRig(t *testing.T) *markdownRig {
	t.Helper()
	r := newMarkdownRig(t)
	r.editFile(r.statePath(), "handoff_mode: hard_lease\n", "")
	return r
}

// rows are the first row of the promoted store and its head.
func (r *markdownRig) rows() (first authority.Transaction, last authority.Head) {
	r.Helper()
	s := r.openSQLite(side.AccessUntouched)
	page, err := s.Scan(context.Background(), 0, 1)
	if err != nil || len(page.Transactions) != 1 {
		r.Fatal(page, err)
	}
	if last, err = s.Load(context.Background()); err != nil {
		r.Fatal(err)
	}
	return page.Transactions[0], last
}

// TestFilesInModeLegacy: the mode belongs to the plan, nothing else of the head changes with it, and the
// files keep theirs, there and back twice.
func TestFilesInModeLegacy(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := newLegacyModeRig(t)
	before := r.readFile(r.statePath())
	result, err := r.tryRun(freezeMarkdown())
	if hold.AsRefusal(err).Reason != hold.ModeUnsaid || len(result.Next) == 0 || result.Next[0].Do.HandoffMode != "hard_lease" || result.Next[0].Need != "" {
		t.Fatalf("without a mode: %v, next %+v", err, result.Next)
	}
	if seen, err := r.flow.Inspect(context.Background()); err != nil || len(hold.Standing(seen.Holds)) != 0 || seen.Next[0].Do.HandoffMode != "hard_lease" {
		t.Errorf("inspect: %+v, next %+v, %v", seen.Holds, seen.Next, err)
	}
	for _, mode := range []string{"hard_lease", "soft_claim"} {
		r.run(in(mode))
		for _, command := range []string{cutover.CommandImport, cutover.CommandCompare, cutover.CommandPromote} {
			r.run(cutover.Request{Command: command})
		}
		if m := r.readManifest().Mode; m == nil || *m != (manifest.Mode{From: "legacy", To: mode}) {
			t.Errorf("on record is %+v", m)
		}
		first, last := r.rows()
		said := strings.Replace(string(last.Projection), `"handoff_mode":"`+mode+`"`, `"handoff_mode":"legacy"`, 1)
		if said == string(last.Projection) || !strings.Contains(said, `"claimed_by":"bob"`) {
			t.Errorf("the head is %s", last.Projection)
		}
		if last.Cursor == 1 && !strings.Contains(string(first.Receipts), `"source_projection_sha256":"`+fixture.SHA256([]byte(said))+`"`) {
			t.Errorf("the receipt names another source: %s", first.Receipts)
		}
		back := rollbackToMarkdown()
		if last.Cursor == 1 {
			back.Accept = back.Accept[1:]
		}
		r.run(back)
		r.requireAuthority(authority.KindLegacy)
		if !bytes.Equal(r.readFile(r.statePath()), before) {
			t.Errorf("after %s the state file is\n%s", mode, r.readFile(r.statePath()))
		}
	}
}

// A handoff mode that was set after the promotion is not rolled back into the files, and that is
// reported.
func TestModeSetInTheStore(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := newMarkdownRig(t)
	r.migrateToSQLite()
	s := r.openSQLite(side.AccessWrite)
	_, now := r.rows()
	var h decodedHead
	if err := json.Unmarshal(now.Projection, &h); err != nil {
		t.Fatal(err)
	}
	h["handoff_mode"] = "soft_claim"
	if _, err := s.Commit(context.Background(), authority.CommitRequest{Expected: now.Revision, OperationID: "mode", Events: []byte("[]"),
		Receipts: []byte("[]"), Projection: fixture.Canonical(map[string]any(h))}); err != nil {
		t.Fatal(err)
	}
	if err := s.Close(); err != nil {
		t.Fatal(err)
	}
	r.requireRefusal(rollbackToMarkdown(), hold.KindRefused, "handoff_mode_differs")
	r.run(rollbackToMarkdown(manifest.Accepted{Hold: "handoff_mode_differs", Record: markdownGoal + ".handoff_mode", Owner: "ops", Reason: "known"}))
	if !bytes.Contains(r.readFile(r.statePath()), []byte("\nhandoff_mode: hard_lease\n")) {
		t.Error("the files have another mode")
	}
}

// TestModeRules are those of LoopX's own import.
func TestModeRules(t *testing.T) {
	r := newLegacyModeRig(t)
	agents := r.flow.Registration.Agents
	r.flow.Registration.Agents = []string{"bob"} // whose Todo is done
	refusal := r.requireRefusal(in("hard_lease"), hold.KindRefused, "claim_owner_not_registered")
	if len(refusal.Holds) != 1 || !strings.Contains(refusal.Holds[0].Detail, "alice claimed") {
		t.Errorf("%+v", refusal.Holds)
	}
	r.flow.Registration.Agents = agents
	r.editFile(r.leasePath("todo_fce99541009e"), `"status": "released"`, `"status": "active"`)
	r.requireRefusal(in("soft_claim"), hold.KindRefused, "lease_in_soft_claim")
	r.run(in("hard_lease"))
	r.run(cutover.Request{Command: cutover.CommandAbort})
	store := newRig(t, "goal-file-v1")
	request := freezeToSQLite()
	request.HandoffMode = "hard_lease"
	if _, err := store.tryRun(request); hold.AsRefusal(err).Reason != "flag_without_effect" {
		t.Errorf("of a store: %v", err)
	}
}
