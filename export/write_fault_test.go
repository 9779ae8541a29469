//go:build faultinject

package export_test

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/export"
	"github.com/loopx-project/loopx-migrate/internal/system/atomicfile"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
)

// The exit statuses of the child process after an error of WriteArchive.
const (
	statusFailed    = 3 // the error promises that there is no archive
	statusUnsettled = 4 // the error promises that there is one
)

// TestMain also serves as the child process, into which faults are injected.
func TestMain(m *testing.M) {
	path := os.Getenv("EXPORT_TEST_CHILD")
	if path == "" {
		os.Exit(fixture.Main(m))
	}
	_, err := export.WriteArchive(context.Background(), path, tinySource(child{}))
	switch {
	case errors.Is(err, atomicfile.ErrUnsettled):
		os.Exit(statusUnsettled)
	case err != nil:
		os.Exit(statusFailed)
	}
	os.Exit(0)
}

// child lets the child process, which runs no test, read fixtures.
type child struct{ testing.TB }

func (child) Helper()                   {}
func (child) Fatal(args ...any)         { panic(fmt.Sprint(args...)) }
func (child) Fatalf(f string, a ...any) { panic(fmt.Sprintf(f, a...)) }

// writeInChild runs WriteArchive in a child process with a fault, and returns
// how it ended and the effects that it attempted.
func writeInChild(t *testing.T, path, fault string) (syscall.WaitStatus, []string) {
	t.Helper()
	tracePath := filepath.Join(t.TempDir(), "trace")
	command := exec.Command(os.Args[0])
	command.Env = append(os.Environ(),
		"EXPORT_TEST_CHILD="+path,
		"GORACE=atexit_sleep_ms=0",
		"LM_FAULT_TRACE="+tracePath,
		"LM_FAULT_ROOT="+filepath.Dir(path),
		"LM_FAULT="+fault)
	err := command.Run()
	require.NotNil(t, command.ProcessState, "the child did not start: %v", err)

	trace, err := os.ReadFile(tracePath)
	require.NoError(t, err)
	status := command.ProcessState.Sys().(syscall.WaitStatus)
	return status, strings.Split(strings.TrimSpace(string(trace)), "\n")
}

// effects are the steps by which an archive becomes durable.
var effects = []string{
	"1 create archive.jsonl.partial.tmp-*-*",
	"2 write archive.jsonl.partial.tmp-*-*",
	"3 sync archive.jsonl.partial.tmp-*-*",
	"4 rename archive.jsonl.partial.tmp-*-* -> archive.jsonl",
	"5 syncdir .",
}

// faultsAtEveryEffect fills each effect's number into each format.
func faultsAtEveryEffect(formats ...string) (faults []string) {
	for i := range effects {
		for _, format := range formats {
			faults = append(faults, fmt.Sprintf(format, i+1))
		}
	}
	return faults
}

// requireRetryCompletes checks that the archive is either absent or complete, and
// that it is complete after a second attempt.
func requireRetryCompletes(t *testing.T, path string) {
	t.Helper()
	want := fixture.Read(t, "archive-tampered", archiveName)
	_, err := os.Stat(path)
	if errors.Is(err, fs.ErrNotExist) {
		_, err = export.WriteArchive(t.Context(), path, tinySource(t))
		require.NoError(t, err, "the second attempt failed")
	} else {
		requireContent(t, path, want)
		_, err = export.WriteArchive(t.Context(), path, tinySource(t))
		assertArchiveExistsError(t, err)
	}
	requireContent(t, path, want)
}

func TestArchiveIsSyncedBeforeItGetsItsName(t *testing.T) {
	status, trace := writeInChild(t, newArchivePath(t), "")

	assert.Zero(t, status.ExitStatus(), "the export failed without a fault")
	assert.Equal(t, effects, trace, "wrong effects, or the wrong order")
}

func TestDiskErrorLeavesNoPartialArchive(t *testing.T) {
	for _, fault := range faultsAtEveryEffect("error:%d:ENOSPC", "error:%d:EIO", "lost:%d:EIO") {
		t.Run(fault, func(t *testing.T) {
			path := newArchivePath(t)

			status, _ := writeInChild(t, path, fault)

			switch status.ExitStatus() {
			case statusFailed:
				// With a "lost" fault, the effect happens although it reports an error.
				if !strings.HasPrefix(fault, "lost") {
					assert.NoFileExists(t, path, "a failed export left an archive")
				}
			case statusUnsettled:
				assert.FileExists(t, path, "ErrUnsettled was returned without an archive")
			default:
				t.Errorf("the error was not reported: exit status %d", status.ExitStatus())
			}
			// If creating the file reported an error, the file is not ours to remove.
			if fault != "lost:1:EIO" {
				temporary, err := filepath.Glob(path + ".partial*")
				require.NoError(t, err)
				assert.Empty(t, temporary, "temporary files are left")
			}
			requireRetryCompletes(t, path)
		})
	}
}

func TestKilledExportCanBeRetried(t *testing.T) {
	for _, fault := range faultsAtEveryEffect("kill:%d", "torn:%d", "kill-after:%d") {
		t.Run(fault, func(t *testing.T) {
			path := newArchivePath(t)

			status, _ := writeInChild(t, path, fault)

			require.Equal(t, syscall.SIGKILL, status.Signal(), "the child was not killed")
			requireRetryCompletes(t, path)
		})
	}
}
