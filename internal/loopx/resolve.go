package loopx

import (
	"bytes"
	"cmp"
	"context"
	_ "embed"
	"encoding/json"
	"errors"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/loopx-project/loopx-migrate/internal/system"
	"github.com/loopx-project/loopx-migrate/internal/text/reason"
)

//go:embed sitecustomize.py
var sitecustomize []byte

// pythonProcess is the process in which a launcher ran LoopX, as sitecustomize.py reports it.
type pythonProcess struct {
	Command []string          `json:"command"` // without LoopX's own arguments
	Env     map[string]string `json:"env"`     // what it needs to find its packages and Node.js
	Package string            `json:"package"` // the folder of LoopX's package
}

// resolveProgram finds out which program and release `loopx` runs in the project. Path is empty only if there is no
// such program.
func (i *Installation) resolveProgram(ctx context.Context) (p Program, err error) {
	if p.launcher, err = i.findLauncher(); err != nil {
		return Program{}, &RunError{Why: "it does not exist or is not executable", Err: err}
	}
	p.Path = p.launcher
	if known, is := i.sharedCache().entryPoints.Load(p.launcher); is {
		return known.(Program), nil
	}
	if script := readFirstBytes(p.launcher); isEntryPoint(script) {
		p.entryPoint, p.interpreter = true, interpreterOf(script)
		if p.Release = Packaged(p.launcher); p.Release != "" {
			i.sharedCache().entryPoints.Store(p.launcher, p)
			return p, nil
		}
	}
	for _, p.as = range i.accountsToTry() {
		if err = i.probeLauncher(ctx, &p); err == nil {
			break
		}
	}
	if p.python != nil {
		if script := p.python.Command[len(p.python.Command)-1]; filepath.IsAbs(script) && strings.HasPrefix(filepath.Base(script), "loopx") {
			p.Path = script
		}
	}
	return p, err
}

// readFirstBytes returns the first 4 KiB of a program, which may be a large executable. It returns nil if the file
// cannot be read.
func readFirstBytes(path string) []byte { return system.ReadBeginning(path, 4096) }

// isEntryPoint reports whether a program is the script that pip writes, with a fixed interpreter.
// Anything else can start another release than the one installed beside it.
func isEntryPoint(script []byte) bool {
	interpreter, _, _ := bytes.Cut(script, []byte("\n"))
	return bytes.Contains(script, []byte("\nfrom loopx")) && !bytes.Contains(interpreter, []byte("/env "))
}

// Wrapped reports whether the program is neither LoopX's own script nor a version manager's shim, and
// so may do more than start LoopX.
func (p Program) Wrapped() bool { return !p.isShim() && !p.entryPoint }

func (p Program) isShim() bool { return filepath.Base(filepath.Dir(p.launcher)) == "shims" }

// probeLauncher runs the launcher as an agent would, and records the release and the Python process that it starts.
func (i *Installation) probeLauncher(ctx context.Context, p *Program) (err error) {
	s, err := i.Session(*p, p.as)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, s.Close()) }()
	if p.Release, p.python, err = s.identifyPython(ctx); err != nil || p.python != nil {
		return err
	}
	// mise installs through pipx, whose scripts make Python ignore PYTHONPATH.
	if mise, err := filepath.EvalSymlinks(p.launcher); err == nil && filepath.Base(mise) == "mise" {
		s.command = []string{mise}
		out, err := s.run(ctx, "which", filepath.Base(p.launcher))
		if err == nil && out.exit == 0 {
			p.python = &pythonProcess{Command: []string{strings.TrimSpace(out.stdout.Text.String())}}
		}
	}
	return nil
}

// Version asks the program for its release.
func (s *Session) Version(ctx context.Context) (Release, error) {
	out, err := s.run(ctx, "--version")
	if err != nil {
		return "", err
	}
	found := regexp.MustCompile(`^loopx(?:-core)? (\d[0-9A-Za-z.+-]{0,40})\s*$`).FindSubmatch(out.stdout.Text.Bytes())
	if out.exit != 0 || found == nil {
		failed := &RunError{Why: "it is not LoopX: --version does not print its name"}
		if complaint := out.errorLine(); complaint != "" {
			failed.Err = errors.New(complaint)
		}
		return "", failed
	}
	return Release(found[1]), nil
}

