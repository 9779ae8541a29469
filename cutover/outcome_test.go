package cutover_test

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/beside"
	"github.com/loopx-project/loopx-migrate/cutover"
	"github.com/loopx-project/loopx-migrate/hold"
	"github.com/loopx-project/loopx-migrate/internal/fixture"
	"github.com/loopx-project/loopx-migrate/internal/lockfile"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// A final refusal is an outcome. It is stored before it is returned, and a retry gets it again,
// with the Goal's current state and the command for a new preview.
func TestDecidedRefusalsAreStoredAndReplayed(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	for name, c := range map[string]struct {
		prepare func(r *rig)
		request cutover.Request
		plan    func(r *rig, request cutover.Request) string
		kind    hold.Kind
		reason  string
	}{
		"3, wrong phase": {nil, cutover.Request{Command: cutover.CommandPromote}, nil, hold.KindRefused, "wrong_phase"},
		"3, nothing to resume": {nil, cutover.Request{Command: cutover.CommandResume}, nil,
			hold.KindRefused, "nothing_to_resume"},
		"3, a hold": {(*rig).commitForeignBinding, freezeToSQLite(), (*rig).plan, hold.KindRefused, "store_binding"},
		"3, less than asked for": {func(r *rig) { r.run(freezeToSQLite()); r.run(cutover.Request{Command: cutover.CommandImport}) },
			cutover.Request{Command: cutover.CommandCompare, Parity: cutover.ParityOptions{MinimumOperations: 100000}}, (*rig).plan,
			hold.KindRefused, "insufficient_evidence"},
		"4, the arms differ": {func(r *rig) {
			r.run(freezeToSQLite())
			r.run(cutover.Request{Command: cutover.CommandImport})
			r.commitIgnoringFence(r.flow.Place.Journal())
		}, cutover.Request{Command: cutover.CommandCompare}, (*rig).plan, hold.KindDiffers, "parity_differs"},
		"5, another plan": {nil, freezeToSQLite(), nil, hold.KindConflict, "plan_changed"},
		"5, another plan of a grant": {nil, cutover.Request{Command: cutover.CommandGrant, Principal: "os:#54322"}, nil,
			hold.KindConflict, "plan_changed"},
	} {
		t.Run(name, func(t *testing.T) {
			r := newRig(t, "goal-file-v1")
			if c.prepare != nil {
				c.prepare(r)
			}
			plan := otherPlanDigest
			if c.plan != nil {
				plan = c.plan(r, c.request)
			}
			stored := len(r.listOutcomeFiles())
			_, err := r.tryExecute(c.request, "op-refused", plan)
			first := hold.AsRefusal(err)
			if first.Kind != c.kind || first.Reason != c.reason || len(r.listOutcomeFiles()) != stored+1 {
				t.Fatalf("kind %d, %v, %d outcomes", first.Kind, err, len(r.listOutcomeFiles()))
			}
			before := r.hashRoot()
			result, err := r.tryExecute(c.request, "op-refused", plan)
			again := hold.AsRefusal(err)
			if again.Kind != first.Kind || again.Reason != first.Reason || again.Sentence != first.Sentence || len(again.Holds) != len(first.Holds) {
				t.Errorf("the same command again: %v; first %v", again, first)
			}
			next := c.request.Command
			if next == cutover.CommandResume {
				next = "status" // there is nothing to resume
			}
			if result.Status != "replayed" || result.Observed["phase"] == "" || result.Observed["authority"] == "" || result.Next[0].Do.Command != next {
				t.Errorf("replayed as %+v, next %v", result, result.Next)
			}
			if changed := before.Diff(r.hashRoot()); len(changed) != 0 {
				t.Errorf("a replay changed %v", changed)
			}
		})
	}
}

func (r *rig) plan(request cutover.Request) string {
	r.Helper()
	return r.previewDigest(request, "op-refused")
}

