package system

import "os"

// HostVariable names the machine where the machine's own id says nothing, as in a container.
const HostVariable = "LOOPX_MIGRATE_HOST_ID"

// Host is what names this machine, empty for a container that nobody named: those of one image share their
// id, and lose it when they are made anew.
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
