package sqlitestore

import (
	"database/sql"
	"errors"
	"path/filepath"
	"syscall"
	"testing"
)

func TestOnlyAFullDatabaseMatchesENOSPC(t *testing.T) {
	db, err := sql.Open("sqlite", filepath.Join(t.TempDir(), "full.db"))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = db.Close() })

	// SQLite reports its page limit with the same code as a full disk.
	_, full := db.ExecContext(t.Context(), "PRAGMA max_page_count = 2; CREATE TABLE t (b); INSERT INTO t VALUES (zeroblob(1000000))")
	if marked := markFullDisk(full); !errors.Is(marked, syscall.ENOSPC) || !errors.Is(marked, full) {
		t.Errorf("%v: want a match of both ENOSPC and the original error", marked)
	}
	_, other := db.ExecContext(t.Context(), "INSERT INTO missing VALUES (1)")
	if marked := markFullDisk(other); marked == nil || errors.Is(marked, syscall.ENOSPC) {
		t.Errorf("%v: want an error that does not match ENOSPC", marked)
	}
}
