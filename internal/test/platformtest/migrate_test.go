//go:build faultinject

package platformtest

import (
	"database/sql"
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	_ "modernc.org/sqlite"
)

var sources = map[string]func(*testing.T, string) goal{"file": journalGoal, "legacy": markdownGoal}

func TestPlatformDemo(t *testing.T) {
	t.Parallel()
	g := emptyGoal(t, "", "")
	g.expect(g.exec(program, "demo"), 0)
}

func TestPlatformCutoverAndRollback(t *testing.T) {
	t.Parallel()
	for kind, source := range sources {
		t.Run(kind, func(t *testing.T) {
			t.Parallel()
			g := source(t, filepath.Join(awkward, strings.Repeat("long", 30))) // stores lie beyond 260 characters
			file := map[string]func() string{"file": g.journal, "legacy": g.stateFile}[kind]()
			before := g.read(file)
			g.previewAndExecute(g.cutover()...)
			g.requireLiveOn("sqlite")
			g.expect(g.run("verify", "sqlite:"+g.find("runtime/authority/sqlite-v0/*.sqlite")), 0)
			g.previewAndExecute(g.rollback()...)
			g.requireLiveOn(kind)
			if g.read(file) != before {
				t.Errorf("%s differs after the rollback", filepath.Base(file))
			}
		})
	}
}

func TestPlatformKillAndResume(t *testing.T) {
	t.Parallel()
	for kind, source := range sources {
		t.Run(kind, func(t *testing.T) {
			t.Parallel()
			g := source(t, awkward)
			g.counting(selector).with("LM_FAULT=kill-after:1").exec(g.preview(g.cutover()...)...)
			g.status(6, "FROZEN", "resume")
			g.previewAndExecute("resume")
			g.requireLiveOn("sqlite")
		})
	}
}

func TestPlatformLocksExcludeBothWays(t *testing.T) {
	t.Parallel()
	g := markdownGoal(t, awkward)
	cutover, state := g.preview(g.cutover("--lock-timeout=50ms")...), g.stateFile()

	kernel, granted := lockAsLoopX(t, state+".lock")
	if !granted {
		t.Fatal("a free lock was refused")
	}
	g.expect(g.exec(cutover...), 7, "lock_timeout", "kernel")
	require.NoError(t, kernel.Close())

	marker := state + ".ts-effect.lock"
	require.NoError(t, os.WriteFile(marker, fmt.Appendf(nil, `{"pid":%d,"token":"loopx"}`, os.Getpid()), 0o600))
	g.expect(g.exec(g.preview(g.cutover("--lock-timeout=50ms")...)...), 7, "lock_timeout", "marker")
	require.NoError(t, os.Chtimes(marker, time.Time{}, time.Now().Add(-time.Minute)))
	g.status(6, "BLOCKED", "agents cannot work", filepath.Base(marker))
	require.NoError(t, os.Remove(marker))

	stall := g.gate(selector, 1)
	command := stall.command(g.preview(g.cutover()...)...)
	finish := stall.hold(command)
	kernel, granted = lockAsLoopX(t, state+".lock")
	require.NoError(t, kernel.Close())
	if granted || !strings.Contains(g.read(marker), fmt.Sprint(command.Process.Pid)) {
		t.Errorf("kernel lock granted: %v, marker: %s", granted, g.read(marker))
	}
	g.expect(finish(), 0)
}

func TestPlatformFindsWhoUsesAGoal(t *testing.T) {
	t.Parallel()
	findsUsers(journalGoal(t, "g"))
}

// findsUsers checks that a running command and an open transaction are noticed.
func findsUsers(g goal) {
	stall := g.gate(selector, 2)
	command := stall.command(g.preview(g.cutover()...)...)
	finish := stall.hold(command)
	g.status(6, fmt.Sprintf("is running (process %d)", command.Process.Pid))
	g.expect(finish(), 0)

	db, err := sql.Open("sqlite", g.find("runtime/authority/sqlite-v0/*.sqlite"))
	require.NoError(g.T, err)
	defer db.Close()
	reading, err := db.Begin()
	require.NoError(g.T, err)
	require.NoError(g.T, reading.QueryRow("SELECT count(*) FROM commits").Scan(new(int)))
	g.expect(g.run("rollback"), 3, "database_open")
	require.NoError(g.T, reading.Rollback())
	if runtime.GOOS == "windows" { // elsewhere the database moves beside an idle connection
		g.expect(g.run("rollback"), 3, "database_open")
		require.NoError(g.T, db.Close())
	}
	g.previewAndExecute(g.rollback()...)
}

func TestPlatformChecksAgainBeforePublication(t *testing.T) {
	t.Parallel()
	t.Run("lock", func(t *testing.T) {
		g := journalGoal(t, "g")
		stall := g.gate("sqlite-v0", 3) // a rename and a removal try the destination
		finish := stall.hold(stall.command(g.preview(g.cutover()...)...))
		require.NoError(t, os.Rename(g.journal()+".ts-effect.lock", g.path("broken")))
		g.expect(finish(), 7, "lock_lost")
		g.requireLiveOn("file")
	})
	t.Run("source", func(t *testing.T) {
		g := markdownGoal(t, "g")
		stall := g.gate("sqlite-v0", 3) // a rename and a removal try the destination
		finish := stall.hold(stall.command(g.preview(g.cutover()...)...))
		edited := g.read(g.stateFile()) + "\nWritten without a lock.\n"
		require.NoError(t, os.WriteFile(g.stateFile(), []byte(edited), 0o600))
		g.expect(finish(), 6, "source_moved_while_frozen")
		g.requireLiveOn("legacy")
		if g.read(g.stateFile()) != edited {
			t.Error("the edit is lost")
		}
	})
}

func TestPlatformTrialRefusesByName(t *testing.T) {
	t.Parallel()
	g := journalGoal(t, "g")
	cutover := g.preview(g.cutover()...)
	for nth, check := range map[int]string{1: "lock exclusion", 2: "rename without replacement", 4: "rename with replacement"} {
		broken := g.with("LM_FAULT_OP=rename", "LM_FAULT_MATCH=trial", fmt.Sprintf("LM_FAULT=error:%d:ENOSYS", nth))
		g.expect(broken.exec(cutover...), 3, "platform_unsupported", check)
	}
	g.expect(g.with("LM_FAULT_OP=rename", "LM_FAULT_MATCH=trial", "LM_FAULT=error:1:EIO").exec(cutover...), 7, "io_error")
	g.requireLiveOn("file")
	g.expect(g.exec(cutover...), 0)
}
