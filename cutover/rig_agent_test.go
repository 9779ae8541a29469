package cutover_test

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/loopx-project/loopx-migrate/side"
	"github.com/loopx-project/loopx-migrate/writer"
)

// agent commits as LoopX does, and remembers what was acknowledged.
type agent struct {
	writer.Writer
	server       side.Ref // if the Goal is there
	tries        int
	acknowledged []string
}

func (r *rig) newAgent() *agent {
	return &agent{Writer: writer.Writer{Place: r.flow.Place, Stores: r.flow.Stores, LockWait: time.Millisecond}}
}

// tryCommit may be refused, as behind a fence.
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

// commitBeforeEveryOpen commits before each opening of a store, so that no two readings see the same end
// however fast the machine is.
func (r *rig) commitBeforeEveryOpen() (_ *agent, stop func()) {
	a, stores := r.newAgent(), r.flow.Stores
	var opening sync.Mutex // a comparison opens its arms concurrently
	r.flow.Stores = openHookStores{stores, func(side.Ref) {
		opening.Lock()
		defer opening.Unlock()
		if _ = a.tryCommit(); a.tries > 300 {
			r.Fatal("the command keeps reading the growing store")
		}
	}}
	return a, func() { r.flow.Stores = stores }
}
