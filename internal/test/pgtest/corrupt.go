package pgtest

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"testing"
)

// CorruptFirstPage overwrites the first page of a table's file, as a failing disk might. It restarts the server, which
// must therefore be the test's own.
func (d *Database) CorruptFirstPage(t testing.TB, table string) {
	t.Helper()
	const pageSize = 8192
	path := filepath.Join(d.dataDir(), d.Text(t, "SELECT pg_relation_filepath($1::text)", table))
	d.Exec(t, "CHECKPOINT") // otherwise the recovery would write the page again
	d.Stop()
	file, err := os.OpenFile(path, os.O_WRONLY, 0)
	if err != nil {
		t.Fatal(err)
	}
	_, err = file.Write(bytes.Repeat([]byte{0xff}, pageSize))
	if err := errors.Join(err, file.Close(), d.Start()); err != nil {
		t.Fatal(err)
	}
}

// RemoveFile deletes the file of a table or an index, and restarts the server.
func (d *Database) RemoveFile(t testing.TB, relation string) {
	t.Helper()
	path := filepath.Join(d.dataDir(), d.Text(t, "SELECT pg_relation_filepath($1::text)", relation))
	d.Exec(t, "CHECKPOINT") // otherwise the recovery would create the file again
	d.Stop()
	if err := errors.Join(os.Remove(path), d.Start()); err != nil {
		t.Fatal(err)
	}
}
