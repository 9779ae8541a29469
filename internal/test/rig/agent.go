package rig

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/loopx-project/loopx-migrate/internal/goal/testwriter"
	"github.com/loopx-project/loopx-migrate/internal/store/driver"
)

// Agent commits as LoopX does, and records which operations were acknowledged.
type Agent struct {
	testwriter.Writer
	Server       driver.Ref // set if the Goal is on a server
	tries        int
	Acknowledged []string
}

// NewAgent returns an agent that hardly waits for locks.
func (r *Rig) NewAgent() *Agent {
	return &Agent{Writer: testwriter.Writer{Place: r.Flow.Place, Stores: r.Flow.Stores, LockWait: time.Millisecond}}
}

// TryCommit attempts one commit, which a fence or a lock may refuse.
func (a *Agent) TryCommit() (err error) {
	a.tries++
	id := fmt.Sprint("agent-", a.tries)
	if a.Server.Tenant != "" {
		_, err = testwriter.Mark(context.Background(), a.Stores, a.Server, id, "case_event_v0")
	} else {
		_, err = a.Write(context.Background(), id)
	}
	if err == nil {
		a.Acknowledged = append(a.Acknowledged, id)
	}
	return err
}

// CommitBeforeEveryOpen makes an agent commit whenever a store is opened, so that no two reads see the
// same last commit, however fast the machine is.
func (r *Rig) CommitBeforeEveryOpen() (_ *Agent, stop func()) {
	const maxTries = 300
	a := r.NewAgent()

	var mu sync.Mutex // a comparison opens its stores concurrently
	return a, r.BeforeEachOpen(func(driver.Ref) error {
		mu.Lock()
		defer mu.Unlock()
		if assert.Less(r.T, a.tries, maxTries, "the command keeps rereading the growing store") {
			_ = a.TryCommit() // refused while the Goal is frozen
		}
		return nil
	})
}
