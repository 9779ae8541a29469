package cutover_test

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/authority/canonical"
	"github.com/loopx-project/loopx-migrate/coordination"
	"github.com/loopx-project/loopx-migrate/cutover"
	"github.com/loopx-project/loopx-migrate/hold"
	"github.com/loopx-project/loopx-migrate/internal/fixture"
	"github.com/loopx-project/loopx-migrate/side"
)

// claims lets an agent claim the free Todo, and returns the reason of a refusal.
func (r *rig) claims(kind authority.Kind, operation string) coordination.Reason {
	r.Helper()
	s := r.openStore(kind, side.AccessWrite)
	a := &coordination.Authority{Store: s, Clock: time.Now}
	result := a.Apply(context.Background(), coordination.Envelope{OperationID: operation, Actor: coordination.Actor{AgentID: "agent-0", DeviceID: "host-1"}, GoalID: goal,
		Command: coordination.Command{Type: coordination.ClaimWork, TodoID: "todo_2", ExpectedRevision: new(int64), TTLSeconds: 60, Scopes: []string{"docs/todo_2"},
			Preconditions: canonical.Map{"authorization_projection_revision": []byte("1"), "authorization_projection_digest": []byte(`"sha256:` + strings.Repeat("0", 64) + `"`),
				"dependency_revision": []byte("1"), "gate_revision": []byte("1"), "repository": []byte(`"git:example.org/crane"`), "code_revision": []byte(`"c0ffee"`)}}})
	if err := s.Close(); err != nil {
		r.Fatal(err)
	}
	if result.Refusal != nil {
		return result.Refusal.Reason
	}
	return ""
}

// inspectionHolds demands that an inspection names a hold of the authority's head.
func (r *rig) inspectionHolds(code string) {
	r.Helper()
	seen, err := r.flow.Inspect(r.Context())
	if err != nil || !slices.ContainsFunc(seen.Holds, func(h hold.Hold) bool { return h.Code == code }) {
		r.Errorf("an inspection names %+v, %v, and not %s", seen.Holds, err, code)
	}
}

// A head of schema v0 is upgraded in its store, migrated, and bound to its new store by a
// transaction that names the migration. All of that is repeated for the rollback.
func TestHeadIsUpgradedMigratedAndRebound(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := newRigWithHead(t, claimedHeadV0())
	file := r.readIdentity(authority.KindFile)
	r.requireRefusal(freezeToSQLite(), hold.KindRefused, "head_schema_migration_required")
	r.requireRefusal(rebindRequest(), hold.KindRefused, "manifest_missing")
	r.requireRefusal(upgradeHeadRequest("sqlite:"+authority.Identity(strings.Repeat("0", 32))), hold.KindRefused, "store_lineage_mismatch")
	result := r.run(upgradeHeadRequest(file))
	if got := r.readHead(authority.KindFile); got.Cursor != 2 || result.Facts["store_binding"] != string(file) || result.Facts["accepted_authority_revision"] != "3" {
		t.Fatalf("cursor %s, %v", got.Cursor, result.Facts)
	}
	r.requireRefusal(upgradeHeadRequest(file), hold.KindRefused, "head_schema_current")

	r.run(freezeToSQLite())
	r.requireRefusal(rebindRequest(), hold.KindUnproved, "migration_frozen")
	r.run(cutover.Request{Command: cutover.CommandImport})
	r.run(cutover.Request{Command: cutover.CommandCompare})
	r.run(cutover.Request{Command: cutover.CommandPromote})
	r.requireAuthority(authority.KindSQLite)
	if reason := r.claims(authority.KindSQLite, "claim-before"); reason != coordination.ReasonLineage {
		t.Errorf("a claim before rebind: %q", reason)
	}
	promoted := r.readManifestDigest()
	result = r.run(rebindRequest())
	sqlite := r.readIdentity(authority.KindSQLite)
	if result.Facts["store_binding"] != string(sqlite) || result.Facts["previous_store_binding"] != string(file) ||
		result.Facts["migration_id"] != r.readManifest().MigrationID || result.Facts["manifest_digest"] != "sha256:"+promoted {
		t.Errorf("rebound: %v", result.Facts)
	}
	if reason := r.claims(authority.KindSQLite, "claim-after"); reason != "" {
		t.Errorf("a claim after rebind: %s", reason)
	}
	r.requireRefusal(rebindRequest(), hold.KindRefused, "store_bound_already")
	r.run(rollbackRequest()) // the lease of that claim runs, and goes with the head
	r.requireAuthority(authority.KindFile)
	r.requireRefusal(freezeToSQLite(), hold.KindRefused, "store_binding")
	if reason := r.claims(authority.KindFile, "claim-back"); reason != coordination.ReasonLineage {
		t.Errorf("a claim after the way back: %q", reason)
	}
	if got := r.run(rebindRequest()).Facts["store_binding"]; got != string(file) {
		t.Errorf("bound back to %s", got)
	}
	if err := r.proved(); err != nil {
		t.Errorf("manifest verify: %v", err)
	}
}

