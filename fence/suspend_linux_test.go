package fence

import (
	"os"
	"strings"
	"testing"
	"time"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/atomicfile"
	"github.com/loopx-project/loopx-migrate/internal/fixture"
	"github.com/loopx-project/loopx-migrate/manifest"
)

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// migrationInProgress is a Goal with the manifest of a cutover that is about to freeze it.
func migrationInProgress(t *testing.T) (authority.Place, *manifest.Manifest) {
	p := newPlace(t)
	m := &manifest.Manifest{SchemaVersion: manifest.SchemaVersion, MigrationID: "mig-1", GoalID: goal, Phase: manifest.PhasePlanned,
		Source: manifest.Binding{Kind: authority.KindFile, Identity: identityF}, Target: manifest.Binding{Kind: authority.KindSQLite, Identity: identityA},
		Fence: &manifest.Fence{ID: "loopx-migrate:mig-1"}, Intent: &manifest.Intent{Command: "cutover", OperationID: "op-1"}}
	_, err := manifest.Open(p).Save(manifest.Snapshot{}, m)
	check(t, err)
	return p, m
}

func TestASuspendedSelectorChangesOnlyWhenItHasNoName(t *testing.T) {
	const next = `{"provider": "sqlite"}`
	for name, c := range map[string]struct {
		meanwhile func(selector string) error
		forwarded bool
	}{
		"replaced":     {os.Remove, true},
		"not replaced": {func(string) error { return nil }, false},
		"hard link":    {func(selector string) error { return os.Rename(selector, selector+".backup") }, false},
	} {
		t.Run(name, func(t *testing.T) {
			p, m := migrationInProgress(t)
			resume, err := Suspend(p, m)
			defer resume(nil)
			check(t, err)
			content, waits := fixture.ReadWaiting(p.Selector())
			seen := ReadSelector(p)
			if !waits || seen.State != SelectorFrozen || seen.Frozen.MigrationID != "mig-1" {
				t.Fatalf("a reader waits: %t; ReadSelector returns %+v", waits, seen)
			}
			check(t, c.meanwhile(p.Selector()))
			resume([]byte(next))
			if got, want := <-content, map[bool]string{true: next, false: string(seen.Text)}[c.forwarded]; got != want {
				t.Errorf("the reader got %s, want %s", got, want)
			}
		})
	}
}

func TestReadersAreRefusedAfterTheLongestWait(t *testing.T) {
	defer func(d time.Duration) { maxReaderWait = d }(maxReaderWait)
	maxReaderWait = 20 * time.Millisecond
	p, m := migrationInProgress(t)
	resume, err := Suspend(p, m)
	defer resume(nil)
	check(t, err)
	content, _ := fixture.ReadWaiting(p.Selector())
	select {
	case text := <-content:
		if !strings.Contains(text, FrozenSchema) {
			t.Errorf("the reader got %s", text)
		}
	case <-time.After(40 * time.Second): // the kernel would end it after 45
		t.Error("the reader still waits")
	}
}

// A file server can hold a lease too.
func TestAForeignLeaseIsNotTakenForAFreeze(t *testing.T) {
	p, _ := migrationInProgress(t)
	text, err := SelectionText(*selection(authority.KindFile, identityF).Selection)
	check(t, err)
	lease, err := atomicfile.ReplaceLeased(p.Selector(), 0o600, text)
	defer lease.Release(nil)
	check(t, err)
	if seen := ReadSelector(p); seen.State != SelectorUnreadable || !strings.Contains(seen.Problem, "lease") {
		t.Errorf("ReadSelector returns %+v", seen)
	}
}
