//go:build !linux

package loopx

import (
	"context"
	"errors"
)

// forkServer exists on Linux only. Windows cannot fork, and on macOS a fork of Python can crash in system libraries.
type forkServer struct{}

func (*Session) startForkServer(_, _ []string) (*forkServer, error) {
	return nil, errors.ErrUnsupported
}

func (*forkServer) run(context.Context, string, []string, []string, *output) (started bool) {
	return false
}

func (*forkServer) stop() {}