// The same on a server, whose identity all its Goals share.
func TestHeadIsReboundOnAServer_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := newRigWithHead(t, claimedHeadV0())
	r.addServer()
	r.run(upgradeHeadRequest(r.readIdentity(authority.KindFile)))
	r.run(requestToServer(r, cutover.CommandFreeze))
	r.run(cutover.Request{Command: cutover.CommandImport})
	r.run(cutover.Request{Command: cutover.CommandCompare})
	r.run(cutover.Request{Command: cutover.CommandPromote, Accept: acceptMissingRehearsal()})
	r.requireAuthority(authority.KindPostgreSQL)
	if reason := r.claims(authority.KindPostgreSQL, "claim-before"); reason != coordination.ReasonLineage {
		t.Errorf("a claim before rebind: %q", reason)
	}
	r.requireRefusal(freezeToSQLite(), hold.KindRefused, "store_binding")
	plan := r.previewDigest(rebindRequest(), "op-server")
	first, err := r.tryExecute(rebindRequest(), "op-server", plan)
	if err != nil || first.Facts["store_binding"] != string(r.readIdentity(authority.KindPostgreSQL)) {
		t.Fatalf("%+v, %v", first, err)
	}
	for _, path := range r.listOutcomeFiles() { // this host lost the outcome, and the server has it
		if text, err := os.ReadFile(path); err == nil && strings.Contains(string(text), "op-server") {
			if err := os.Remove(path); err != nil {
				t.Fatal(err)
			}
		}
	}
	again, err := r.tryExecute(rebindRequest(), "op-server", plan)
	if err != nil || again.Status != "replayed" || fmt.Sprint(again.Facts) != fmt.Sprint(first.Facts) || r.readHead(authority.KindPostgreSQL).Cursor != 3 {
		t.Errorf("from the server: %+v, %v", again, err)
	}
	if reason := r.claims(authority.KindPostgreSQL, "claim-after"); reason != "" {
		t.Errorf("a claim after rebind: %s", reason)
	}
}

func (r *rig) proved() error {
	r.Helper()
	_, err := r.flow.Goal().ProveRecord(context.Background())
	return err
}

