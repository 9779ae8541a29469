//go:build faultinject

package faultio

import (
	"fmt"
	"os"
	"regexp"
	"strconv"
	"strings"
	"syscall"
	"time"
)

type faultAction string

const (
	actKill      faultAction = "kill"
	actKillAfter faultAction = "kill-after"
	actTorn      faultAction = "torn"
	actError     faultAction = "error"
	actLost      faultAction = "lost"
)

// fault is the failure to inject into one effect. The zero value injects nothing.
type fault struct {
	act   faultAction
	at    int
	errno syscall.Errno
}

// faultPlan holds the environment variables that doc.go describes. They are read once.
type faultPlan struct {
	fault      fault
	only       map[op]bool
	match      string
	trace      string
	root       string
	pauseAt    int
	pauseFile  string
	flushDelay time.Duration // added to each counted sync, syncdir and commit
}

func (p *faultPlan) matchesEffect(kind op, label string) bool {
	return (len(p.only) == 0 || p.only[kind]) && strings.Contains(label, p.match)
}

var errnos = map[string]syscall.Errno{"EIO": syscall.EIO, "ENOSPC": syscall.ENOSPC, "EACCES": syscall.EACCES, "ENOSYS": syscall.ENOSYS}

// mustParsePlan panics on an invalid plan: a misspelt fault would let a test pass without injecting anything.
func mustParsePlan(env func(string) string) *faultPlan {
	p, err := parsePlan(env)
	if err != nil {
		panic("faultio: " + err.Error())
	}
	return p
}

func parsePlan(env func(string) string) (*faultPlan, error) {
	p := &faultPlan{match: env("LM_FAULT_MATCH"), trace: env("LM_FAULT_TRACE"), root: env("LM_FAULT_ROOT")}
	if kinds := env("LM_FAULT_OP"); kinds != "" {
		p.only = map[op]bool{}
		for kind := range strings.SplitSeq(kinds, ",") {
			p.only[op(kind)] = true
		}
	}
	if text := env("LM_PAUSE"); text != "" {
		at, file, _ := strings.Cut(text, ":")
		n, err := strconv.Atoi(at)
		if err != nil || n < 1 || file == "" {
			return nil, fmt.Errorf("LM_PAUSE=%s is not N:FILE", text)
		}
		p.pauseAt, p.pauseFile = n, file
	}
	var err error
	if text := env("LM_SLOW_FLUSH"); text != "" {
		if p.flushDelay, err = time.ParseDuration(text); err != nil {
			return nil, fmt.Errorf("LM_SLOW_FLUSH: %w", err)
		}
	}
	p.fault, err = parseFault(env("LM_FAULT"))
	return p, err
}

func parseFault(text string) (fault, error) {
	if text == "" {
		return fault{}, nil
	}
	bad := fmt.Errorf("LM_FAULT=%s is not one of kill:N kill-after:N torn:N error:N:ERRNO lost:N:ERRNO", text)
	part := strings.Split(text, ":")
	if len(part) < 2 {
		return fault{}, bad
	}
	f := fault{act: faultAction(part[0])}
	n, err := strconv.Atoi(part[1])
	if err != nil || n < 1 {
		return fault{}, bad
	}
	f.at = n
	switch f.act {
	case actKill, actKillAfter, actTorn:
		if len(part) == 2 {
			return f, nil
		}
	case actError, actLost:
		if len(part) == 3 && errnos[part[2]] != 0 {
			f.errno = errnos[part[2]]
			return f, nil
		}
	}
	return fault{}, bad
}

var randomPart = regexp.MustCompile(`[0-9a-f]{8}-[0-9a-f]{4}-[0-9a-f]{4}-[0-9a-f]{4}-[0-9a-f]{12}|[0-9a-f]{16,}`)

// stableLabel removes from a path whatever differs between runs: the root, process ids and random ids.
func (p *faultPlan) stableLabel(path string) string {
	if p.root != "" {
		path = strings.ReplaceAll(path, strings.TrimSuffix(p.root, "/")+"/", "")
		path = strings.ReplaceAll(path, strings.TrimSuffix(p.root, "/"), ".")
	}
	path = randomPart.ReplaceAllString(path, "*")
	pid := regexp.MustCompile(`\b` + strconv.Itoa(os.Getpid()) + `\b`)
	return pid.ReplaceAllString(path, "*")
}
