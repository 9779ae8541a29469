package gateway

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"slices"
)

// HookSwitch set to "off" keeps a hook that is installed in LoopX (package hook) from being loaded.
const HookSwitch = "LOOPX_MIGRATE_HOOK"

// Hook returns the text of the hook.
func Hook() []byte { return slices.Clone(hook) }

// ServeWhileOpen runs the gateway that an installed hook starts. It prints the path of its socket, and serves until
// its input is closed.
func ServeWhileOpen(ctx context.Context, in io.Reader, out io.Writer, c Config) error {
	if err := ensurePrivateDir(execCommandsDir()); err != nil {
		return err
	}
	path := filepath.Join(execCommandsDir(), "plain-"+rand.Text()[:10]+".sock")
	listener, err := Listen(path)
	if err != nil {
		return err
	}
	if _, err := fmt.Fprintln(out, path); err != nil {
		return errors.Join(err, listener.Close())
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	go func() {
		_, _ = io.Copy(io.Discard, in) // a read error counts as closed input
		cancel()
	}()
	return Serve(ctx, listener, c)
}
