// Package programs finds the LoopX and the Node.js of this machine, and says which of them can open a
// SQLite store.
package programs

import (
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"github.com/loopx-project/loopx-migrate/internal/loopx"
	"github.com/loopx-project/loopx-migrate/store/sqlitestore"
)

// Program is a LoopX of this host, or a Node.js that it may run on. LoopX opens databases with the
// SQLite inside Node.js and refuses versions with a faulty write-ahead log.
type Program struct {
	Name    string `json:"program"`
	Path    string `json:"-"` // no path leaves the host
	Version string `json:"version"`
	SQLite  string `json:"sqlite,omitempty"`
	Reason  string `json:"reason_code,omitempty"` // what it cannot do
}

// The names of the programs.
const (
	LoopX = "loopx"
	Node  = "node"
)

// Search looks for programs while the caller does something else, and returns what waits for the result.
func Search(ctx context.Context, names ...string) func() []Program {
	found := make(chan []Program, 1)
	go func() { found <- Local(ctx, names...) }()
	return func() []Program { return <-found }
}

// Local are all programs of those names that PATH leads to, not the first of each alone: an agent may have
// another PATH. Node.js matters only to a Goal that is, or is to be, in SQLite, and takes up to a tenth of a
// second of processor time to say its version.
func Local(ctx context.Context, names ...string) []Program {
	ctx, cancel := context.WithTimeout(ctx, 3*time.Second)
	defer cancel()
	var found []Program
	for _, dir := range filepath.SplitList(os.Getenv("PATH")) {
		for _, name := range names {
			path, err := exec.LookPath(filepath.Join(dir, name))
			if err != nil {
				continue
			}
			if real, err := filepath.EvalSymlinks(path); err == nil {
				path = real
			}
			if !slices.ContainsFunc(found, func(p Program) bool { return p.Path == path }) {
				found = append(found, Program{Name: name, Path: path})
			}
		}
	}
	var asked sync.WaitGroup
	for i := range found {
		asked.Go(func() { found[i].Ask(ctx) })
	}
	asked.Wait()
	return slices.DeleteFunc(found, func(p Program) bool { return p.Version == "" }) // whether it runs is not this tool's trouble
}

// Ask finds out the version. LoopX is not run for it: it would write into the user's home.
func (p *Program) Ask(ctx context.Context) {
	if p.Name == LoopX {
		p.Version = string(loopx.Packaged(p.Path))
		return
	}
	node := loopx.AskNode(ctx, p.Path)
	p.Version, p.SQLite = node.Version, node.SQLite
	if !sqlitestore.AdmittedByLoopX(p.SQLite) {
		p.Reason = "node_cannot_open_sqlite"
	}
}
