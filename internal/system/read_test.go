//go:build unix

package system

import (
	"errors"
	"os"
	"path/filepath"
	"syscall"
	"testing"
)

// What stands in the place of a file is refused at once: nothing here ends by itself.
func TestReadFileRefusesWhatNeverEnds(t *testing.T) {
	pipe, sparse := filepath.Join(t.TempDir(), "pipe"), filepath.Join(t.TempDir(), "sparse")
	if err := syscall.Mkfifo(pipe, 0o600); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(sparse, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	if err := os.Truncate(sparse, 1<<40); err != nil {
		t.Fatal(err)
	}
	for path, want := range map[string]error{pipe: ErrNotRegular, "/dev/zero": ErrNotRegular, sparse: ErrTooLong,
		t.TempDir(): syscall.EISDIR, filepath.Join(t.TempDir(), "absent"): os.ErrNotExist} {
		if _, err := ReadFile(path); !errors.Is(err, want) {
			t.Errorf("%s: %v, want %v", path, err, want)
		}
	}
}
