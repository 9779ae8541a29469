package rehearsal

import (
	"bytes"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/authority/head"
	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/internal/fixture"
	"github.com/loopx-project/loopx-migrate/legacy"
)

var nine = time.Date(2026, 11, 3, 9, 0, 0, 0, time.UTC)

// filesOf is a copy of one of LoopX's Goals of legacy files, in a handoff mode.
func filesOf(t *testing.T, name, mode string) goalCopy {
	t.Helper()
	at := goalCopy{dir: fixture.Copy(t, "legacy/"+name)}
	var err error
	if at.registration, err = fence.ReadRegistry(at.dir+"/project/.loopx/registry.json", "demo-"+name); err != nil {
		t.Fatal(err)
	}
	if at.place, err = authority.NewPlace(at.registration.RuntimeRoot, "demo-"+name); err != nil {
		t.Fatal(err)
	}
	files, err := at.loadFiles()
	if err != nil {
		t.Fatal(err)
	}
	if err := at.writeFiles(legacy.Returned{State: legacy.InMode(files.State, mode)}); err != nil {
		t.Fatal(err)
	}
	return at
}

// The built-in workload meets each command and each refusal that an arm is to show, in both
// modes, and leaves no lease behind. The answers are what LoopX's rules give.
func TestBuiltInWorkload(t *testing.T) {
	for mode, want := range map[string]string{
		"hard_lease": `applied, applied, rejected todo_already_claimed, applied, applied, already_applied, applied, conflict stale_lease_fence,
			applied, applied, conflict operation_identity_mismatch, conflict provider_revision_mismatch, applied, applied, applied,
			rejected dependency_closed, applied, applied, applied, applied, not_asked`,
		"soft_claim": `applied, applied, rejected todo_already_claimed, applied, rejected handoff_mode_forbids_lease, already_applied,
			rejected handoff_mode_forbids_lease, rejected handoff_mode_forbids_lease, applied, rejected todo_already_claimed,
			conflict operation_identity_mismatch, conflict provider_revision_mismatch, applied, applied, applied,
			rejected dependency_closed, applied, applied, applied, applied, not_asked`,
	} {
		at := filesOf(t, "small", mode)
		store, err := openFilesStore(at)
		if err != nil {
			t.Fatal(err)
		}
		w := BuiltIn(store.rows[0].Projection, 1, nine)
		done, err := (&workloadRunner{store: store, clock: time.Now}).runAll(t.Context(), w)
		if err != nil {
			t.Fatal(err)
		}
		if got := strings.Join(done.answers, ", "); got != strings.Join(strings.Fields(want), " ") {
			t.Errorf("%s: %s", mode, got)
		}
		now, err := at.headFromFiles()
		if err != nil {
			t.Fatal(err)
		}
		before, after := head.Of(store.rows[0].Projection), head.Of(now)
		for _, lease := range after.Leases {
			if was := before.Leases.Text(lease.TodoID); !bytes.Equal(was, lease.Text) && after.Leases.Of(lease.TodoID).Text("status") != "released" {
				t.Errorf("%s: the lease of %s is left", mode, lease.TodoID)
			}
		}
	}
}

func TestWorkloadsAreReadBack(t *testing.T) {
	text, err := BuiltIn(authority.Canonical("{}"), 60, nine).Encode()
	if err != nil {
		t.Fatal(err)
	}
	again, err := ReadWorkload(bytes.NewReader(text))
	if err != nil {
		t.Fatal(err)
	}
	if back, err := again.Encode(); err != nil || !bytes.Equal(text, back) {
		t.Errorf("read back it is another file (%v)", err)
	}
}

func TestWorkloadsThatAreRefused(t *testing.T) {
	const header = `{"schema_version":"loopx_migrate_workload_v2","name":"w","begins_at":"2026-11-03T09:00:00Z"}` + "\n"
	const archive = `{"operation_id":"a","op":"archive_todo","agent":"south","todo_id":"t"}`
	for name, c := range map[string]struct {
		text string
		line int
	}{
		"nothing":             {"", 1},
		"no header":           {archive, 1},
		"an unknown version":  {strings.Replace(header, "_v2", "_v0", 1) + archive, 1},
		"no operation":        {header, 1},
		"an unknown command":  {header + strings.Replace(archive, "archive_todo", "delete", 1), 2},
		"an unknown field":    {header + strings.Replace(archive, `"a"`, `"a","force":true`, 1), 2},
		"an unknown member":   {header + strings.Replace(archive, `"t"`, `"t","with":{"force":true}`, 1), 2},
		"an id twice":         {header + archive + "\n" + archive, 3},
		"no todo":             {header + strings.Replace(archive, `,"todo_id":"t"`, "", 1), 2},
		"no agent":            {header + strings.Replace(archive, `,"agent":"south"`, "", 1), 2},
		"a replay of nothing": {header + `{"operation_id":"a","op":"replay","of":"b"}`, 2},
		"a lag of nothing":    {header + `{"operation_id":"a","op":"lag","page":3}`, 2},
		"no transaction":      {header + `{"operation_id":"a","op":"commit_again"}`, 2},
		"a lease for ever":    {header + `{"operation_id":"a","op":"claim_work","agent":"south","todo_id":"t"}`, 2},
		"half a line":         {header + `{"operation_id":"a"`, 2},
	} {
		_, err := ReadWorkload(strings.NewReader(c.text))
		var refused *WorkloadError
		if !errors.As(err, &refused) || refused.Line != c.line {
			t.Errorf("%s: %v, want line %d", name, err, c.line)
		}
	}
}

// Of three arms the odd one is named, of two none.
func TestOddAnswers(t *testing.T) {
	for _, c := range []struct {
		values map[string]string
		odd    string
		same   bool
	}{
		{map[string]string{"legacy": "applied", "file": "applied", "sqlite": "applied"}, "", true},
		{map[string]string{"file": "applied"}, "", true},
		{map[string]string{"legacy": "applied", "file": "rejected todo_unknown", "sqlite": "rejected todo_unknown"}, "legacy", false},
		{map[string]string{"file": "applied", "sqlite": "rejected todo_unknown"}, "", false},
		{map[string]string{"legacy": "a", "file": "b", "sqlite": "c"}, "", false},
	} {
		if odd, same := findOutlier(c.values); odd != c.odd || same != c.same {
			t.Errorf("%v: odd %q, same %v", c.values, odd, same)
		}
	}
}