// A head that is bound to another store than its own is held until it is rebound.
func TestHeadBoundElsewhereIsHeld(t *testing.T) {
	r := newRigWithHead(t, claimedHeadV0())
	r.run(upgradeHeadRequest(r.readIdentity(authority.KindFile)))
	text := string(r.readHead(authority.KindFile).Projection)
	last := strings.LastIndex(text, string(r.readIdentity(authority.KindFile))) // the earlier occurrence is in the receipt
	head := text[:last] + "sqlite:" + strings.Repeat("1", 32) + text[last+len("file:")+32:]
	s := r.openStore(authority.KindFile, side.AccessWrite)
	before, err := s.Load(context.Background())
	if err != nil {
		t.Fatal(err)
	}
	_, err = s.Commit(context.Background(), authority.CommitRequest{Expected: before.Revision, OperationID: "bound-elsewhere", Events: []byte("[]"), Projection: []byte(head), Receipts: []byte("[]")})
	if err := errors.Join(err, s.Close()); err != nil {
		t.Fatal(err)
	}
	r.inspectionHolds("store_binding")
	refusal := r.requireRefusal(freezeToSQLite(), hold.KindRefused, "store_binding")
	if refusal.Holds[0].Acceptable {
		t.Error("nobody may accept it")
	}
}

// The change and its receipt are one transaction. A command that was killed after it, but before
// storing its outcome, is answered from the receipt and commits nothing again.
func TestHeadChangeThatDiedBeforeItsOutcome(t *testing.T) {
	r := newRigWithHead(t, claimedHeadV0())
	request := upgradeHeadRequest(r.readIdentity(authority.KindFile))
	plan := r.previewDigest(request, "op-head")
	first, err := r.tryExecute(request, "op-head", plan)
	if err != nil {
		t.Fatal(err)
	}
	again, err := r.tryExecute(request, "op-head", plan)
	if err != nil || again.Status != "replayed" || fmt.Sprint(again.Facts) != fmt.Sprint(first.Facts) {
		t.Errorf("replayed: %+v, %v", again, err)
	}
	if err := os.Remove(r.listOutcomeFiles()[0]); err != nil {
		t.Fatal(err)
	}
	again, err = r.tryExecute(request, "op-head", plan)
	if err != nil || again.Status != "done" || fmt.Sprint(again.Facts) != fmt.Sprint(first.Facts) {
		t.Errorf("from the receipt: %+v, %v", again, err)
	}
	if cursor := r.readHead(authority.KindFile).Cursor; cursor != 2 {
		t.Errorf("head at cursor %s", cursor)
	}
	if _, err := r.tryExecute(request, "op-head", otherPlanDigest); hold.AsRefusal(err).Reason != "operation_identity_mismatch" {
		t.Errorf("other content: %v", err)
	}
}

// A head whose receipts and claims disagree, and one of no known schema, are refused, and
// the refusal is the outcome.
func TestHeadsThatAreNotUpgraded(t *testing.T) {
	for reason, spoil := range map[string]func(head map[string]any){
		"head_corruption":     func(h map[string]any) { h["authority_revision"] = 3 },
		"head_schema_unknown": func(h map[string]any) { h["schema_version"] = "loopx_coordination_head_v2" },
	} {
		t.Run(reason, func(t *testing.T) {
			head := claimedHeadV0()
			spoil(head)
			r := newRigWithHead(t, head)
			request := upgradeHeadRequest(r.readIdentity(authority.KindFile))
			r.requireRefusal(request, hold.KindRefused, reason)
			_, err := r.tryExecute(request, "op-head", otherPlanDigest)
			if refusal := hold.AsRefusal(err); refusal.Reason != reason || len(r.listOutcomeFiles()) != 1 {
				t.Errorf("executed: %v, %d outcomes", err, len(r.listOutcomeFiles()))
			}
			before := r.hashRoot()
			again, err := r.tryExecute(request, "op-head", otherPlanDigest)
			if refusal := hold.AsRefusal(err); refusal.Reason != reason || again.Status != "replayed" {
				t.Errorf("again: %+v, %v", again, err)
			}
			if changed := before.Diff(r.hashRoot()); len(changed) != 0 || r.readHead(authority.KindFile).Cursor != 1 {
				t.Errorf("changed %v", changed)
			}
		})
	}
	r := newRig(t, "goal-file-v1")
	r.requireRefusal(upgradeHeadRequest(r.readIdentity(authority.KindFile)), hold.KindRefused, "head_has_no_binding")
}
