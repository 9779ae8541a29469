package loopx

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"strconv"
	"time"

	"github.com/loopx-project/loopx-migrate/internal/system"
)

const shutdownGrace = 3 * time.Second

// locator is the file in which LoopX's background process says where it listens.
type locator struct {
	PID   int    `json:"pid"`
	Port  int    `json:"port"`
	Token string `json:"token"`
}

// stopRuntimes ends the background processes that LoopX started for a
// temporary folder. They run in sessions of their own, out of reach of a
// signal to the command's process group.
func stopRuntimes(tmp string) error {
	for _, path := range glob(tmp, "loopx-effect-runtime-*/runtime-*.json") {
		var l locator
		if text, err := system.ReadFile(path); err != nil || json.Unmarshal(text, &l) != nil || l.PID <= 0 {
			continue // it has ended meanwhile
		}
		if l.shutdown() == nil { // an orderly end closes databases and gives locks back
			awaitExit(l.PID)
		}
	}
	// One that hangs, or that a deadline caught before it wrote its locator.
	var failed error
	for _, pid := range processesOf(tmp) {
		process, err := os.FindProcess(pid)
		if err != nil {
			continue
		}
		if err := errors.Join(process.Kill(), process.Release()); err != nil && !errors.Is(err, os.ErrProcessDone) {
			failed = errors.Join(failed, fmt.Errorf("end LoopX's background process %d: %w", pid, err))
		}
		awaitExit(pid)
	}
	return failed
}

func (l locator) shutdown() (err error) {
	dialer := net.Dialer{Timeout: shutdownGrace}
	conn, err := dialer.DialContext(context.Background(), "tcp", net.JoinHostPort("127.0.0.1", strconv.Itoa(l.Port)))
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, conn.Close()) }()
	if err := conn.SetDeadline(time.Now().Add(shutdownGrace)); err != nil {
		return err
	}
	if err := json.NewEncoder(conn).Encode(map[string]any{"schema_version": "loopx_effect_runtime_request_v0", "token": l.Token,
		"request_id": "loopx-migrate", "method": "runtime.shutdown", "params": struct{}{}}); err != nil {
		return err
	}
	_, err = io.Copy(io.Discard, conn)
	return err
}

// processesOf are the processes whose arguments name a locator in that folder.
// Without /proc it finds none, and LoopX's idle limit ends them.
func processesOf(tmp string) (pids []int) {
	for _, dir := range glob("/proc", "[0-9]*") {
		args, err := system.ReadFile(filepath.Join(dir, "cmdline"))
		if err != nil || !bytes.Contains(args, []byte("--info\x00"+filepath.Join(tmp, "loopx-effect-runtime-"))) {
			continue
		}
		if pid, err := strconv.Atoi(filepath.Base(dir)); err == nil {
			pids = append(pids, pid)
		}
	}
	return pids
}

// awaitExit polls, because the process is not a child of this one.
func awaitExit(pid int) {
	for end := time.Now().Add(shutdownGrace); system.Alive(pid) && time.Now().Before(end); time.Sleep(5 * time.Millisecond) {
		if stat, err := system.ReadFile(fmt.Sprintf("/proc/%d/stat", pid)); err == nil && bytes.Contains(stat, []byte(") Z ")) {
			return // in a container nobody may ever reap it
		}
	}
}
