package markdown_test

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/format/markdown"
)

// A writer that a fence refuses still takes and releases its lock, a file among the leases.
func TestLoadBesideLocksThatComeAndGo(t *testing.T) {
	place, err := authority.NewPlace(t.TempDir(), "harbour-crane")
	if err != nil {
		t.Fatal(err)
	}
	if err := os.MkdirAll(place.LeaseDir(), 0o700); err != nil {
		t.Fatal(err)
	}
	state := filepath.Join(t.TempDir(), "ACTIVE_GOAL_STATE.md")
	if err := os.WriteFile(state, []byte("## Agent Todo\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	stop, stopped := make(chan struct{}), make(chan struct{})
	go func() {
		defer close(stopped)
		lock := filepath.Join(place.LeaseDir(), ".writer.lock")
		for {
			select {
			case <-stop:
				return
			default:
				_ = os.WriteFile(lock, nil, 0o600)
				_ = os.Remove(lock)
			}
		}
	}()
	defer func() { close(stop); <-stopped }()
	for range 500 {
		if _, err := markdown.Load(place, state, nil); err != nil {
			t.Fatal(err)
		}
	}
}
