package system

import "os"

// HostVariable is the environment variable that identifies the machine where its own id is meaningless, as in a
// container.
const HostVariable = "LOOPX_MIGRATE_HOST_ID"

// Host returns the id of this machine. In a container it returns "" unless HostVariable is set, because containers
// of one image share their machine id, and lose it when they are recreated.
func Host() string { return hostID(MachineID) }

// FormerHost is what Host returned in earlier releases. It differs on macOS only.
func FormerHost() string { return hostID(formerMachineID) }

func hostID(machineID func() string) string {
	text := os.Getenv(HostVariable)
	for _, container := range []string{"/.dockerenv", "/run/.containerenv"} {
		if _, err := os.Stat(container); text == "" && err == nil {
			return ""
		}
	}
	if text == "" {
		text = machineID()
	}
	return text
}
