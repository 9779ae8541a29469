package cutover_test

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/loopx-project/loopx-migrate/side"
	"github.com/loopx-project/loopx-migrate/writer"
)

// agent commits as LoopX does, and records which operations were acknowledged.
type agent struct {
	writer.Writer
	server       side.Ref // set if the Goal is on a server
	tries        int
	acknowledged []string
}

func (r *rig) newAgent() *agent {
	return &agent{Writer: writer.Writer{Place: r.flow.Place, Stores: r.flow.Stores, LockWait: time.Millisecond}}
}

// tryCommit attempts one commit, which a fence or a lock may refuse.
func (a *agent) tryCommit() (err error) {
	a.tries++
	id := fmt.Sprint("agent-", a.tries)
	if a.server.Tenant != "" {
		_, err = writer.Mark(context.Background(), a.Stores, a.server, id, "case_event_v0")
	} else {
		_, err = a.Write(context.Background(), id)
	}
	if err == nil {
		a.acknowledged = append(a.acknowledged, id)
	}
	return err
}

// commitBeforeEveryOpen makes an agent commit whenever a store is opened, so that no two reads see the
// same last commit, however fast the machine is.
func (r *rig) commitBeforeEveryOpen() (_ *agent, stop func()) {
	const maxTries = 300
	a := r.newAgent()

	var mu sync.Mutex // a comparison opens its stores concurrently
	return a, r.beforeEachOpen(func(side.Ref) error {
		mu.Lock()
		defer mu.Unlock()
		if assert.Less(r.T, a.tries, maxTries, "the command keeps rereading the growing store") {
			_ = a.tryCommit() // refused while the Goal is frozen
		}
		return nil
	})
}
