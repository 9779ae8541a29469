package system

import "bytes"

// LoopXProcesses returns the ids of LoopX's background processes, which read and write the stores for agents. It
// excludes those that loopx-migrate starts for its own checks, and finds none except on Linux.
func LoopXProcesses() []int {
	return Processes(func(args []byte) bool {
		return bytes.Contains(args, []byte("effect_runtime_server.ts\x00--info\x00")) &&
			!bytes.Contains(args, []byte("loopx-migrate-loopx-"))
	})
}
