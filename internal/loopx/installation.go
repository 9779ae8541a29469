package loopx

import (
	"cmp"
	"context"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"time"

	"github.com/loopx-project/loopx-migrate/internal/system"
	"github.com/loopx-project/loopx-migrate/internal/system/pathname"
)

// DefaultTimeout limits one command of LoopX, which itself waits up to 30 s for a lock.
const DefaultTimeout = time.Minute

// None is the Program that makes a command ignore any installed LoopX.
const None = "none"

// DryRuns says when a check includes a dry run of a write by LoopX.
type DryRuns int

// The values of DryRuns.
const (
	DryRunAfterMove DryRuns = iota // with the listing after each move
	DryRunEachGoal                 // with every listing, and in every status
	NoDryRun
)

// Installation is the installed LoopX that agents use for a Goal. Version managers choose a release by the working
// directory, so it is looked up in the Goal's project (see In), and only when it is needed.
type Installation struct {
	// Program is a path or a name on PATH; "" means "loopx".
	Program string
	// SkipCheck keeps LoopX from being run on a Goal. The table of releases still applies.
	SkipCheck bool
	DryRuns   DryRuns
	// InFleet saves processes on a host with many Goals: inspections ask about no turn, and forecasts do not start LoopX early.
	InFleet bool
	// Timeout limits each command of LoopX with its repetitions. Zero means DefaultTimeout, or what ForGoal allows.
	Timeout time.Duration
	// AdmitsSQLite reports whether LoopX accepts that version of the SQLite library. If it is nil, Node.js is not checked.
	AdmitsSQLite func(version string) bool
	// Search replaces the PATH of this process.
	Search string

	project string // "" is the working directory
	once    sync.Once
	shared  *lookupCache
}

// lookupCache holds what an Installation and its copies have found out, for all projects.
type lookupCache struct {
	projects sync.Map // *projectCache by project
	// entryPoints caches the scripts that pip wrote, which start the same LoopX in every project.
	entryPoints sync.Map // Program by path
}

type projectCache struct {
	sync.Mutex
	program *Program
	node    *Node
}

// NotOnPath is the value of Program.Missing if no LoopX was named or found.
const NotOnPath = "no loopx was found on PATH"

// Program is an installed LoopX.
type Program struct {
	// Path is the installation's own script, also where a shim or a wrapper starts it.
	Path    string
	Release Release // "" if none was found
	Missing string  // why none was found

	launcher    string          // the program that agents run
	entryPoint  bool            // the launcher is the script that pip writes
	interpreter string          // the Python that this script names
	python      *pythonProcess  // nil if the launcher is LoopX's own script, or hides what it starts
	as          *system.Account // the account that ran the launcher, if not this process's user
}

// In returns the installation as it is found from a project's folder. An empty project changes nothing.
func (i *Installation) In(project string) *Installation {
	if i == nil || project == "" || project == i.project {
		return i
	}
	in := i.clone()
	in.project = project
	return in
}

// ByTable returns a copy that is checked only against the table of releases, and never run on a Goal.
func (i *Installation) ByTable() *Installation {
	unchecked := i.clone()
	unchecked.SkipCheck = true
	return unchecked
}

// With returns a copy with another policy for dry runs. NoDryRun is never replaced.
func (i *Installation) With(policy DryRuns) *Installation {
	if i == nil || i.DryRuns == NoDryRun {
		return i
	}
	with := i.clone()
	with.DryRuns = policy
	return with
}

// ForFleet returns a copy for a command of a fleet's agent, which also makes no dry runs.
func (i *Installation) ForFleet() *Installation {
	if i == nil {
		return nil
	}
	fleet := i.clone()
	fleet.InFleet = true
	fleet.DryRuns = NoDryRun
	return fleet
}

// Knowing returns a copy that shares other's cached lookups, if both name the same program.
func (i *Installation) Knowing(other *Installation) *Installation {
	knowing := i.clone()
	if other != nil && cmp.Or(other.Program, "loopx") == cmp.Or(i.Program, "loopx") && other.Search == i.Search {
		knowing.shared = other.sharedCache()
	}
	return knowing
}

