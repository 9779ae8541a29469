package loopx

import (
	"fmt"
	"os"
	"path/filepath"
	"strconv"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/system"
	"github.com/loopx-project/loopx-migrate/internal/system/pathname"
)

// AgentsRuntime is the directory in which LoopX keeps the background process of one user's agents.
type AgentsRuntime struct {
	uid int
	dir string
}

// RuntimeOf returns the AgentsRuntime of an account, or of this process's user if the account is nil.
func RuntimeOf(as *system.Account) AgentsRuntime {
	uid := os.Geteuid()
	if as != nil {
		uid = as.UID
	}
	return AgentsRuntime{uid, filepath.Join(os.TempDir(), "loopx-effect-runtime-"+authority.DigestOf([]byte(strconv.Itoa(uid))).String()[:12])}
}

// Idle reports whether the next command of LoopX would start a new background process.
func (r AgentsRuntime) Idle() bool { return !r.ownedByOtherUser() && len(r.runningPIDs()) == 0 }

// Fault returns a problem with the background process that LoopX's own error message would not explain. Both strings
// are empty if there is none.
func (r AgentsRuntime) Fault() (cause, remedy string) {
	if r.ownedByOtherUser() {
		return "the directory of its background process belongs to another user", "remove " + r.dir
	}
	for _, pid := range r.runningPIDs() {
		if system.Stopped(pid) {
			return fmt.Sprintf("its background process %d is stopped", pid), fmt.Sprintf("run `kill -CONT %d`", pid)
		}
	}
	return "", ""
}

func (r AgentsRuntime) ownedByOtherUser() bool {
	info, err := os.Stat(r.dir)
	if err != nil || r.uid == 0 {
		return false
	}
	file, known := system.Of(info)
	return known && file.UID != r.uid
}

// runningPIDs returns the ids of the running background processes, one for each installation of LoopX in use.
func (r AgentsRuntime) runningPIDs() (pids []int) {
	for _, path := range pathname.Glob(r.dir, locatorPattern) {
		if l, isValid := readLocator(path); isValid && system.Alive(l.PID) {
			pids = append(pids, l.PID)
		}
	}
	return pids
}