// Usage errors, locks that could not be acquired, stores out of reach and outcomes that are not
// proved are no outcomes.
func TestPassingTroubleIsNeverStored(t *testing.T) {
	r := newRig(t, "goal-file-v1")
	wants := func(kind hold.Kind, reason string, err error) {
		t.Helper()
		if refusal := hold.AsRefusal(err); refusal.Kind != kind || refusal.Reason != reason || len(r.listOutcomeFiles()) != 0 {
			t.Errorf("kind %d, %v, %d outcomes; want %s and none", refusal.Kind, err, len(r.listOutcomeFiles()), reason)
		}
	}
	_, err := r.tryExecute(freezeToSQLite(), "", "")
	wants(hold.KindUsage, "plan_required", err)

	plan := r.previewDigest(freezeToSQLite(), "op-locked")
	if err := os.MkdirAll(r.flow.Folder.Dir(), 0o700); err != nil {
		t.Fatal(err)
	}
	lock, err := lockfile.AcquireKernel(context.Background(), r.flow.Folder.OperatorLock(), 0, "test")
	if err != nil {
		t.Fatal(err)
	}
	r.flow.LockWait = 1
	_, err = r.tryExecute(freezeToSQLite(), "op-locked", plan)
	wants(hold.KindUnreachable, "lock_timeout", err)
	if err := lock.Release(); err != nil {
		t.Fatal(err)
	}
	r.flow.LockWait = 2e9

	request, plan := freezeToSQLite(), r.previewDigest(freezeToSQLite(), "op-dies")
	request.Through = authority.Cursor(r.rows)
	r.killAtProbe(func() { _, _ = r.tryExecute(request, "op-dies", plan) }) // it does not return

	// Its intent remains, so a refusal now is not stored as its outcome either.
	put := r.backUpFile(r.flow.Place.Journal())
	if err := os.Remove(r.flow.Place.Journal()); err != nil {
		t.Fatal(err)
	}
	_, err = r.tryExecute(request, "op-dies", r.previewedOf("op-dies"))
	if refusal := hold.AsRefusal(err); refusal.Kind != hold.KindUnproved || len(r.listOutcomeFiles()) != 0 {
		t.Errorf("without its source: %v, %d outcomes", err, len(r.listOutcomeFiles()))
	}
	put()
}

// previewedOf is the plan digest of the step that died.
func (r *rig) previewedOf(operation string) string {
	r.Helper()
	intent := r.readManifest().Intent
	if intent == nil || intent.OperationID != operation {
		r.Fatalf("no intent of %s stands: %+v", operation, intent)
	}
	return "sha256:" + intent.PlanDigest.String()
}

// The same operation id under another principal is another operation: another outcome,
// another step, another migration.
func TestSameIDUnderAnotherPrincipal(t *testing.T) {
	r := newRig(t, "goal-file-v1")
	owner := r.flow.Principal
	r.run(cutover.Request{Command: cutover.CommandGrant, Principal: "os:#54322"})
	migrations := map[string]bool{}
	for _, principal := range []string{owner, "os:#54322"} {
		r.flow.Principal = principal
		request := freezeToSQLite()
		plan := r.previewDigest(request, "op-same")
		request.Through = authority.Cursor(r.rows)
		result, err := r.tryExecute(request, "op-same", plan)
		if err != nil || result.Status != "done" {
			t.Fatalf("%s: %v", principal, err)
		}
		migrations[result.MigrationID] = true
		if step := r.readManifest().StepOf(principal, "op-same"); step == nil || step.FinishedBy != "" {
			t.Errorf("the step of %s: %+v", principal, step)
		}
		if again, err := r.tryExecute(request, "op-same", plan); err != nil || again.Status != "replayed" || again.MigrationID != result.MigrationID {
			t.Errorf("%s again: %+v, %v", principal, again, err)
		}
		r.run(cutover.Request{Command: cutover.CommandAbort})
	}
	if len(migrations) != 2 {
		t.Errorf("migrations %v", migrations)
	}
}

// An operation that died between its record and its outcome is found in its record, also
// when that is an earlier one by now.
func TestOperationFoundInAnEarlierRecord(t *testing.T) {
	r := newRig(t, "goal-file-v1")
	plan := r.previewDigest(freezeToSQLite(), "op-early")
	request := freezeToSQLite()
	request.Through = authority.Cursor(r.rows)
	first, err := r.tryExecute(request, "op-early", plan)
	if err != nil {
		t.Fatal(err)
	}
	if err := os.Remove(r.listOutcomeFiles()[0]); err != nil {
		t.Fatal(err)
	}
	r.run(cutover.Request{Command: cutover.CommandAbort})
	r.run(freezeToSQLite())
	now := r.readManifestDigest()
	again, err := r.tryExecute(request, "op-early", plan)
	if err != nil || again.MigrationID != first.MigrationID || again.Phase != manifest.PhaseFrozen || again.Facts["logical_digest"] != first.Facts["logical_digest"] {
		t.Errorf("%+v, %v", again, err)
	}
	if r.readManifestDigest() != now {
		t.Error("the current record was changed")
	}
	if again, err = r.tryExecute(request, "op-early", plan); err != nil || again.Status != "replayed" {
		t.Errorf("%+v, %v", again, err)
	}
}

