package loopx

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
)

// minimumNode is the oldest Node.js that LoopX starts its background process with, newest release first.
var minimumNode = []struct{ since, node Release }{{"2.4.3", "24.21.0"}, {"1.2.0", "22.22.3"}, {"0.5.2", "22.6.0"}}

// Lacks returns the texts of [FindMissingPrerequisite].
func (i *Installation) Lacks(ctx context.Context, p Program) (cause, remedy string) {
	fault := FindMissingPrerequisite(ctx, i, p)
	return fault.Cause, fault.Remedy
}

// FindMissingPrerequisite reports a missing or outdated Python or Node.js. It finds none if a wrapper hides which ones
// LoopX uses. It does not run LoopX.
func FindMissingPrerequisite(ctx context.Context, i *Installation, p Program) Fault {
	name := "LoopX " + string(p.Release)
	if p.python == nil && p.interpreter == "" {
		return Fault{}
	}
	if _, err := os.Stat(p.interpreter); p.interpreter != "" && errors.Is(err, fs.ErrNotExist) {
		return Fault{
			Cause:  "the Python that " + name + " was installed with is gone",
			Remedy: "install LoopX again, or restore " + p.interpreter,
		}
	}
	for _, needs := range minimumNode {
		if p.Release.before(needs.since) || i.AdmitsSQLite == nil {
			continue
		}
		node := i.nodeVersion(ctx, p)
		if node.wasNotAsked || node.Version != "" && !Release(node.Version).before(needs.node) {
			break
		}
		node.isConfigured = p.configuredNode() != ""
		found, remedy := node.describeFailure()
		if node.Version != "" {
			found = "the one that it finds is " + node.Version
		}
		cause := fmt.Sprintf("%s needs Node.js %s or later, and %s", name, needs.node, found)
		return Fault{Cause: cause, Remedy: remedy, Source: InNode}
	}
	return Fault{}
}

// nodeVersionCache holds the results of node --version by path. It lasts as long as the process, which may serve a
// whole fleet.
var nodeVersionCache sync.Map

// nodeVersion is a faster Node that may leave SQLite empty. A real executable answers --version without starting its
// engine, in a tenth of the time, and gives the same answer in every project.
func (i *Installation) nodeVersion(ctx context.Context, p Program) Node {
	path, err := i.locateNode(p)
	if err != nil {
		return Node{}
	}
	file, err := os.Stat(path)
	if err != nil {
		return Node{}
	}
	for _, answers := range []*sync.Map{&nodeCache, &nodeVersionCache} {
		if known, is := answers.Load(path); is && isUnchangedFile(known.(cachedNode).file, file) {
			return known.(cachedNode).node
		}
	}
	if Owner(i.projectDir()) != nil || !isRealNodeBinary(path) {
		return i.Node(ctx)
	}
	ctx, cancel := context.WithTimeout(ctx, i.timeout())
	defer cancel()
	out, err := exec.CommandContext(ctx, path, "--version").Output()
	if err != nil {
		return nodeFromQueryError(ctx, err)
	}
	node := Node{Path: path, Version: strings.TrimPrefix(strings.TrimSpace(string(out)), "v")}
	nodeVersionCache.Store(path, cachedNode{file, node})
	return node
}

// isRealNodeBinary tells Node.js from a shim, which is a script or a link to its version manager.
func isRealNodeBinary(path string) bool {
	real, err := filepath.EvalSymlinks(path)
	if err != nil || !strings.HasPrefix(filepath.Base(real), "node") || filepath.Base(filepath.Dir(path)) == "shims" {
		return false
	}
	return !bytes.HasPrefix(readFirstBytes(real), []byte("#!"))
}

// interpreterOf returns the Python that a script written by pip names. A path that does not fit on the first line is
// on the second, after #!/bin/sh. It returns "" if the shell computes the path, as in a relocatable environment.
func interpreterOf(script []byte) string {
	found := regexp.MustCompile(`^#! ?(?:/bin/sh\n'''exec' (?:"(/[^"$\n]+)" |'(/[^'\n]+)' |(/[^\s\\]+) )?|(/\S+))`).FindSubmatch(script)
	if found == nil {
		return ""
	}
	return string(found[1]) + string(found[2]) + string(found[3]) + string(found[4])
}
