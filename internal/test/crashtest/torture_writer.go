//go:build torture && faultinject && unix

package crashtest

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strings"
	"time"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/goal/storeops"
	"github.com/loopx-project/loopx-migrate/internal/goal/stores"
	"github.com/loopx-project/loopx-migrate/internal/goal/testwriter"
	"github.com/loopx-project/loopx-migrate/internal/store/driver"
	"github.com/loopx-project/loopx-migrate/internal/system/atomicfile"
	"github.com/loopx-project/loopx-migrate/internal/system/lockfile"
	"github.com/loopx-project/loopx-migrate/internal/test/e2e"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
)

// lockWait is how long everybody waits for a lock: whoever holds it is stopped, and will not give it up.
const lockWait = 20 * time.Millisecond

func tortureStores() driver.Drivers {
	s := stores.Remembering()
	s.Wait = lockWait
	return s
}

// writing is a writer of LoopX that commits a few times.
func (m *machine) writing() (string, func()) {
	times := 1 + m.rng.IntN(3)
	return "writer", func() {
		for range times {
			m.write()
		}
	}
}

// write commits once, by LoopX's rules, and takes the answer down.
func (m *machine) write() {
	p := m.current
	m.written++
	id := fmt.Sprintf("todo_zzz_written_%04d", m.written)
	place, err := authority.NewPlace(m.world.root, fixture.HistoryGoal)
	if err != nil {
		m.t.Error(err)
		return
	}
	m.begins(id)
	var applied authority.Applied
	switch {
	case m.world.files:
		applied, err = m.addTodo(place, id)
	case m.world.database != nil && m.world.writable() == "postgresql":
		applied, err = testwriter.Mark(context.Background(), tortureStores(), m.served(), id, "written_v0")
	default:
		applied, err = testwriter.Writer{Place: place, Stores: tortureStores(), LockWait: lockWait}.Write(context.Background(), id)
	}
	m.say("%s: %s: %v", p.name, id, err)
	unknown := p.dead != nil || errors.Is(err, authority.ErrAmbiguous) || errors.Is(err, atomicfile.ErrUnsettled) || err != nil && applied.Cursor > 0
	m.recordAnswer(id, err == nil && p.dead == nil, !unknown)
}

// addTodo makes a Todo where LoopX would: in the state file under its lock while no writer fence stands, else in the
// store that the selector names, under the maintenance lock.
func (m *machine) addTodo(place authority.Place, id string) (applied authority.Applied, err error) {
	ctx := context.Background()
	maintenance, err := lockfile.AcquireMarker(ctx, place.MaintenanceLock(), lockWait)
	if err != nil {
		return applied, err
	}
	defer func() { err = errors.Join(err, maintenance.Release()) }()
	kind := m.world.writable()
	if kind != "legacy" && kind != "" {
		ref := (&storeops.Goal{Place: place}).Ref(authority.Kind(kind), driver.AccessWrite)
		if kind == "postgresql" {
			ref = m.served()
		}
		return m.addToStore(ctx, ref, id)
	}
	lock, err := lockfile.AcquireKernel(ctx, m.world.state(), lockWait, "todo_add")
	if err != nil {
		return applied, err
	}
	defer func() { err = errors.Join(err, lock.Release()) }()
	if m.world.writable() != "legacy" {
		return applied, errors.New("nobody accepts writes")
	}
	text, err := os.ReadFile(m.world.state())
	if err != nil {
		return applied, err
	}
	todo := "- [ ] Came in between\n  <!-- loopx:todo todo_id=" + id + " status=open task_class=advancement_task -->\n\n## Next Action"
	err = atomicfile.Replace(m.world.state(), 0o600, []byte(strings.Replace(string(text), "\n## Next Action", todo, 1)))
	if err == nil {
		applied.Cursor = 1
	}
	return applied, err
}

func (m *machine) addToStore(ctx context.Context, ref driver.Ref, id string) (applied authority.Applied, err error) {
	s, err := tortureStores().Open(ctx, ref)
	if err != nil {
		return applied, err
	}
	defer func() { err = errors.Join(err, s.Close()) }()
	now, err := s.Load(ctx)
	if err != nil {
		return applied, err
	}
	head, err := withTodo(now.Projection, id)
	if err != nil {
		return applied, err
	}
	return s.Commit(ctx, authority.CommitRequest{Expected: now.Revision, OperationID: "add " + id, Events: []byte("[]"), Projection: head, Receipts: []byte("[]")})
}

// served is the Goal in the server, as a writer opens it.
func (m *machine) served() driver.Ref {
	return driver.Ref{Kind: authority.KindPostgreSQL, Goal: fixture.HistoryGoal, Access: driver.AccessWrite, Server: e2e.ServerURL(m.world.database), Tenant: "harbour"}
}
