package qualify

import (
	"path/filepath"
	"runtime/debug"
	"strconv"
	"strings"

	"github.com/loopx-project/loopx-migrate/evidence"
	"github.com/loopx-project/loopx-migrate/internal/system"
	"github.com/loopx-project/loopx-migrate/side"
)

// serverFileSystem stands for the file system of a store in a server.
const serverFileSystem = "the server's"

// Machine is the profile of a store in a folder of this machine, or of one in a server, which has no folder. What the
// system does not tell is "unknown".
func Machine(store string, by evidence.Environment, dir string) Profile {
	p := Profile{Store: store, Program: strings.TrimSpace(by.Program + " " + by.Revision), Platform: by.Platform, CPUs: by.CPUs, Machine: "unknown", FileSystem: "unknown"}
	if model := readProcField("/proc/cpuinfo", "model name", ":"); model != "" {
		p.Machine = model
	}
	if dir == "" {
		p.FileSystem = serverFileSystem
	} else if dir, err := filepath.Abs(dir); err == nil {
		if dir, err = filepath.EvalSymlinks(side.Nearest(dir)); err == nil {
			p.FileSystem = fileSystemType(dir)
		}
	}
	return p
}

// fileSystemType is the type of the file system that is mounted closest above a path.
func fileSystemType(path string) string {
	mounts, err := system.ReadFile("/proc/self/mounts")
	if err != nil {
		return "unknown"
	}
	closest, name := "", "unknown"
	for line := range strings.Lines(string(mounts)) {
		fields := strings.Fields(line)
		if len(fields) < 3 || len(fields[1]) < len(closest) {
			continue
		}
		if rel, err := filepath.Rel(fields[1], path); err == nil && rel != ".." && !strings.HasPrefix(rel, "../") {
			closest, name = fields[1], fields[2]
		}
	}
	return name
}

// readProcField is a value of one of the kernel's files of names and values, empty where there is none.
func readProcField(file, name, separator string) string {
	text, err := system.ReadFile(file)
	if err != nil {
		return "" // this system has no such file
	}
	for line := range strings.Lines(string(text)) {
		if key, value, found := strings.Cut(line, separator); found && strings.TrimSpace(key) == name {
			return strings.TrimSpace(value)
		}
	}
	return ""
}

// residentBytes is the memory of this process after a garbage collection, in bytes; false where the system does not tell.
func residentBytes() (float64, bool) {
	debug.FreeOSMemory()
	kilobytes, err := strconv.ParseFloat(strings.TrimSuffix(readProcField("/proc/self/status", "VmRSS", ":"), " kB"), 64)
	return kilobytes * 1024, err == nil
}

// bytesWrittenByProcess is how many bytes this process has handed to the system to be written.
func bytesWrittenByProcess() (int64, bool) {
	bytes, err := strconv.ParseInt(readProcField("/proc/self/io", "wchar", ":"), 10, 64)
	return bytes, err == nil
}
