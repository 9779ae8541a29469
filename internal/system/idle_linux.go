package system

import (
	"bytes"
	"os"
	"strconv"

	"golang.org/x/sys/unix"
)

// LoopXProcesses returns the ids of LoopX's background processes, which read and write the stores for agents. It
// excludes those that loopx-migrate starts for its own checks.
func LoopXProcesses() (pids []int) {
	entries, _ := os.ReadDir("/proc") // without /proc, no process is visible
	for _, entry := range entries {
		if pid, err := strconv.Atoi(entry.Name()); err == nil {
			args, _ := os.ReadFile("/proc/" + entry.Name() + "/cmdline") // the process may have ended
			if bytes.Contains(args, []byte("effect_runtime_server.ts\x00--info\x00")) &&
				!bytes.Contains(args, []byte("loopx-migrate-loopx-")) {
				pids = append(pids, pid)
			}
		}
	}
	return pids
}

// Idle reports whether, at some instant of this call, no thread of a process was running, waiting for a
// processor or waiting for a disk. A process that is gone is idle.
func Idle(pid int) bool {
	before := processorTime(pid)
	tasks := "/proc/" + strconv.Itoa(pid) + "/task/"
	threads, _ := os.ReadDir(tasks)
	for _, thread := range threads {
		stat, _ := os.ReadFile(tasks + thread.Name() + "/stat")
		// The state follows the command name, which is in parentheses and may itself contain parentheses.
		if state := stat[bytes.LastIndexByte(stat, ')')+1:]; bytes.HasPrefix(state, []byte(" R")) || bytes.HasPrefix(state, []byte(" D")) {
			return false
		}
	}
	// Compare the CPU time too: a thread may have woken another one that the loop had already checked.
	return processorTime(pid) == before
}

// processorTime returns the CPU time of a process, from the clock of clock_getcpuclockid(3), or zero on failure.
func processorTime(pid int) (used unix.Timespec) {
	const scheduler = 2 // CPUCLOCK_SCHED
	_ = unix.ClockGettime(int32(^pid<<3|scheduler), &used)
	return used
}
