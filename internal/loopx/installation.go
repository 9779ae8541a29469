package loopx

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/loopx-project/loopx-migrate/internal/system"
)

// DefaultTimeout limits one command of LoopX, which itself waits up to 30 s for a lock.
const DefaultTimeout = time.Minute

// None is the Program that makes a command ignore any installed LoopX.
const None = "none"

// Installation is the LoopX that has to work on a Goal. Nothing is looked up
// before it is needed.
type Installation struct {
	// Program is a path or a name on PATH; "" means "loopx".
	Program string
	// SkipCheck keeps LoopX from being run on a Goal. The table still applies.
	SkipCheck bool
	// Timeout limits each command of LoopX; zero means DefaultTimeout.
	Timeout time.Duration
	// AdmitsSQLite reports whether LoopX accepts that version of the SQLite
	// library. If it is nil, Node.js is not judged.
	AdmitsSQLite func(version string) bool

	mu    sync.Mutex
	found *Program
}

// Program is an installed LoopX.
type Program struct {
	Path    string
	Release Release // "" if none was found
	Missing string  // why none was found
}

// Find locates the program and learns its release. Only a program that was
// named and does not exist is an error: a wrapper need not answer --version.
func (i *Installation) Find(ctx context.Context) (Program, error) {
	if i == nil || i.Program == None {
		return Program{Missing: "the installed LoopX is ignored"}, nil
	}
	i.mu.Lock()
	defer i.mu.Unlock()
	if i.found != nil {
		return *i.found, nil
	}
	p, err := i.find(ctx)
	switch {
	case ctx.Err() != nil:
		return Program{}, ctx.Err()
	case err != nil && i.Program != "" && p.Path == "":
		return Program{}, err
	case errors.Is(err, exec.ErrNotFound):
		p = Program{Missing: "no loopx was found on PATH"}
	case err != nil:
		p = Program{Missing: "the release of the installed loopx is unknown: " + err.Error()}
	}
	i.found = &p
	return p, nil
}

// Found is the release that an earlier Find learnt, or "".
func (i *Installation) Found() Release {
	if i == nil {
		return ""
	}
	i.mu.Lock()
	defer i.mu.Unlock()
	if i.found == nil {
		return ""
	}
	return i.found.Release
}

func (i *Installation) find(ctx context.Context) (p Program, err error) {
	if p.Path, err = exec.LookPath(cmp.Or(i.Program, "loopx")); err != nil {
		return Program{}, &RunError{Why: "it does not exist or is not executable", Err: err}
	}
	if p.Path, err = filepath.Abs(p.Path); err != nil {
		return p, err
	}
	// A wrapper script can start another release than the one installed beside it.
	if script, err := system.ReadFile(p.Path); err == nil && bytes.Contains(script, []byte("\nfrom loopx")) {
		if p.Release = Packaged(p.Path); p.Release != "" {
			return p, nil
		}
	}
	s, err := NewSession(p.Path, i.Timeout, nil)
	if err != nil {
		return p, err
	}
	p.Release, err = s.Version(ctx)
	return p, errors.Join(err, s.Close())
}

// Packaged reads the release from the package metadata beside a program,
// without running it. It returns "" if there is none, or more than one.
func Packaged(program string) (found Release) {
	if real, err := filepath.EvalSymlinks(program); err == nil {
		program = real
	}
	prefix := filepath.Dir(filepath.Dir(program))
	for _, packages := range []string{"lib/python*/*-packages", "Lib/site-packages"} {
		for _, name := range []string{"loopx-", "loopx_core-"} {
			for _, path := range glob(prefix, packages+"/"+name+"*.dist-info") {
				r := Release(strings.TrimSuffix(strings.TrimPrefix(filepath.Base(path), name), ".dist-info"))
				if found != "" && r != found {
					return ""
				}
				found = r
			}
		}
	}
	return found
}

// NodeProblem says why LoopX could not open SQLite with the first Node.js on
// PATH, which is the one it takes; nil if it could.
func (i *Installation) NodeProblem(ctx context.Context) *Problem {
	if i.AdmitsSQLite == nil {
		return nil
	}
	const remedy = "; put a current Node.js 24 first on PATH"
	ctx, cancel := context.WithTimeout(ctx, cmp.Or(i.Timeout, DefaultTimeout))
	defer cancel()
	switch version, sqlite := AskNode(ctx, "node"); {
	case version == "":
		return &Problem{NodeTooOld, "LoopX needs Node.js to open SQLite, and there is no working node on PATH" + remedy}
	case !i.AdmitsSQLite(sqlite):
		return &Problem{NodeTooOld, fmt.Sprintf("LoopX cannot open SQLite with Node.js %s (SQLite library: %s)%s", version, sqlite, remedy)}
	}
	return nil
}

// AskNode returns the version of a Node.js and of the SQLite in it. Only those from 22 on have one:
// the others need not run a script for it, which takes ten times as long as their version alone.
func AskNode(ctx context.Context, path string) (version, sqlite string) {
	out, err := exec.CommandContext(ctx, path, "--version").Output()
	version = strings.TrimPrefix(strings.TrimSpace(string(out)), "v")
	major, _, _ := strings.Cut(version, ".")
	n, notNumber := strconv.Atoi(major)
	if err != nil || notNumber != nil {
		return "", ""
	}
	if n < 22 {
		return version, "none"
	}
	out, err = exec.CommandContext(ctx, path, "-p", "process.versions.sqlite || 'none'").Output()
	if sqlite = strings.TrimSpace(string(out)); err != nil || sqlite == "" {
		return "", ""
	}
	return version, sqlite
}
