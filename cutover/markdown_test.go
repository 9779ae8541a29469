package cutover_test

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/cutover"
	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/hold"
	"github.com/loopx-project/loopx-migrate/internal/fixture"
	"github.com/loopx-project/loopx-migrate/legacy"
	"github.com/loopx-project/loopx-migrate/side"
)

// The first transaction says what LoopX's own import says: one event and one receipt
// with the operation that the writer fence names, plan and projection digest.
func TestFilesForward(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := newMarkdownRig(t)
	before := r.readFile(r.statePath())
	goal := legacy.Inspect(legacy.Files{Goal: markdownGoal, State: before}, r.flow.Clock())
	r.migrateToSQLite()
	var writers struct {
		Schema    string `json:"schema_version"`
		ID        string `json:"fence_id"`
		Operation string `json:"import_operation_id"`
		Plan      string `json:"import_plan_sha256"`
	}
	text := r.readFile(r.flow.Place.WriterFence())
	if err := json.Unmarshal(text, &writers); err != nil {
		t.Fatal(err)
	}
	spelled := fmt.Sprintf("{\n  \"schema_version\": %q,\n  \"state\": \"engaged\",\n  \"goal_id\": \"demo-small\",\n  \"fence_id\": \"cold-import:op-1\",\n  \"import_operation_id\": \"op-1\",\n  \"import_plan_sha256\": %q\n}\n",
		"loopx_cold_source_import_writer_fence_v0", writers.Plan)
	if string(text) != spelled {
		t.Errorf("the writer fence is\n%s", text)
	}
	page, err := r.openSQLite(side.AccessUntouched).Scan(context.Background(), 0, 5)
	if err != nil || len(page.Transactions) != 1 || page.HasMore {
		t.Fatalf("%d transactions, %v", len(page.Transactions), err)
	}
	first := page.Transactions[0]
	mark := `[{"goal_id":"demo-small","import_plan_sha256":"` + writers.Plan + `","operation_id":"op-1","schema_version":"loopx_cold_source_import_%s_v0","source_projection_sha256":"` +
		fixture.SHA256(first.Projection) + `"}]`
	if first.OperationID != "op-1" || string(first.Events) != fmt.Sprintf(mark, "event") || string(first.Receipts) != fmt.Sprintf(mark, "receipt") {
		t.Errorf("operation %s, events %s, receipts %s", first.OperationID, first.Events, first.Receipts)
	}
	if len(goal.Listing.Rows) != 6 || strings.Count(string(first.Projection), `"schema_version":"todo_item_v0"`) != 6 || strings.Count(string(first.Projection), `"task_lease_v0"`) != 1 {
		t.Errorf("projection %s", first.Projection)
	}
	if !bytes.Equal(before, r.readFile(r.statePath())) {
		t.Error("the state file changed")
	}
	m := r.readManifest()
	if len(m.Accepted) != 1 || m.Accepted[0].Hold != "writers_not_stopped" || m.Accepted[0].Owner != r.flow.Principal || m.Kept == nil {
		t.Errorf("accepted %+v, kept %+v", m.Accepted, m.Kept)
	}
}

// An abort from each phase returns the Goal to its files, byte for byte, and removes the selector
// and the fence. Another program's fence is never lifted.
func TestFilesAbort(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	for steps := range 4 {
		r := newMarkdownRig(t)
		before := fixture.TreeHash(t, filepath.Join(r.dir, "project", ".codex"))
		r.run(freezeMarkdown())
		for _, command := range []string{cutover.CommandImport, cutover.CommandCompare}[:min(steps, 2)] {
			r.run(cutover.Request{Command: command})
		}
		r.run(cutover.Request{Command: cutover.CommandAbort})
		r.requireAuthority(authority.KindLegacy)
		for _, path := range []string{r.flow.Place.WriterFence(), r.flow.Place.Selector(), r.flow.Place.Database()} {
			if _, err := os.Stat(path); !errors.Is(err, os.ErrNotExist) {
				t.Errorf("after %d steps %s is there: %v", steps, filepath.Base(path), err)
			}
		}
		r.removeFiles(r.statePath() + ".lock")
		if diff := before.Diff(fixture.TreeHash(t, filepath.Join(r.dir, "project", ".codex"))); len(diff) != 0 {
			t.Errorf("changed: %v", diff)
		}
		if steps == 3 {
			r.migrateToSQLite()
		}
	}
	r := newMarkdownRig(t)
	r.run(freezeMarkdown())
	r.editFile(r.flow.Place.WriterFence(), `"op-1"`, `"op-2"`)
	if _, err := r.tryRun(cutover.Request{Command: cutover.CommandAbort}); !errors.Is(err, fence.ErrForeignFence) {
		t.Errorf("abort over a foreign fence: %v", err)
	}
}

