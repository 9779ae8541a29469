package lockfile

import (
	"encoding/json"
	"os"

	"github.com/loopx-project/loopx-migrate/internal/system"
)

// KernelFile returns the path of the file of target's kernel lock.
func KernelFile(target string) string { return target + kernelSuffix }

// LastHolder returns the record in target's kernel lock, released or not. It is zero if there is none.
func LastHolder(target string) (h Holder) {
	text, err := system.ReadAtMost(system.HolderPath(KernelFile(target)), maxOwnerBytes)
	if err != nil || json.Unmarshal(text, &h) != nil {
		return Holder{}
	}
	return h
}

// Own reports whether this program wrote the record.
func (h Holder) Own() bool { return h.AgentID == agentID }

// HeldWithoutRecord reports whether a process holds target's kernel lock without a holder record, as flock(1)
// does. FindStuck cannot see such a holder. pid is 0 if the system does not report it.
func HeldWithoutRecord(target string) (pid int, held bool) {
	path := KernelFile(target)
	file, err := system.OpenFile(path, os.O_RDONLY|system.NoFollow|system.NonBlock, 0)
	if err != nil {
		return 0, false
	}
	defer func() { _ = file.Close() }() // the file was only read
	if locked, err := system.Locked(file.Fd()); err != nil || !locked || readHolder(path).PID != 0 {
		return 0, false
	}
	return kernelHolderPID(path), true
}
