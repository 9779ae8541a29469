package loopx_test

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/loopx-project/loopx-migrate/internal/loopx"
)

// Each program that PATH leads to is named once, and LoopX is not run for its version.
func TestLocalPrograms(t *testing.T) {
	dir := t.TempDir()
	for path, text := range map[string]string{
		"old/bin/node":  "echo v20.1.0 none $0",
		"new/bin/node":  "echo v24.21.0 3.53.4 $0",
		"new/bin/loopx": "touch " + filepath.Join(dir, "ran"),
		"new/lib/python3.11/site-packages/loopx-2.1.1.dist-info/METADATA": "",
	} {
		file := filepath.Join(dir, path)
		if err := os.MkdirAll(filepath.Dir(file), 0o700); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(file, []byte("#!/bin/sh\n"+text+"\n"), 0o700); err != nil {
			t.Fatal(err)
		}
	}
	older, newer := filepath.Join(dir, "old", "bin"), filepath.Join(dir, "new", "bin")
	t.Setenv("PATH", strings.Join([]string{older, newer, older}, string(os.PathListSeparator)))
	want := []loopx.FoundProgram{{"node", filepath.Join(older, "node"), "20.1.0", "none", "node_cannot_open_sqlite"},
		{"loopx", filepath.Join(newer, "loopx"), "2.1.1", "", ""}, {"node", filepath.Join(newer, "node"), "24.21.0", "3.53.4", ""}}
	if got := loopx.LocalPrograms(t.Context(), loopx.NameLoopX, loopx.NameNode); !slices.Equal(got, want) {
		t.Errorf("%+v", got)
	}
	if got := loopx.LocalPrograms(t.Context(), loopx.NameLoopX); !slices.Equal(got, want[1:2]) {
		t.Errorf("LoopX alone: %+v", got)
	}
	if _, err := os.Stat(filepath.Join(dir, "ran")); err == nil {
		t.Error("LoopX was run")
	}
}
