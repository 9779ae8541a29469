package system

import (
	"errors"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"syscall"
	"time"

	"golang.org/x/sys/windows"
	"golang.org/x/sys/windows/registry"
)

// Of returns false: a stat result on Windows has neither inode nor owner.
func Of(fs.FileInfo) (File, bool) { return File{}, false }

// Name returns "": process names are not looked up on Windows.
func Name(int) string { return "" }

// Alive reports whether a process with this id is running.
func Alive(pid int) bool {
	const access = windows.PROCESS_QUERY_LIMITED_INFORMATION
	process, err := windows.OpenProcess(access, false, uint32(pid))
	if err != nil {
		return errors.Is(err, windows.ERROR_ACCESS_DENIED)
	}
	var code uint32
	err = errors.Join(windows.GetExitCodeProcess(process, &code), windows.CloseHandle(process))
	return err == nil && code == uint32(windows.STATUS_PENDING)
}

// Born returns a file's index number and creation time, in nanoseconds since 1970. Together they distinguish the
// file from any copy of it.
func Born(path string) (inode uint64, born int64, err error) {
	found, err := fileInfoByPath(path)
	return fileIndex(found), found.CreationTime.Nanoseconds(), err
}

// Identify returns the volume and number of a file, or the zero value if it is gone.
func Identify(path string, _ fs.FileInfo) File {
	found, err := fileInfoByPath(path)
	if err != nil {
		return File{}
	}
	return File{Device: uint64(found.VolumeSerialNumber), Inode: fileIndex(found)}
}

func fileInfoByPath(path string) (found windows.ByHandleFileInformation, err error) {
	handle, err := createFile(path, windows.FILE_READ_ATTRIBUTES, windows.OPEN_EXISTING, windows.FILE_FLAG_BACKUP_SEMANTICS)
	if err != nil {
		return found, &fs.PathError{Op: "stat", Path: path, Err: err}
	}
	err = errors.Join(windows.GetFileInformationByHandle(handle, &found), windows.CloseHandle(handle))
	return found, err
}

func fileIndex(file windows.ByHandleFileInformation) uint64 {
	return uint64(file.FileIndexHigh)<<32 | uint64(file.FileIndexLow)
}

// Changed returns a file's modification time, in nanoseconds since 1970, as both results: Windows reports no
// separate time for a change of the inode.
func Changed(info fs.FileInfo) (content, inode int64) {
	return info.ModTime().UnixNano(), info.ModTime().UnixNano()
}

// FreeSpace returns the bytes available to this user on the drive of path.
func FreeSpace(path string) (free uint64, err error) {
	name, err := utf16Path(path)
	if err != nil {
		return 0, err
	}
	err = windows.GetDiskFreeSpaceEx(name, &free, nil, nil)
	return free, err
}

// Network returns a description of the drive if a path is on a network drive, and otherwise "".
func Network(path string) (string, error) {
	name, err := windows.UTF16PtrFromString(filepath.VolumeName(path) + `\`)
	if err == nil && windows.GetDriveType(name) == windows.DRIVE_REMOTE {
		return "network", nil
	}
	return "", err
}

// Group shields a command from Ctrl-C, and kills its process tree when its context is canceled.
func Group(command *exec.Cmd) {
	command.SysProcAttr = &syscall.SysProcAttr{CreationFlags: windows.CREATE_NEW_PROCESS_GROUP}
	command.Cancel = func() error {
		dir, err := windows.GetSystemDirectory()
		if err == nil && exec.Command(filepath.Join(dir, "taskkill.exe"), "/F", "/T", "/PID", strconv.Itoa(command.Process.Pid)).Run() == nil {
			return nil
		}
		return command.Process.Kill()
	}
}

// Stopped returns false: Windows has no signal that suspends a process.
func Stopped(int) bool { return false }

// EnableEscapes makes consoles obey the escape sequences for colour and progress.
func EnableEscapes(streams ...*os.File) {
	for _, stream := range streams {
		var mode uint32
		if console := windows.Handle(stream.Fd()); windows.GetConsoleMode(console, &mode) == nil {
			_ = windows.SetConsoleMode(console, mode|windows.ENABLE_VIRTUAL_TERMINAL_PROCESSING) // a failure affects only appearance
		}
	}
}

// As does nothing: a command runs as whoever started it.
func As(*exec.Cmd, Account) {}

// Pause is not supported on Windows.
func Pause(*os.Process) error { return errors.ErrUnsupported }

// Continue does nothing, since Pause is not supported.
func Continue(*os.Process) error { return nil }

// Used returns the CPU time that this process has used, in nanoseconds.
func Used() int64 {
	var created, ended, kernel, user windows.Filetime
	if err := windows.GetProcessTimes(windows.CurrentProcess(), &created, &ended, &kernel, &user); err != nil {
		panic("processor time of this process: " + err.Error()) // cannot happen
	}
	ticks := func(t windows.Filetime) int64 { return int64(t.HighDateTime)<<32 | int64(t.LowDateTime) }
	return 100 * (ticks(kernel) + ticks(user))
}

// MachineID is the GUID of this Windows installation. It is empty if it cannot be read.
func MachineID() string {
	key, err := registry.OpenKey(registry.LOCAL_MACHINE, `SOFTWARE\Microsoft\Cryptography`, registry.QUERY_VALUE|registry.WOW64_64KEY)
	if err != nil {
		return ""
	}
	id, _, err := key.GetStringValue("MachineGuid")
	if errors.Join(err, key.Close()) != nil {
		return ""
	}
	return id
}

func formerMachineID() string { return MachineID() }

// LimitFiles is not supported on Windows.
func LimitFiles(uint64) (func() error, error) { return nil, errors.ErrUnsupported }

// Suspended returns 0: the time spent suspended is not measured on Windows.
func Suspended() time.Duration { return 0 }
