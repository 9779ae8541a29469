package main

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"io"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/internal/test/fixture/backuptest"
)

func TestABackupDatedInTheFutureDoesNotHideALaterOne(t *testing.T) {
	t.Parallel()
	h := newBackupHome(t)
	h.put("drive/.keep", "")
	h.withInput(backuptest.State).RunCLI("restore - --goal-id shop" + acceptingCommands).OK(t)
	h.RunCLI("export --to backup:../drive/later.tar.gz --yes").OK(t)
	later := filepath.Join(h.Home, "drive", "later.tar.gz")

	h.put("drive/first.tar.gz", redateBackup(t, later, time.Now().Add(time.Minute)))
	h.RunCLI("verify ../drive").OK(t).WantAbsent(t, "future")

	h.put("drive/first.tar.gz", redateBackup(t, later, time.Now().AddDate(1, 0, 0)))
	h.RunCLI("verify ../drive").Want(t, 0, "first.tar.gz is dated in the future", "later.tar.gz")
	h.RunCLI("restore ../drive").Want(t, 3, "first.tar.gz is dated in the future", "later.tar.gz")
}

// redateBackup returns a backup whose members have another time.
func redateBackup(t *testing.T, path string, at time.Time) string {
	t.Helper()
	packed, err := os.ReadFile(path)
	require.NoError(t, err)
	unpacked, err := gzip.NewReader(bytes.NewReader(packed))
	require.NoError(t, err)
	var redated bytes.Buffer
	source := tar.NewReader(unpacked)
	target := tar.NewWriter(&redated)
	for {
		header, err := source.Next()
		if err == io.EOF {
			require.NoError(t, target.Close())
			return redated.String()
		}
		require.NoError(t, err)
		header.ModTime = at
		require.NoError(t, target.WriteHeader(header))
		_, err = io.Copy(target, source)
		require.NoError(t, err)
	}
}
