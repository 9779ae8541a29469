package loopx

import (
	"os"
	"path/filepath"
	"strings"
)

// nodeVariable names LoopX's Node.js. If it is set, LoopX looks nowhere else.
const nodeVariable = "LOOPX_NODE_BIN"

var (
	findsNodeBesidePython = releaseRange{since: "2.4.2"}
	obeysNodeVariable     = releaseRange{since: "2.4.3"}
)

// configuredNode returns the value of nodeVariable in LoopX's process, or "" if LoopX ignores it.
func (p Program) configuredNode() string {
	value := os.Getenv(nodeVariable)
	if p.python != nil && p.python.Env != nil { // a launcher may have changed it
		value = p.python.Env[nodeVariable]
	}
	if !p.Release.inRange(obeysNodeVariable) || strings.Trim(value, " \t") == "" {
		return ""
	}
	return value
}

// locateNode finds Node.js as that LoopX does: by nodeVariable, else on its PATH, else beside its Python.
func (i *Installation) locateNode(p Program) (string, error) {
	search := i.processSearchPath(p)
	if configured := p.configuredNode(); configured != "" {
		return i.lookPath(configured, search)
	}
	python := p.interpreter
	if p.python != nil {
		python = p.python.Command[0]
	}
	if python != "" && p.Release.inRange(findsNodeBesidePython) {
		search += string(os.PathListSeparator) + filepath.Dir(python)
	}
	return i.lookPath("node", search)
}
