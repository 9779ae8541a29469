//go:build faultinject

package faultio

import (
	"fmt"
	"io/fs"
	"os"
	"strconv"
	"sync"
	"time"
)

// Enabled reports whether this build obeys LM_FAULT. A release build never does.
const Enabled = true

// counter numbers the effects of this process. Effects of several goroutines are numbered in the order in which
// they begin.
var counter struct {
	sync.Mutex
	plan *faultPlan
	n    int
}

// beginEffect numbers and traces an effect, waits if LM_PAUSE names it, and returns the fault to inject.
func beginEffect(kind op, label string) fault {
	counter.Lock()
	defer counter.Unlock()
	if counter.plan == nil {
		counter.plan = mustParsePlan(os.Getenv)
	}
	p := counter.plan
	if !p.matchesEffect(kind, label) {
		return fault{}
	}
	counter.n++
	if kind == opSync || kind == opSyncDir || kind == opCommit {
		time.Sleep(p.flushDelay)
	}
	if p.trace != "" {
		appendTrace(p.trace, fmt.Sprintf("%d %s %s\n", counter.n, kind, p.stableLabel(label)))
	}
	if counter.n == p.pauseAt {
		pauseUntilExists(p.pauseFile)
	}
	if counter.n != p.fault.at {
		return fault{}
	}
	return p.fault
}

func performEffect(kind op, label string, effect func() error) error {
	if decide := interposed.Load(); decide != nil {
		return (*decide)(Effect{Kind: string(kind), Label: label, Do: effect})
	}
	f := beginEffect(kind, label)
	switch f.act {
	case actKill, actTorn:
		killSelf()
	case actError:
		return &fs.PathError{Op: string(kind), Path: label, Err: f.errno}
	}
	err := effect()
	switch {
	case f.act == actKillAfter:
		killSelf()
	case f.act == actLost && err == nil:
		return &fs.PathError{Op: string(kind), Path: label, Err: f.errno}
	}
	return err
}

func performWrite(label string, data []byte, write func([]byte) (int, error)) (int, error) {
	if decide := interposed.Load(); decide != nil {
		n := 0
		part := func(data []byte) func() error {
			return func() (err error) { n, err = write(data); return err }
		}
		err := (*decide)(Effect{Kind: string(opWrite), Label: label, Do: part(data), Half: part(data[:len(data)/2])})
		return n, err
	}
	f := beginEffect(opWrite, label)
	switch f.act {
	case actKill:
		killSelf()
	case actTorn:
		// The result does not matter, because the process is killed next.
		_, _ = write(data[:len(data)/2])
		killSelf()
	case actError:
		return 0, &fs.PathError{Op: string(opWrite), Path: label, Err: f.errno}
	}
	n, err := write(data)
	switch {
	case f.act == actKillAfter:
		killSelf()
	case f.act == actLost && err == nil:
		return 0, &fs.PathError{Op: string(opWrite), Path: label, Err: f.errno}
	}
	return n, err
}

// killSelf kills this process at once, so that no deferred function runs.
func killSelf() {
	self, err := os.FindProcess(os.Getpid())
	if err == nil {
		err = self.Kill()
	}
	if err != nil {
		panic(err)
	}
	select {}
}

func appendTrace(path, line string) {
	file, err := os.OpenFile(path, os.O_APPEND|os.O_CREATE|os.O_WRONLY, 0o600)
	if err != nil {
		panic(err)
	}
	_, err = file.WriteString(line)
	if err = closeAndJoin(file, err); err != nil {
		panic(err)
	}
}

func pauseUntilExists(path string) {
	if err := os.WriteFile(path+".reached", nil, 0o600); err != nil {
		panic(err)
	}
	for {
		if _, err := os.Stat(path); err == nil {
			return
		}
		time.Sleep(2 * time.Millisecond)
	}
}

func extraFlushDelay() time.Duration { return mustParsePlan(os.Getenv).flushDelay }

func hasInterposer() bool { return interposed.Load() != nil }

func fakeFSType() (uint64, bool) {
	text := os.Getenv("LM_TEST_FSTYPE")
	if text == "" {
		return 0, false
	}
	n, err := strconv.ParseUint(text, 0, 64)
	if err != nil {
		panic("faultio: LM_TEST_FSTYPE: " + err.Error())
	}
	return n, true
}