// identifyPython is Version, and also returns the Python process that answered, if one can be seen.
func (s *Session) identifyPython(ctx context.Context) (Release, *pythonProcess, error) {
	dir := filepath.Join(s.Dir, "identify")
	if err := s.writeFolder(dir, map[string][]byte{"sitecustomize.py": sitecustomize}); err != nil {
		return "", nil, err
	}
	watched, path := *s, dir
	if own := getenv(s.Env, "PYTHONPATH"); own != "" {
		path += string(os.PathListSeparator) + own
	}
	watched.Env = append(slices.Clone(s.Env), "PYTHONPATH="+path)
	release, err := watched.Version(ctx)
	var seen pythonProcess
	if text, unread := system.ReadFile(filepath.Join(dir, "python.json")); unread != nil || json.Unmarshal(text, &seen) != nil || len(seen.Command) == 0 {
		return release, nil, err
	}
	return release, &seen, err
}

// getenv returns the last value of a variable in env, which is the one that a process would get.
func getenv(env []string, name string) string {
	for _, entry := range slices.Backward(env) {
		if value, is := strings.CutPrefix(entry, name+"="); is {
			return value
		}
	}
	return ""
}

// Isolated starts a session for copies of a Goal. LoopX, its Python and its Node.js are those of the
// project, but the commands get a private home and working directory and hardly any environment,
// so that they find nothing that leads to the user's Goals.
func (i *Installation) Isolated(ctx context.Context) (_ *Session, err error) {
	p, err := i.Find(ctx)
	if err != nil {
		return nil, err
	}
	if p.Release == "" {
		return nil, &RunError{Why: p.Missing}
	}
	node, as := i.Node(ctx), p.as
	if node.as != nil {
		as = node.as
	}
	s, err := i.Session(p, as)
	if err != nil {
		return nil, err
	}
	seen := p.python
	if seen == nil && p.entryPoint { // only its Python knows where pip install --user keeps packages
		_, seen, _ = s.identifyPython(ctx) // a LoopX that does not start fails its first command, with the cause
	}
	s.isolateEnvironment(i.processSearchPath(p), seen, node)
	s.Package, s.node = findPackageDir(p, seen), cmp.Or(node.behindShim, node.Path)
	if err := errors.Join(s.chooseCommand(ctx, p), s.saveLauncherCode(p)); err != nil {
		return nil, errors.Join(err, s.Close())
	}
	return s, nil
}

// processSearchPath is the PATH of LoopX's own process, to which a shim has added the project's tools.
func (i *Installation) processSearchPath(p Program) string {
	if p.python != nil && p.python.Env["PATH"] != "" {
		return p.python.Env["PATH"]
	}
	return i.searchPath()
}

func (s *Session) isolateEnvironment(path string, seen *pythonProcess, node Node) {
	if node.behindShim != "" {
		path = filepath.Dir(node.behindShim) + string(os.PathListSeparator) + path
	}
	env := append(s.fixedEnv(), "HOME="+s.home, "USERPROFILE="+s.home, "LANG=C.UTF-8")
	if home := getenv(s.Env, "HOME"); home != "" && seen == nil { // a wrapper hides its Python, so this is a guess
		env = append(env, "PYTHONUSERBASE="+filepath.Join(home, ".local"))
	}
	kept := []string{"PYTHONUSERBASE", "PYTHONPATH", compileCache, nodeVariable, "SYSTEMROOT", "APPDATA", "PATHEXT"}
	for _, name := range kept {
		if value := getenv(s.Env, name); value != "" {
			env = append(env, name+"="+value)
		}
	}
	if seen != nil {
		for name, value := range seen.Env {
			env = append(env, name+"="+value)
		}
	}
	if node.isConfigured && node.Path != "" {
		env = append(env, nodeVariable+"="+cmp.Or(node.behindShim, node.Path))
	}
	s.Env, s.workDir = append(env, "PATH="+path), s.home
}

// chooseCommand bypasses a launcher that needs the project or the user's home to find LoopX. Any other wrapper is
// kept, because it may do more than start LoopX.
func (s *Session) chooseCommand(ctx context.Context, p Program) error {
	if p.entryPoint && p.python == nil {
		return nil
	}
	if p.python == nil || !p.isShim() {
		release, seen, err := s.identifyPython(ctx)
		if err == nil && release == p.Release && (p.python == nil || seen != nil && slices.Equal(seen.Command, p.python.Command)) {
			return nil
		}
		if p.python == nil {
			why := "it starts LoopX " + string(p.Release) + " only in the project, and does not show from where"
			return &RunError{Why: why + "; name that installation with " + reason.Options(ctx).LoopX, Err: err}
		}
	}
	s.command = p.python.Command
	return nil
}