// Any user with a grant can finish a command that another began; it stays recorded under the first
// user.
func TestAnotherPrincipalResumes(t *testing.T) {
	r := newRig(t, "goal-file-v1")
	owner := r.flow.Principal
	r.run(cutover.Request{Command: cutover.CommandGrant, Principal: "os:#54322"})
	r.killBehindFence(freezeToSQLite())
	r.flow.Principal = "os:#54323"
	r.requireRefusal(cutover.Request{Command: cutover.CommandResume}, hold.KindRefused, "permission_denied")
	r.flow.Principal = "os:#54322"
	r.run(cutover.Request{Command: cutover.CommandResume})
	step := r.readManifest().Steps[0]
	if step.Principal != owner || step.FinishedBy != "os:#54322" {
		t.Errorf("step of %s, finished by %s", step.Principal, step.FinishedBy)
	}
	if step.ResumedAt.Before(step.StartedAt) { // a step that did not die has no such time
		t.Errorf("begun %v, resumed %v", step.StartedAt, step.ResumedAt)
	}
	r.flow.Principal = "os:#54323"
	r.requireRefusal(cutover.Request{Command: cutover.CommandImport}, hold.KindRefused, "permission_denied")
}

// An outcome that the record contradicts, that is torn, or that is of a later format:
// refused, with the file as it was and no other place asked.
func TestOutcomesThatCannotBeTrusted(t *testing.T) {
	request := cutover.Request{Command: cutover.CommandImport}
	for name, spoil := range map[string]func(r *rig, command manifest.Command, o manifest.Outcome){
		"no such step": func(r *rig, command manifest.Command, o manifest.Outcome) {
			r.store(command, o)
		},
		"no such migration": func(r *rig, command manifest.Command, o manifest.Outcome) {
			o.MigrationID = "mig-0000000000000000"
			r.store(command, o)
		},
		"torn": func(r *rig, command manifest.Command, o manifest.Outcome) {
			r.store(command, o)
			path := r.listOutcomeFiles()[1]
			if o, err := os.ReadFile(path); err != nil || !strings.Contains(string(o), "op-forged") {
				path = r.listOutcomeFiles()[0]
			}
			if err := os.Truncate(path, 40); err != nil {
				r.Fatal(err)
			}
		},
		"a folder": func(r *rig, command manifest.Command, o manifest.Outcome) {
			before := r.listOutcomeFiles()
			r.store(command, o)
			for _, path := range r.listOutcomeFiles() {
				if !strings.Contains(strings.Join(before, " "), path) {
					if err := errors.Join(os.Remove(path), os.Mkdir(path, 0o700)); err != nil {
						r.Fatal(err)
					}
				}
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			r := newRig(t, "goal-file-v1")
			r.run(freezeToSQLite())
			plan := r.previewDigest(request, "op-forged")
			command := manifest.Command{Kind: request.Command, OperationID: "op-forged", Principal: r.flow.Principal, GoalID: goal,
				Arguments: map[string]string{"plan": plan, "place": "", "parity": "", "to": "", "tenant": "", "through": "0"}}
			fingerprint, err := command.Fingerprint()
			if err != nil {
				t.Fatal(err)
			}
			spoil(r, command, manifest.Outcome{SchemaVersion: manifest.OutcomeSchema, Command: request.Command, OperationID: "op-forged", GoalID: goal,
				Principal: r.flow.Principal, Fingerprint: fingerprint, MigrationID: r.readManifest().MigrationID, ReasonCode: manifest.Done})
			before := r.hashRoot()
			result, err := r.tryExecute(request, "op-forged", plan)
			if refusal := hold.AsRefusal(err); refusal.Kind != hold.KindUnproved && refusal.Kind != hold.KindUnreachable || result.Status != "" {
				t.Errorf("%+v, %v", result, err)
			}
			if changed := before.Diff(r.hashRoot()); len(changed) != 0 {
				t.Errorf("changed %v", changed)
			}
		})
	}
}