// Holds against a freeze are named and nothing is changed. Holds that have arisen since the preview
// are found under the locks.
func TestFilesHolds(t *testing.T) {
	r := newMarkdownRig(t)
	unattested := freezeMarkdown()
	unattested.WritersStopped = false
	r.requireRefusal(unattested, hold.KindRefused, "writers_not_stopped")
	r.requireRefusal(cutover.Request{Command: cutover.CommandImport, To: cutover.Target{Kind: authority.KindSQLite}}, hold.KindRefused, "source_not_frozen")
	released := r.readFile(r.leasePath("todo_fce99541009e"))
	r.editFile(r.leasePath("todo_fce99541009e"), `"status": "released"`, `"status": "active"`)
	r.editFile(r.leasePath("todo_fce99541009e"), "2026-12-01T15:47:19Z", "2099-12-01T15:47:19Z")
	refusal := r.requireRefusal(freezeMarkdown(), hold.KindRefused, "lease_active")
	if len(refusal.Holds) != 1 || refusal.Holds[0].Record != "todo_fce99541009e" || !strings.Contains(refusal.Holds[0].Detail, "owner alice, key sha256:fcf51793af01, expires 2099") || strings.Contains(refusal.Holds[0].Detail, "small-run-1") {
		t.Errorf("%+v", refusal.Holds)
	}
	active := r.readFile(r.leasePath("todo_fce99541009e"))
	write := func(text []byte) {
		if err := os.WriteFile(r.leasePath("todo_fce99541009e"), text, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	write(released)
	request := freezeMarkdown()
	request.OperationID = "op-late"
	preview, err := r.flow.Run(context.Background(), request)
	if err != nil {
		t.Fatal(err)
	}
	write(active)
	request.Execute, request.PlanDigest, request.Through = true, preview.PlanDigest, 1
	if _, err := r.flow.Run(context.Background(), request); hold.AsRefusal(err).Reason != "lease_active" {
		t.Errorf("a lease since the preview: %v", err)
	}
	r.requireAuthority(authority.KindLegacy)
	if r.readManifest() != nil {
		t.Error("a refused freeze left a record")
	}
}

// A Todo that is written behind the fence is named, and promote refuses; prose may be
// written.
func TestFilesWrittenBehindTheFence(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := newMarkdownRig(t)
	r.run(freezeMarkdown())
	r.run(cutover.Request{Command: cutover.CommandImport})
	r.run(cutover.Request{Command: cutover.CommandCompare})
	r.editFile(r.statePath(), "- Nothing yet.", "- Prose that somebody wrote.")
	before := r.readFile(r.statePath())
	r.editFile(r.statePath(), "[P3] Wait for the staging host", "[P3] Wait no more")
	r.requireRefusal(cutover.Request{Command: cutover.CommandPromote}, hold.KindRefused, "source_written")
	if err := os.WriteFile(r.statePath(), before, 0o600); err != nil {
		t.Fatal(err)
	}
	r.run(cutover.Request{Command: cutover.CommandPromote})
	r.requireAuthority(authority.KindSQLite)
	if !bytes.Contains(r.readFile(r.statePath()), []byte("Prose that somebody wrote.")) {
		t.Error("prose is lost")
	}
}