func (i *Installation) clone() *Installation {
	return &Installation{Program: i.Program, SkipCheck: i.SkipCheck, DryRuns: i.DryRuns, InFleet: i.InFleet, Timeout: i.Timeout,
		AdmitsSQLite: i.AdmitsSQLite, Search: i.Search, project: i.project, shared: i.sharedCache()}
}

func (i *Installation) sharedCache() *lookupCache {
	i.once.Do(func() { i.shared = cmp.Or(i.shared, &lookupCache{}) })
	return i.shared
}

// lockProjectCache locks and returns the cache of this installation's project.
func (i *Installation) lockProjectCache() *projectCache {
	stored, _ := i.sharedCache().projects.LoadOrStore(i.project, &projectCache{})
	l := stored.(*projectCache)
	l.Lock()
	return l
}

// Dir returns the working directory for a program that runs as this process's user. For root it is never another
// user's project, whose files could make a version manager's shim run anything.
func (i *Installation) Dir() string {
	if dir := i.projectDir(); Owner(dir) == nil {
		return dir
	}
	return string(filepath.Separator)
}

func (i *Installation) projectDir() string {
	if info, err := os.Stat(i.project); err == nil && info.IsDir() {
		return i.project
	}
	return "."
}

// accountsToTry returns the accounts to run a program as, in order: the project's owner, then this process's user (nil).
func (i *Installation) accountsToTry() []*system.Account {
	if owner := Owner(i.projectDir()); owner != nil {
		return []*system.Account{owner, nil}
	}
	return []*system.Account{nil}
}

func (i *Installation) searchPath() string { return cmp.Or(i.Search, os.Getenv("PATH")) }

// lookPath finds a program as a shell in the project would.
func (i *Installation) lookPath(name, search string) (string, error) {
	if filepath.Base(name) != name {
		path, err := exec.LookPath(name)
		if err != nil {
			return "", err
		}
		return filepath.Abs(path)
	}
	for _, dir := range filepath.SplitList(search) {
		if !filepath.IsAbs(dir) {
			dir = filepath.Join(i.Dir(), dir)
		}
		if path, err := filepath.Abs(filepath.Join(dir, name)); err == nil {
			if path, err = exec.LookPath(path); err == nil {
				return path, nil
			}
		}
	}
	return "", &exec.Error{Name: name, Err: exec.ErrNotFound}
}

// findLauncher returns the path of the program that starts LoopX.
func (i *Installation) findLauncher() (string, error) {
	path, err := i.lookPath(cmp.Or(i.Program, "loopx"), i.searchPath())
	if err != nil && i.Program == "" && i.Search == "" {
		if path := cmp.Or(findBesideThisProgram(), findUserInstall()); path != "" {
			return path, nil
		}
	}
	return path, err
}

// Find locates the program and learns its release. Only a program that was
// named and does not exist is an error: a wrapper need not answer --version.
func (i *Installation) Find(ctx context.Context) (Program, error) {
	if i == nil || i.Program == None {
		return Program{Missing: "LoopX is ignored"}, nil
	}
	l := i.lockProjectCache()
	defer l.Unlock()
	if l.program != nil {
		return *l.program, nil
	}
	p, err := i.resolveProgram(ctx)
	switch {
	case ctx.Err() != nil:
		return Program{}, ctx.Err()
	case err != nil && i.Program != "" && p.Path == "":
		return Program{}, err
	case errors.Is(err, exec.ErrNotFound):
		p = Program{Missing: NotOnPath}
	case err != nil:
		p = Program{Missing: "the release of the installed loopx is unknown: " + Explain(err)}
	}
	l.program = &p
	return p, nil
}

// Found is the release that an earlier Find detected, or "".
func (i *Installation) Found() Release {
	if i == nil {
		return ""
	}
	l := i.lockProjectCache()
	defer l.Unlock()
	if l.program == nil {
		return ""
	}
	return l.program.Release
}

// TestWrite returns the command with which this LoopX tries to write to a fenced Goal. Run it in Dir.
func (i *Installation) TestWrite(g Goal) []string {
	program := i.Program
	if path, err := i.lookPath(program, i.searchPath()); err == nil {
		program = path
	}
	return append([]string{program}, g.Args("todo", "add", "--role", "agent", "--text", "[P4] loopx-migrate negative probe", "--task-class", "advancement_task")...)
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
			for _, path := range pathname.Glob(prefix, packages+"/"+name+"*.dist-info") {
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
