package qualify

import (
	"path/filepath"
	"runtime/debug"
	"strconv"
	"strings"

	"github.com/loopx-project/loopx-migrate/internal/evidence"
	"github.com/loopx-project/loopx-migrate/internal/goal/storeops"
	"github.com/loopx-project/loopx-migrate/internal/system"
)

// serverFileSystem is the Profile.FileSystem of a store in a database server.
const serverFileSystem = "the server's"

// Machine returns the profile of a store in dir on this machine, or of a store in a server if dir is empty. Values
// that the operating system does not report are "unknown".
func Machine(store string, by evidence.Environment, dir string) Profile {
	p := Profile{Store: store, Program: strings.TrimSpace(by.Program + " " + by.Revision), Platform: by.Platform, CPUs: by.CPUs, Machine: "unknown", FileSystem: "unknown"}
	if model := readProcField("/proc/cpuinfo", "model name", ":"); model != "" {
		p.Machine = model
	}
	if dir == "" {
		p.FileSystem = serverFileSystem
	} else if dir, err := filepath.Abs(dir); err == nil {
		if dir, err = filepath.EvalSymlinks(storeops.NearestExistingDir(dir)); err == nil {
			p.FileSystem = fileSystemType(dir)
		}
	}
	return p
}

// fileSystemType returns the type of the file system that contains path.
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

// readProcField returns the value of a named field in a /proc file, or "" if the file or the field is missing.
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

// residentBytes returns this process's resident memory after a garbage collection. It reports false if the
// operating system does not provide it.
func residentBytes() (float64, bool) {
	debug.FreeOSMemory()
	kilobytes, err := strconv.ParseFloat(strings.TrimSuffix(readProcField("/proc/self/status", "VmRSS", ":"), " kB"), 64)
	return kilobytes * 1024, err == nil
}

// bytesWrittenByProcess returns how many bytes this process has passed to write calls, if that is known.
func bytesWrittenByProcess() (int64, bool) {
	bytes, err := strconv.ParseInt(readProcField("/proc/self/io", "wchar", ":"), 10, 64)
	return bytes, err == nil
}
