package faultio_test

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/internal/system/faultio"
)

func TestEachCallDoesWhatItIsNamedAfter(t *testing.T) {
	dir := t.TempDir()
	at := func(name string) string { return filepath.Join(dir, name) }
	require.NoError(t, faultio.MkdirAll(at("d/e"), 0o700))
	require.NoError(t, faultio.Mkdir(at("d/f"), 0o700))
	file, err := faultio.OpenFile(at("a"), os.O_CREATE|os.O_RDWR, 0o600)
	require.NoError(t, err)
	_, err = file.Write([]byte("hello world"))
	require.NoError(t, err)
	_, err = file.WriteAt([]byte("J"), 0)
	require.NoError(t, err)
	require.NoError(t, file.Truncate(4))
	require.NoError(t, file.Chmod(0o640))
	require.NoError(t, file.Sync())
	require.NoError(t, file.Close())
	require.NoError(t, faultio.Link(at("a"), at("b")))
	require.NoError(t, faultio.Rename(at("b"), at("c")))
	require.NoError(t, faultio.SyncDir(dir))
	require.NoError(t, faultio.Remove(at("a")))
	require.NoError(t, faultio.RemoveAll(at("d")))
	require.NoError(t, faultio.Commit("label", func() error { return nil }))

	content, err := os.ReadFile(at("c"))
	require.NoError(t, err)
	info, err := os.Stat(at("c"))
	require.NoError(t, err)
	if string(content) != "Jell" || info.Mode() != 0o640 {
		t.Errorf("content %q mode %v", content, info.Mode())
	}
	left, err := os.ReadDir(dir)
	require.NoError(t, err)
	if len(left) != 1 {
		t.Errorf("left: %v", left)
	}
}

func TestRenameNoReplaceRefusesToOverwrite(t *testing.T) {
	dir := t.TempDir()
	from, to := filepath.Join(dir, "from"), filepath.Join(dir, "to")
	require.NoError(t, os.WriteFile(from, []byte("new"), 0o600))
	require.NoError(t, os.WriteFile(to, []byte("old"), 0o600))
	if err := faultio.RenameNoReplace(from, to); !errors.Is(err, fs.ErrExist) {
		t.Fatalf("error = %v, want fs.ErrExist", err)
	}
	if content, err := os.ReadFile(to); err != nil || string(content) != "old" {
		t.Errorf("destination holds %q, %v", content, err)
	}
}

func TestCommitReturnsTheErrorOfTheDatabase(t *testing.T) {
	want := errors.New("refused")
	if err := faultio.Commit("label", func() error { return want }); !errors.Is(err, want) {
		t.Errorf("error = %v", err)
	}
}
