//go:build faultinject && unix

package crashtest

import (
	"encoding/json"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"

	"github.com/loopx-project/loopx-migrate/internal/system/faultio"
	"github.com/loopx-project/loopx-migrate/internal/test/e2e"
)

// effect is a durable effect, by its kind and the paths that it changes. A COMMIT has none.
type effect struct {
	kind  string
	paths []string
}

func effectOn(kind string, paths ...string) effect { return effect{kind, paths} }

func effectOf(e faultio.Effect) effect {
	switch e.Kind {
	case "commit":
		return effectOn(e.Kind)
	case "syncdir": // it acts on the names in the folder
		return effectOn(e.Kind, filepath.Join(e.Label, "*"))
	}
	return effectOn(e.Kind, strings.Split(e.Label, " -> ")...)
}

// parseEffect reads a line of a trace.
func parseEffect(line string) effect {
	fields := strings.SplitN(line, " ", 3)
	return effectOf(faultio.Effect{Kind: fields[1], Label: fields[2]})
}

// lastingFault lets every effect of one kind fail, or every effect in or below one folder.
type lastingFault struct {
	kind, folder string
	errno        syscall.Errno
}

func (f lastingFault) covers(e effect) bool {
	return e.kind == f.kind || f.folder != "" && slices.ContainsFunc(e.paths, func(path string) bool {
		return strings.HasPrefix(path, f.folder+string(filepath.Separator))
	})
}

// faultMode derives a lasting fault from the first effect that fails.
type faultMode struct {
	name string
	of   func(first effect) lastingFault
}

var faultModes = []faultMode{
	{"kind", func(e effect) lastingFault { return lastingFault{kind: e.kind, errno: syscall.EIO} }},
	{"folder", func(e effect) lastingFault {
		return lastingFault{folder: filepath.Dir(e.paths[len(e.paths)-1]), errno: syscall.EROFS}
	}},
}

// brokenDisk runs commands in this process. From its effect number from on, a fault lasts through all of them.
type brokenDisk struct {
	t     *testing.T
	world observer
	mode  faultMode
	from  int // zero: no fault
	// event, if set, happens just before that effect, in place of a fault.
	event func()

	mu sync.Mutex
	// trace has every effect that was asked for, and performed those that the fault let pass.
	trace, performed []string
	fault            lastingFault
}

func (d *brokenDisk) decide(e faultio.Effect) error {
	d.mu.Lock()
	line := fmt.Sprintf("%d %s %s", len(d.trace)+1, e.Kind, strings.ReplaceAll(e.Label, d.world.root+"/", ""))
	d.trace = append(d.trace, line)
	due := len(d.trace) == d.from
	if due && d.event == nil {
		d.fault = d.mode.of(effectOf(e))
	}
	fault := d.fault
	fails := fault.covers(effectOf(e))
	if !fails {
		d.performed = append(d.performed, line)
	}
	d.mu.Unlock()
	if due && d.event != nil {
		d.event()
	}
	if fails {
		d.t.Log("fails:", line)
		return &fs.PathError{Op: e.Kind, Path: e.Label, Err: fault.errno}
	}
	return e.Do()
}

func (d *brokenDisk) run(line []string) e2e.JSONResult {
	d.t.Helper()
	defer d.world.markLocksStale() // a lock that could not be released dies with its process
	faultio.Interpose(d.decide)
	defer faultio.Interpose(nil)
	answer := operator{t: d.t, world: d.world}.runCommand(line)
	if answer.ReasonCode == "internal_error" {
		d.t.Errorf("%s ended with internal_error: %s", e2e.CommandIn(line), answer.Sentence)
	}
	return answer
}

// execute previews a command, accepts its holds, and executes it unless it is refused.
func (d *brokenDisk) execute(line []string) e2e.JSONResult {
	d.t.Helper()
	answer := d.run(line)
	for range 2 {
		if answer.Next == nil || e2e.CommandIn(answer.Next.Argv) != e2e.CommandIn(line) || slices.Contains(line, "--execute") {
			break
		}
		line = answer.Next.Argv
		answer = d.run(line)
	}
	return answer
}

// printed executes each resume and abort that status prints, and calls after for each.
func (d *brokenDisk) printed(status []string, after func(command string)) {
	d.t.Helper()
	for _, way := range d.run(status).Ways {
		if command := e2e.CommandIn(way.Argv); way.Need == "" && (command == "resume" || command == "abort") {
			d.execute(way.Argv)
			after(command)
		}
	}
}

// excuses reports whether the fault prevents one of the effects without which nobody can write again.
func (d *brokenDisk) excuses(needed []effect) bool {
	return slices.ContainsFunc(needed, d.fault.covers)
}

// neededForSelector lists what it takes to put the selector back, as the frozen one describes it.
func neededForSelector(path string) (needed []effect, frozen bool) {
	var selector struct {
		Original *struct{ Present bool } `json:"original_selector"`
	}
	text, err := os.ReadFile(path)
	frozen = err == nil && json.Unmarshal(text, &selector) == nil && selector.Original != nil
	kinds := []string{"syncdir"}
	switch {
	case frozen && selector.Original.Present:
		kinds = append(kinds, "create", "write", "sync", "rename")
	case frozen:
		kinds = append(kinds, "remove")
	}
	for _, kind := range kinds {
		needed = append(needed, effectOn(kind, path))
	}
	return needed, frozen
}

// neededForLocks lists what it takes to get LoopX's locks in a runtime root, and those in further folders that exist.
func neededForLocks(root string, more ...string) (needed []effect) {
	folders, _ := filepath.Glob(filepath.Join(root, "authority-transition", "file-v0", "shadow-management-*"))
	folders = append(folders, filepath.Join(root, "authority-transition", "file-v0"), filepath.Join(root, "authority", "file-v0"))
	for _, folder := range append(folders, slices.DeleteFunc(more, func(folder string) bool { return !isThere(folder) })...) {
		for _, kind := range []string{"create", "write", "rename", "remove"} {
			needed = append(needed, effectOn(kind, filepath.Join(folder, "lock")))
		}
	}
	return needed
}

// eachLastingFault runs try for both modes from each effect of a trace on. A short run takes every stride-th
// of the cases that begin at an effect which turns something, or at the first effect in a folder.
func eachLastingFault(t *testing.T, trace []string, stride int, try func(t *testing.T, mode faultMode, from int)) {
	t.Helper()
	cases, folders := 0, map[string]bool{}
	for i, line := range trace {
		e := parseEffect(line)
		for _, mode := range faultModes {
			if len(e.paths) == 0 && mode.name == "folder" {
				continue
			}
			if testing.Short() {
				folder := mode.of(e).folder
				first := folder != "" && !folders[folder]
				if folders[folder] = true; !changesStoredState(line) && !first {
					continue
				}
				if cases++; cases%stride != 0 {
					continue
				}
			}
			t.Run(fmt.Sprintf("%d-%s-%s", i+1, e.kind, mode.name), func(t *testing.T) { try(t, mode, i+1) })
		}
	}
}
