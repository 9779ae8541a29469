package loopx

import (
	"errors"
	"io/fs"
	"os"
	"regexp"
	"slices"
	"syscall"
)

const (
	pythonHomeRemedy = "unset PYTHONHOME"
	tempRemedy       = "create that folder, or unset TMPDIR"
	limitRemedy      = "raise that limit with ulimit -n"
)

// failedPythonStart matches the last line of a Python that has not found its standard library.
var failedPythonStart = regexp.MustCompile(`<no Python frame>|No module named 'encodings'`)

// FindEnvironmentFault returns the setting of this process that explains why LoopX gave no answer, or empty strings.
func FindEnvironmentFault(err error) (cause, remedy string) {
	run, hasRun := errors.AsType[*RunError](err)
	file, ofFile := errors.AsType[*fs.PathError](err)
	switch {
	case ofFile && file.Path == os.Getenv("TMPDIR") && errors.Is(err, fs.ErrNotExist):
		return "the folder that TMPDIR names does not exist", tempRemedy
	case errors.Is(err, syscall.EMFILE):
		return "this shell's limit on open files is too low to run LoopX", limitRemedy
	case hasRun && os.Getenv("PYTHONHOME") != "" && failedPythonStart.MatchString(Explain(run)):
		return "LoopX's Python does not start with this PYTHONHOME", pythonHomeRemedy
	}
	return "", ""
}

// BlamesEnvironment reports whether LoopX is unusable because of this process's environment, which agents need not
// share.
func BlamesEnvironment(r *Report) bool {
	remedies := []string{pythonHomeRemedy, tempRemedy, limitRemedy}
	return BlamesNode(r) || r.Unusable() && slices.Contains(remedies, r.Remedy)
}
