package loopx

import (
	"bytes"
	"context"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/loopx-project/loopx-migrate/internal/system/pathname"
)

// consoleScript is the interpreter, its options and LoopX's script, if the session's command does
// nothing but run that script. It is nil for a wrapper, other than LoopX's own launcher.
func (s *Session) consoleScript() []string {
	if s.inner != nil {
		return s.inner
	}
	script := s.command[len(s.command)-1]
	text := readFirstBytes(script)
	switch {
	case !isEntryPoint(text):
		return nil
	case len(s.command) > 1:
		return s.command
	case interpreterOf(text) == "":
		return nil
	}
	python := []string{interpreterOf(text)}
	shebang, _, _ := bytes.Cut(text, []byte("\n"))
	if _, options, direct := strings.Cut(string(shebang), python[0]); direct {
		python = append(python, strings.Fields(options)...)
	}
	return append(python, script)
}

// saveLauncherCode lets the commands of a checkout or a release folder be forked. Its launcher, scripts/loopx, only
// chooses a Python and runs `python -c CODE`, so that code becomes a script.
func (s *Session) saveLauncherCode(p Program) error {
	if !p.isOwnLauncher() {
		return nil
	}
	const name = "launcher-code.py" // no module has this name, so it hides none
	dir := filepath.Join(s.Dir, "launcher")
	command := p.python.Command
	s.inner = append(slices.Clone(command[:len(command)-2]), filepath.Join(dir, name))
	return s.writeFolder(dir, map[string][]byte{name: []byte(command[len(command)-1])})
}

// isOwnLauncher is false for a wrapper around that launcher, since it may intercept commands.
func (p Program) isOwnLauncher() bool {
	if p.python == nil || slices.Index(p.python.Command, "-c") != max(1, len(p.python.Command)-2) {
		return false
	}
	launcher, err := filepath.EvalSymlinks(p.launcher)
	if err != nil {
		return false
	}
	own, err := filepath.EvalSymlinks(filepath.Join(p.python.Env["LOOPX_RELEASE_ROOT"], "scripts", "loopx"))
	return err == nil && filepath.IsAbs(own) && own == launcher
}

// ShareImports makes a session run its commands as forks of one Python process. It has no effect if LoopX
// is behind a wrapper, or if the system cannot fork. Env must not change afterwards. The modules in preload are
// imported before the first command, as far as this LoopX has them.
func (s *Session) ShareImports(preload ...string) {
	if python := s.consoleScript(); python != nil {
		s.forks, _ = s.startForkServer(python, preload) // on failure, commands are only slower
	}
}

// AsTyped returns a copy of the session that starts each command in a new process, as an agent would.
func (s *Session) AsTyped() *Session {
	typed := *s
	typed.forks = nil
	return &typed
}

// findPackageDir is the folder of LoopX's Python package, or "" if the program hides it.
func findPackageDir(p Program, seen *pythonProcess) string {
	if seen != nil && seen.Package != "" {
		return seen.Package
	}
	path, err := filepath.EvalSymlinks(p.Path)
	if err != nil || !isEntryPoint(readFirstBytes(path)) {
		return ""
	}
	prefix := filepath.Dir(filepath.Dir(path))
	found := pathname.Glob(prefix, "lib/python*/*-packages/loopx")
	found = append(found, pathname.Glob(prefix, "Lib/site-packages/loopx")...)
	if len(found) == 1 {
		return found[0]
	}
	return ""
}

// NodeCommand prepares LoopX's Node.js, as an isolated session's commands would start it. It is nil if there is none.
func (s *Session) NodeCommand(ctx context.Context, args ...string) *exec.Cmd {
	if s.node == "" {
		return nil
	}
	return s.newCommand(ctx, append([]string{s.node}, args...))
}

// Timeout is how long the session waits for one answer.
func (s *Session) Timeout() time.Duration { return s.timeout }
