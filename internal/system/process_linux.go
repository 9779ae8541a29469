package system

import (
	"os"
	"strconv"
	"strings"
	"sync"
)

// hostNamespace is the kernel's fixed name for the initial PID namespace (PROC_PID_INIT_INO).
const hostNamespace = "pid:[4026531836]"

var contained = sync.OnceValue(func() bool {
	name, err := os.Readlink("/proc/self/ns/pid")
	return err != nil || name != hostNamespace
})

// Contained reports whether this process is outside the host's PID namespace, or cannot tell.
func Contained() bool { return contained() }

// Nested finds a process that has the given id inside a PID namespace below this one, and returns
// its id in this namespace. complete is false if some processes could not be examined.
func Nested(pid int) (found int, complete bool) {
	entries, err := os.ReadDir("/proc")
	complete = err == nil && procStatusField(1, "NSpid") != nil // hidepid hides other users' processes
	for _, entry := range entries {
		outer, err := strconv.Atoi(entry.Name())
		if err != nil {
			continue
		}
		ids := procStatusField(outer, "NSpid")
		if len(ids) > 1 && ids[len(ids)-1] == strconv.Itoa(pid) {
			return outer, complete
		}
		if ids == nil && Alive(outer) {
			complete = false
		}
	}
	return 0, complete
}

// Stopped reports whether a signal has suspended a process.
func Stopped(pid int) bool {
	state := procStatusField(pid, "State")
	return len(state) > 0 && state[0] == "T"
}

func procStatusField(pid int, name string) []string {
	text, err := os.ReadFile("/proc/" + strconv.Itoa(pid) + "/status")
	if err != nil {
		return nil
	}
	for line := range strings.Lines(string(text)) {
		if value, ok := strings.CutPrefix(line, name+":"); ok {
			return strings.Fields(value)
		}
	}
	return nil
}
