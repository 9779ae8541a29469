package filestore

import (
	"errors"
	"os"
	"reflect"
	"testing"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/system"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
)

// settled returns when the next write of a file gives it another time.
func settled(t *testing.T, path string) {
	t.Helper()
	for {
		info, err := os.Stat(path)
		if err != nil {
			t.Fatal(err)
		}
		if _, changed := system.Changed(info); changed < system.FileTime() {
			return
		}
	}
}

func TestAuditOfAJournalThatNobodyWroteTo(t *testing.T) {
	for _, name := range []string{"file-v0-small", "file-v1-traps"} {
		t.Run(name, func(t *testing.T) {
			store, err := Open(Options{Dir: fixture.Copy(t, name) + "/store", GoalID: string(fixture.Expected(t, name).Goal)})
			if err != nil {
				t.Fatal(err)
			}
			settled(t, store.path)
			audit := func() (rows []authority.Row, lineage authority.Lineage, err error) {
				lineage, err = store.Audit(t.Context(), nil, func(row authority.Row) error {
					row.Events, row.Receipts, row.Projection = nil, nil, nil // they are valid until the next row
					rows = append(rows, row)
					return nil
				})
				return rows, lineage, err
			}
			first, before, err := audit()
			if err != nil {
				t.Fatal(err)
			}
			if _, again, err := store.replayCachedAudit(t.Context(), func(authority.Row) error { return nil }); !again || err != nil {
				t.Fatalf("it is audited again, or %v", err)
			}
			second, after, err := audit()
			if err != nil || !reflect.DeepEqual(first, second) || !reflect.DeepEqual(before, after) {
				t.Errorf("the second time:\n%+v, %v\nthe first time:\n%+v", after, err, before)
			}
			stop := errors.New("enough")
			if _, err := store.Audit(t.Context(), nil, func(authority.Row) error { return stop }); !errors.Is(err, stop) {
				t.Errorf("the visitor's error came back as %v", err)
			}
			spoil(t, store.path)
			if _, _, err := audit(); err == nil {
				t.Error("a journal that was written to since was not audited again")
			}
		})
	}
}

// spoil changes one byte of a revision in place.
func spoil(t *testing.T, path string) {
	t.Helper()
	text, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	const name = `"provider_revision":"file:1:`
	at := len(name)
	for string(text[at-len(name):at]) != name {
		at++
	}
	text[at] ^= 1
	if err := os.WriteFile(path, text, 0o600); err != nil {
		t.Fatal(err)
	}
}