func (r *rig) store(command manifest.Command, o manifest.Outcome) {
	r.Helper()
	if err := r.flow.Folder.StoreOutcome(command, o); err != nil {
		r.Fatal(err)
	}
}

// A grant that died between its effect and its outcome is found in its effect, and is
// given once.
func TestGrantThatDiedBeforeItsOutcome(t *testing.T) {
	r := newRig(t, "goal-file-v1")
	request := cutover.Request{Command: cutover.CommandGrant, Principal: "os:#54322"}
	plan := r.previewDigest(request, "op-grant")
	if _, err := r.tryExecute(request, "op-grant", plan); err != nil {
		t.Fatal(err)
	}
	if err := os.Remove(r.listOutcomeFiles()[0]); err != nil { // as if it had died before it was stored
		t.Fatal(err)
	}
	other := request
	other.Principal = "os:#54323"
	if _, err := r.tryExecute(other, "op-grant", plan); hold.AsRefusal(err).Reason != "record_tampered" {
		t.Errorf("other content under the id: %v", err)
	}
	if result, err := r.tryExecute(request, "op-grant", plan); err != nil || result.Status != "done" || result.Facts["change"] != "1" {
		t.Errorf("the same again: %+v, %v", result, err)
	}
	list, err := beside.Grants(r.flow)
	if err != nil || len(list.Changes) != 1 || len(list.Holders) != 1 || list.Holders[0].Principal != "os:#54322" {
		t.Errorf("%+v, %v", list, err)
	}
}

// A user without a grant learns nothing of what is stored, and not one byte is added. Grants that
// cannot be read or trusted count for no user.
func TestDeniedWhateverIsStored(t *testing.T) {
	r := newRig(t, "goal-file-v1")
	owner := r.flow.Principal
	r.run(cutover.Request{Command: cutover.CommandGrant, Principal: "role:operator"})
	r.flow.Principal = manifest.RolePrincipal("operator")
	request := freezeToSQLite()
	plan := r.previewDigest(request, "op-role")
	request.Through = authority.Cursor(r.rows)
	first, err := r.tryExecute(request, "op-role", plan)
	if err != nil {
		t.Fatal(err)
	}
	r.flow.Principal = owner
	r.run(cutover.Request{Command: cutover.CommandRevoke, Principal: "role:operator"})
	r.flow.Principal = "role:operator"
	other := request
	other.Through = authority.Cursor(r.rows - 1)
	before := r.hashRoot()
	for _, asked := range []cutover.Request{request, other, {Command: cutover.CommandGrant, Principal: "os:#54322"}, {Command: cutover.CommandResume}} {
		result, err := r.tryExecute(asked, "op-role", plan)
		if refusal := hold.AsRefusal(err); refusal.Reason != "permission_denied" || refusal.Kind != hold.KindRefused || result.Status != "" || len(result.Facts) != 0 {
			t.Errorf("%s: %+v, %v", asked.Command, result, err)
		}
	}
	if changed := before.Diff(r.hashRoot()); len(changed) != 0 {
		t.Errorf("denials changed %v", changed)
	}
	r.flow.Principal = owner
	r.run(cutover.Request{Command: cutover.CommandGrant, Principal: "role:operator"})
	r.flow.Principal = "role:operator"
	again, err := r.tryExecute(request, "op-role", plan)
	if err != nil || again.Status != "replayed" || again.Facts["logical_digest"] != first.Facts["logical_digest"] || again.Phase != manifest.PhaseFrozen {
		t.Errorf("after the grant's return: %+v, %v", again, err)
	}
	r.spoilGrants()
	if _, err := r.tryExecute(request, "op-role", plan); hold.AsRefusal(err).Reason != "record_tampered" {
		t.Errorf("by grants that cannot be trusted: %v", err)
	}
	r.flow.Principal = owner
	r.run(cutover.Request{Command: cutover.CommandAbort}) // the owner's grant is not stored in any file
	r.requireAuthority(authority.KindFile)
}

func (r *rig) spoilGrants() {
	r.Helper()
	path := filepath.Join(r.flow.Folder.Dir(), "grants.json")
	text, err := os.ReadFile(path)
	if err != nil {
		r.Fatal(err)
	}
	if err := os.WriteFile(path, append(text, ' '), 0o600); err != nil {
		r.Fatal(err)
	}
}
