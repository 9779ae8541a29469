package localcopy

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/engine/cutover"
	"github.com/loopx-project/loopx-migrate/internal/format/copyrecord"
	"github.com/loopx-project/loopx-migrate/internal/system/lockfile"
)

// searchInterval is how long a newly registered Goal can go unnoticed. A known Goal is looked at in each poll.
const searchInterval = time.Minute

// Found is a Goal of the machine, in any store.
type Found struct {
	ID   string
	Flow *cutover.Flow // nil if Err is set
	File string        // where its copy goes
	Err  error         // why the Goal cannot be opened
}

// IsInPostgreSQL reports whether this host's records call for a copy of an opened Goal. It asks no server.
func (f Found) IsInPostgreSQL() bool {
	c := newCopier(f.Flow.Goal(), f.File)
	return !c.isElsewhere(c.readSelector())
}

// Status is the state of one Goal's copy.
type Status struct {
	Goal, File string
	Copied     authority.Cursor // the last commit that was read back from the file
	Trouble    error            // why the last poll has not succeeded

	currentAt time.Time // when the file last had every commit
}

// Machine keeps a copy of each of a machine's Goals that is in PostgreSQL. It waits through every trouble of a Goal.
type Machine struct {
	// Folder has the copies and the report. It is never created, since its drive may not be mounted.
	Folder string
	// Search lists the Goals. Their stores should share one pool of connections.
	Search func() ([]Found, error)
	// Log gets a sentence when a copy's state changes. It is called concurrently.
	Log func(string)

	servers sync.Map // the *serverSlots of each URL
	running sync.WaitGroup

	mu       sync.Mutex
	keepers  map[string]*keeper // by migration folder
	unopened []Status           // the Goals of which it is unknown whether they need a copy
	// searchedAt is when a search last opened every Goal, or the start.
	searchedAt time.Time
}

// Follow keeps the copies current until ctx ends, or a limit other than zero has passed and each Goal was polled. It
// returns their last states. It fails if another process keeps the folder current.
func (m *Machine) Follow(ctx context.Context, limit time.Duration) ([]Status, error) {
	report := report{folder: m.Folder, log: m.Log}
	defer report.unlock()
	if _, err := report.lock(ctx); err != nil {
		return nil, err
	}
	m.keepers = map[string]*keeper{}
	m.searchedAt = time.Now()
	var ends time.Time
	if limit != 0 {
		ends = time.Now().Add(limit)
	}
	polling, stop := context.WithCancel(ctx)
	defer stop()
	err := m.supervise(polling, ends, &report)
	if err != nil {
		stop()
	}
	m.running.Wait()
	statuses := m.listStatuses()
	switch {
	case errors.Is(ctx.Err(), context.DeadlineExceeded):
		return statuses, ctx.Err()
	case ctx.Err() != nil:
		return statuses, nil
	case err != nil:
		return statuses, err
	}
	return statuses, report.update(ctx, statuses)
}

// supervise searches for Goals and updates the report.
func (m *Machine) supervise(ctx context.Context, ends time.Time, report *report) error {
	var searched time.Time
	for {
		if time.Since(searched) >= searchInterval {
			m.updateKeepers(ctx, ends)
			searched = time.Now()
		}
		if !awaitNextPoll(ctx, ends) {
			return nil
		}
		if err := report.update(ctx, m.listStatuses()); err != nil {
			return err
		}
	}
}

// awaitNextPoll returns false if there is to be none. All Goals are polled at the same moments, so that an idle process
// wakes up less often.
func awaitNextPoll(ctx context.Context, ends time.Time) bool {
	pause := time.Until(time.Now().Truncate(pollInterval).Add(pollInterval))
	if !ends.IsZero() {
		pause = min(pause, time.Until(ends))
		if pause <= 0 {
			return false
		}
	}
	return lockfile.Pause(ctx, pause) == nil
}

// updateKeepers starts a keeper for each new Goal, and stops those of Goals that are no longer registered.
func (m *Machine) updateKeepers(ctx context.Context, ends time.Time) {
	all, err := m.Search()
	if err != nil {
		all = []Found{{ID: "the search for Goals", Err: err}}
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	earlier := m.unopened
	m.unopened = nil
	isListed := map[string]bool{}
	for _, found := range all {
		if found.Err != nil {
			m.addUnopened(found, earlier)
			continue
		}
		folder := found.Flow.Folder.Dir()
		isListed[folder] = true
		if m.keepers[folder] == nil {
			m.keepers[folder] = m.startKeeper(ctx, found, ends)
		}
	}
	if len(m.unopened) > 0 { // a Goal may only be missing because its registry cannot be read
		return
	}
	m.searchedAt = time.Now()
	for folder, k := range m.keepers {
		if !isListed[folder] {
			k.stop()
			delete(m.keepers, folder)
		}
	}
}

func (m *Machine) addUnopened(found Found, earlier []Status) {
	status := Status{Goal: found.ID, Trouble: found.Err, currentAt: m.searchedAt}
	m.unopened = append(m.unopened, status)
	if !slices.ContainsFunc(earlier, func(s Status) bool { return s.Goal == found.ID }) {
		m.Log(status.describe())
	}
}

func (m *Machine) startKeeper(ctx context.Context, found Found, ends time.Time) *keeper {
	k := &keeper{Found: found, machine: m}
	if found.IsInPostgreSQL() {
		k.status.Store(k.makeFirstStatus())
	}
	ctx, k.stop = context.WithCancel(ctx)
	m.running.Go(func() { k.run(ctx, ends) })
	return k
}

// listStatuses omits the Goals that are not in PostgreSQL.
func (m *Machine) listStatuses() []Status {
	m.mu.Lock()
	defer m.mu.Unlock()
	statuses := slices.Clone(m.unopened)
	for _, k := range m.keepers {
		if status := k.status.Load(); status != nil {
			statuses = append(statuses, *status)
		}
	}
	slices.SortFunc(statuses, func(a, b Status) int { return cmp.Compare(a.describe(), b.describe()) })
	return statuses
}

// findOtherOwner returns the runtime root of another Goal that has recorded a keeper's file as its own, or "".
func (m *Machine) findOtherOwner(asking *keeper) string {
	m.mu.Lock()
	defer m.mu.Unlock()
	for folder, k := range m.keepers {
		if k == asking || k.File != asking.File {
			continue
		}
		if copies, _ := copyrecord.Read(folder); copies.Has(k.File) { // the history is compared in any case
			return k.Flow.Place.Root()
		}
	}
	return ""
}

// serverSlots limit the connections to one server, and thereby the memory.
type serverSlots struct {
	connections slots
	// wholeHistories leaves a connection for the new commits of other Goals.
	wholeHistories slots
}

func (m *Machine) slotsOf(url string) *serverSlots {
	known, is := m.servers.Load(url)
	if !is {
		known, _ = m.servers.LoadOrStore(url, &serverSlots{make(slots, 2), make(slots, 1)})
	}
	return known.(*serverSlots)
}

// slots is a semaphore.
type slots chan struct{}

func (s slots) use(ctx context.Context, work func() error) error {
	select {
	case s <- struct{}{}:
	case <-ctx.Done():
		return ctx.Err()
	}
	defer func() { <-s }()
	return work()
}
