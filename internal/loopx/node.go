package loopx

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"regexp"
	"sync"
	"syscall"
	"time"

	"github.com/loopx-project/loopx-migrate/internal/system"
	"github.com/loopx-project/loopx-migrate/internal/system/pathname"
)

// Node describes a Node.js installation. Version is empty if no working one was found.
type Node struct {
	Path    string // as LoopX finds it
	Version string
	SQLite  string // the version of its SQLite library, or "none"

	behindShim string          // the executable, if Path is a shim or a wrapper
	as         *system.Account // the account that ran the shim, if not this process's user

	isConfigured bool // LOOPX_NODE_BIN has chosen it

	// These say why it has no Version.
	wasNotAsked, badOptions bool
}

// nodeFromQueryError returns the Node for a version query that failed with err.
func nodeFromQueryError(ctx context.Context, err error) Node {
	exit, exited := errors.AsType[*exec.ExitError](err)
	isAtLimit := errors.Is(err, syscall.EMFILE) || errors.Is(err, syscall.EAGAIN)
	return Node{wasNotAsked: ctx.Err() != nil || isAtLimit, badOptions: exited && os.Getenv("NODE_OPTIONS") != "" &&
		(bytes.Contains(exit.Stderr, []byte("NODE_OPTIONS")) || bytes.Contains(exit.Stderr, []byte("preload")))}
}

func (n Node) describeFailure() (cause, remedy string) {
	switch {
	case n.badOptions:
		return "the node on PATH does not start with this NODE_OPTIONS", nodeOptionsRemedy
	case n.isConfigured:
		return nodeVariable + " names no working node", n.replacementRemedy()
	}
	return "there is no working node on PATH", n.replacementRemedy()
}

// replacementRemedy says how to give LoopX another Node.js than this one.
func (n Node) replacementRemedy() string {
	if n.isConfigured {
		return nodeVariableRemedy
	}
	return nodeRemedy
}

const (
	nodeRemedy         = "put a current Node.js 24 first on PATH"
	nodeVariableRemedy = "set " + nodeVariable + " to a current Node.js 24, or unset it"
	nodeOptionsRemedy  = "correct or unset NODE_OPTIONS"
)

// Remedy returns the remedy of a problem to which that of its reason code does not apply, or "".
func (p Problem) Remedy() string {
	if p == badNodeOptions {
		return nodeOptionsRemedy
	}
	return ""
}

var badNodeOptions = Node{badOptions: true}.toProblem()

// toProblem explains why a Node.js without a version cannot open SQLite.
func (n Node) toProblem() Problem {
	cause, remedy := n.describeFailure()
	return Problem{NodeTooOld, "LoopX needs Node.js to open SQLite, and " + cause + "; " + remedy}
}

// BlamesNode reports whether LoopX is unusable with the Node.js of this process's environment. Agents may have
// another one, as they often do if this process was started by cron.
func BlamesNode(r *Report) bool {
	return r.Unusable() && (r.Reason == NodeTooOld || r.source == InNode)
}

// Node is the Node.js that LoopX starts in the project.
func (i *Installation) Node(ctx context.Context) Node {
	p, _ := i.Find(ctx) // without LoopX it is the first on the user's PATH
	l := i.lockProjectCache()
	defer l.Unlock()
	if l.node == nil {
		node := i.findNode(ctx, p)
		node.isConfigured = p.configuredNode() != ""
		if ctx.Err() != nil {
			return node
		}
		l.node = &node
	}
	return *l.node
}

// nodeCache holds a cachedNode by path for each Node.js that is not a shim. Its entries are valid in every project.
var nodeCache sync.Map

type cachedNode struct {
	file os.FileInfo // from before the query
	node Node
}

func isUnchangedFile(a, b os.FileInfo) bool {
	return os.SameFile(a, b) && a.Size() == b.Size() && a.ModTime().Equal(b.ModTime())
}

func (i *Installation) findNode(ctx context.Context, p Program) (node Node) {
	path, err := i.locateNode(p)
	if err != nil {
		return node
	}
	file, err := os.Stat(path)
	if err != nil {
		return node
	}
	if known, is := nodeCache.Load(path); is && isUnchangedFile(known.(cachedNode).file, file) {
		return known.(cachedNode).node
	}
	ctx, cancel := context.WithTimeout(ctx, i.timeout())
	defer cancel()
	for _, as := range i.accountsToTry() {
		var answered string
		node, answered = queryNode(ctx, path, func(cmd *exec.Cmd) {
			cmd.Dir, cmd.Env = i.Dir(), append(userEnvironment(as), "PATH="+i.processSearchPath(p))
			if as != nil {
				cmd.Dir = i.projectDir()
				system.As(cmd, *as)
			}
		})
		switch {
		case node.Version == "":
			continue
		case pathname.LeadToSameFile(path, answered):
			nodeCache.Store(path, cachedNode{file, node})
		case answered != "":
			node.behindShim, node.as = answered, as
		}
		break
	}
	return node
}

// AskNode asks one Node.js for its version and that of its SQLite.
func AskNode(ctx context.Context, path string) Node {
	node, _ := queryNode(ctx, path, func(*exec.Cmd) {})
	return node
}

// nodeVersionScript works in every release of Node.js. Those before 22 have no SQLite.
const nodeVersionScript = "[process.version, process.versions.sqlite || 'none', process.execPath].join(' ')"

// queryNode runs nodeVersionScript. It also returns the path of the executable that answered, which may be behind a shim.
func queryNode(ctx context.Context, path string, prepare func(*exec.Cmd)) (_ Node, answered string) {
	cmd := exec.CommandContext(ctx, path, "-p", nodeVersionScript)
	cmd.WaitDelay = time.Second
	prepare(cmd)
	cmd.Env = append(cmd.Environ(), "NODE_EXTRA_CA_CERTS=") // loading certificates doubles the start-up time
	out, err := cmd.Output()
	// A shim or a preloaded script may print more.
	found := regexp.MustCompile(`(?m)^v(\d\S*) (\S+) ([^\r\n]*)`).FindStringSubmatch(string(out))
	if err != nil || found == nil {
		return nodeFromQueryError(ctx, err), ""
	}
	return Node{Path: path, Version: found[1], SQLite: found[2]}, found[3]
}

// NodeProblem says why LoopX could not open SQLite with its Node.js; nil if it could.
func (i *Installation) NodeProblem(ctx context.Context) *Problem {
	if i.AdmitsSQLite == nil {
		return nil
	}
	switch node := i.Node(ctx); {
	case node.wasNotAsked: // a timeout or a limit of this process is no evidence of a problem
	case node.Version == "":
		return new(node.toProblem())
	case !i.AdmitsSQLite(node.SQLite):
		const format = "LoopX cannot open SQLite with Node.js %s (SQLite library: %s); %s"
		return &Problem{NodeTooOld, fmt.Sprintf(format, node.Version, node.SQLite, node.replacementRemedy())}
	}
	return nil
}
