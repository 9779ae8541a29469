package gateway

import (
	"context"
	"encoding/json"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/loopx-project/loopx-migrate/internal/system"
	"github.com/loopx-project/loopx-migrate/internal/system/lockfile"
	"github.com/loopx-project/loopx-migrate/internal/system/pathname"
)

// LoopX keeps one background process for each temporary directory and finds it through a locator
// file. An agent that replaces NODE_OPTIONS can start that process without the hook, and every
// other agent would then use it. Removing its locator makes the next command start a new one;
// the old process finishes its requests and ends when it has been idle.

// locatorsOfProcessesWithoutHook lists the locators of running background processes that lack the hook. tmp is a
// TMPDIR that prepareHookDir created.
func locatorsOfProcessesWithoutHook(tmp string) (locators []string) {
	if _, err := os.Lstat(filepath.Join(filepath.Dir(tmp), settingsName)); err != nil {
		return nil // the hook of an earlier release does not announce itself
	}
	for _, path := range pathname.Glob(tmp, "loopx-effect-runtime-*/runtime-*.json") {
		if strings.Count(filepath.Base(path), "-") > 1 {
			continue // the installed hook adds its digest to the name
		}
		var locator struct {
			PID   int    `json:"pid"`
			Token string `json:"token"`
		}
		text, err := system.ReadAtMost(path, system.MaxMarker)
		if err != nil || json.Unmarshal(text, &locator) != nil || locator.PID <= 0 {
			continue
		}
		if announced, _ := system.ReadAtMost(path+".hook", system.MaxMarker); string(announced) != locator.Token && system.Alive(locator.PID) {
			locators = append(locators, path)
		}
	}
	return locators
}

// removeLocatorsWithoutHook removes the locators of background processes that lack the hook. A new locator gets a
// short grace period, because the command that started the process polls for it and blocks all other commands until
// it has seen it.
func removeLocatorsWithoutHook(tmp string) {
	const grace = 400 * time.Millisecond
	for _, path := range locatorsOfProcessesWithoutHook(tmp) {
		before, err := os.Lstat(path)
		if err != nil {
			continue
		}
		time.Sleep(min(grace, grace-time.Since(before.ModTime())))
		if now, err := os.Lstat(path); err == nil && now.ModTime().Equal(before.ModTime()) {
			_ = os.Remove(path) // if this fails, status reports the process
		}
	}
}

// agentTempDirs lists every TMPDIR that this user's agents may have been given.
func agentTempDirs() []string {
	dirs := pathname.Glob(execCommandsDir(), "*/tmp")
	if base, err := stateDir(); err == nil {
		dirs = append(dirs, pathname.Glob(base, "*/tmp")...)
	}
	return dirs
}

// Unhooked reports whether agents of this user would use a background process without the hook.
func Unhooked() bool {
	hasUnhookedProcess := func(tmp string) bool { return len(locatorsOfProcessesWithoutHook(tmp)) > 0 }
	return slices.ContainsFunc(agentTempDirs(), hasUnhookedProcess)
}

// GuardAgents removes the locators of background processes without the hook, until ctx ends. A long-running gateway
// needs it, because its agents do not run exec.
func GuardAgents(ctx context.Context) {
	repeatEvery(ctx, 500*time.Millisecond, func() {
		for _, tmp := range agentTempDirs() {
			removeLocatorsWithoutHook(tmp)
		}
	})
}

// repeatEvery calls do now, and again after each pause until ctx ends.
func repeatEvery(ctx context.Context, pause time.Duration, do func()) {
	for ctx.Err() == nil {
		do()
		_ = lockfile.Pause(ctx, pause) // it fails only once ctx has ended
	}
}
