package loopx

import (
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"github.com/loopx-project/loopx-migrate/internal/store/sqlitestore"
)

// FoundProgram is an installation of LoopX, or of a Node.js that LoopX may run on. LoopX opens databases with the
// SQLite inside Node.js, and refuses SQLite versions with a faulty write-ahead log.
type FoundProgram struct {
	Name    string `json:"program"`
	Path    string `json:"-"` // not in JSON, because paths must not leave the host
	Version string `json:"version"`
	SQLite  string `json:"sqlite,omitempty"`
	Reason  string `json:"reason_code,omitempty"` // set if LoopX cannot use this Node.js for SQLite
}

// The names of the programs.
const (
	NameLoopX = "loopx"
	NameNode  = "node"
)

// SearchPrograms runs Local in the background, and returns a function that waits for the result.
func SearchPrograms(ctx context.Context, names ...string) func() []FoundProgram {
	found := make(chan []FoundProgram, 1)
	go func() { found <- LocalPrograms(ctx, names...) }()
	return func() []FoundProgram { return <-found }
}

// LocalPrograms returns every program on PATH that has one of the names, not only the first, because an agent may have
// another PATH. Include Node only for a Goal that is in SQLite or moves there: asking Node.js for its version
// takes up to 0.1 s of processor time.
func LocalPrograms(ctx context.Context, names ...string) []FoundProgram {
	ctx, cancel := context.WithTimeout(ctx, 3*time.Second)
	defer cancel()
	var found []FoundProgram
	for _, dir := range filepath.SplitList(os.Getenv("PATH")) {
		for _, name := range names {
			path, err := exec.LookPath(filepath.Join(dir, name))
			if err != nil {
				continue
			}
			if real, err := filepath.EvalSymlinks(path); err == nil {
				path = real
			}
			if !slices.ContainsFunc(found, func(p FoundProgram) bool { return p.Path == path }) {
				found = append(found, FoundProgram{Name: name, Path: path})
			}
		}
	}
	var asked sync.WaitGroup
	for i := range found {
		asked.Go(func() { found[i].Ask(ctx) })
	}
	asked.Wait()
	return slices.DeleteFunc(found, func(p FoundProgram) bool { return p.Version == "" }) // a program that reports no version is ignored
}

// Ask fills in the program's version. It does not run LoopX for that, because LoopX would write to the user's home
// directory.
func (p *FoundProgram) Ask(ctx context.Context) {
	if p.Name == NameLoopX {
		p.Version = string(Packaged(p.Path))
		return
	}
	node := AskNode(ctx, p.Path)
	p.Version, p.SQLite = node.Version, node.SQLite
	if !sqlitestore.AdmittedByLoopX(p.SQLite) {
		p.Reason = "node_cannot_open_sqlite"
	}
}
