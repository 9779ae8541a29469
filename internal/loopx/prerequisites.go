package loopx

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"regexp"
)

// minimumNode is the oldest Node.js that LoopX starts its background process with, newest release first.
var minimumNode = []struct{ since, node Release }{{"1.2.0", "22.22.3"}, {"0.5.2", "22.6.0"}}

// Lacks says which program LoopX needs for any store and does not have: its Python or its Node.js.
// It returns empty texts if both are there, or if a wrapper hides where LoopX runs. LoopX is not run.
func (i *Installation) Lacks(ctx context.Context, p Program) (cause, remedy string) {
	name := "LoopX " + string(p.Release)
	if p.python == nil && p.interpreter == "" {
		return "", ""
	}
	if _, err := os.Stat(p.interpreter); p.interpreter != "" && errors.Is(err, fs.ErrNotExist) {
		return "the Python that " + name + " was installed with is gone", "install LoopX again, or restore " + p.interpreter
	}
	for _, needs := range minimumNode {
		if p.Release.before(needs.since) || i.AdmitsSQLite == nil {
			continue
		}
		found := "there is no working node on PATH"
		if node := i.Node(ctx); node.Version != "" {
			if !Release(node.Version).before(needs.node) {
				break
			}
			found = "the one on PATH is " + node.Version
		}
		return fmt.Sprintf("%s needs Node.js %s or later, and %s", name, needs.node, found), "put a current Node.js 24 first on PATH"
	}
	return "", ""
}

// interpreterOf is the Python that the script which pip writes names. A path that does not fit into
// the first line stands in the second, behind #!/bin/sh.
func interpreterOf(script []byte) string {
	found := regexp.MustCompile(`^#! ?(?:/bin/sh\n'''exec' (?:"([^"\n]+)"|'([^'\n]+)'|(/\S+))|(/\S+))`).FindSubmatch(script)
	if found == nil {
		return ""
	}
	return string(found[1]) + string(found[2]) + string(found[3]) + string(found[4])
}
