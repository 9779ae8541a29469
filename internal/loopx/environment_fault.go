package loopx

import (
	"errors"
	"io/fs"
	"os"
	"regexp"
	"syscall"
)

// FaultSource says where the fault lies that makes LoopX unusable.
type FaultSource int

// The sources. Agents need not share this process's Node.js or its other settings.
const (
	InGoalOrLoopX FaultSource = iota
	InNode
	InEnvironment
	InMissingProvider // LoopX has no code to open the store
)

// Fault is a known reason why LoopX does not run. The zero value means that none is known.
type Fault struct {
	Cause, Remedy string
	Source        FaultSource
}

// failedPythonStart matches the last line of a Python that has not found its standard library.
var failedPythonStart = regexp.MustCompile(`<no Python frame>|No module named 'encodings'`)

// FindEnvironmentFault returns the setting of this process that explains why LoopX gave no answer, or empty strings.
func FindEnvironmentFault(err error) (cause, remedy string) {
	run, hasRun := errors.AsType[*RunError](err)
	file, ofFile := errors.AsType[*fs.PathError](err)
	switch {
	case ofFile && file.Path == os.Getenv("TMPDIR") && errors.Is(err, fs.ErrNotExist):
		return "the folder that TMPDIR names does not exist", "create that folder, or unset TMPDIR"
	case errors.Is(err, syscall.EMFILE):
		return "this shell's limit on open files is too low to run LoopX", "raise that limit with ulimit -n"
	case hasRun && os.Getenv("PYTHONHOME") != "" && failedPythonStart.MatchString(Explain(run)):
		return "LoopX's Python does not start with this PYTHONHOME", "unset PYTHONHOME"
	}
	return "", ""
}

// BlamesEnvironment reports whether LoopX is unusable because of this process's environment, which agents need not
// share.
func BlamesEnvironment(r *Report) bool {
	return BlamesNode(r) || (r.Unusable() && r.source == InEnvironment)
}

// LacksProvider reports whether LoopX has failed because it has no code to open the store.
func LacksProvider(r *Report) bool { return r.source == InMissingProvider }

// AddTo gives a report the fault's remedy and source, and returns it.
func (f Fault) AddTo(r *Report) *Report {
	r.Remedy = f.Remedy
	r.source = f.Source
	return r
}
