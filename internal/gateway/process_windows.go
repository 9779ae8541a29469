package gateway

import (
	"net"
	"os/exec"
)

func writable(string) bool { return false }

func detach(*exec.Cmd) {}

func replaceProcess(string, []string, []string) error { return Supported() }

func peerUser(*net.UnixConn) (int, error) { return 0, Supported() }
