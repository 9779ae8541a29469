package rehearsal

import (
	"path/filepath"
	"testing"
)

// A file that went between the look into its folder and the reading is not there.
func TestFilesThatGo(t *testing.T) {
	stays := goalFile{from: laid(t, filepath.Join(t.TempDir(), "journal")), rel: "journal"}
	want, size, err := hashFiles([]goalFile{stays})
	if err != nil || size != int64(len("journal")) {
		t.Fatalf("%d bytes, %v", size, err)
	}
	got, _, err := hashFiles([]goalFile{stays, {from: stays.from + "-wal", rel: "journal-wal"}})
	if err != nil || got != want {
		t.Errorf("%s, want %s, %v", got, want, err)
	}
}
