package agent

import (
	"cmp"
	"context"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"sync"
	"time"

	"github.com/loopx-project/loopx-migrate/fleet"
	"github.com/loopx-project/loopx-migrate/fleet/child"
	"github.com/loopx-project/loopx-migrate/hold"
)

// reportEvery is how often the fleet hears of the Goals of a host, and that its agent lives.
const reportEvery = 30 * time.Second

// inventory is what the last survey saw, and what only a whole reading of a Goal tells. That is made once
// for each, and again when the Goal is in another store or phase.
type inventory struct {
	sync.Mutex
	goals       map[fleet.Key]fleet.Goal
	lost        map[string][]fleet.Goal // strays, by registry
	problem     string
	surveyed    time.Time
	frozen      map[fleet.Key]time.Time // by a command that a guard watches
	read        map[fleet.Key]reading
	loopx, node string // versions that the last reading found
	stalls      map[string]int64
	freezes     map[string][]span         // that guards saw, by request
	updated     map[fleet.Key]fleet.Goal  // since the running survey began
	unused      map[fleet.Key]fs.FileInfo // journals, as they were when their Goals had not been used since a move
	moved, news chan struct{}             // a Goal moved; a survey saw them all
}

type reading struct {
	at           string // authority and phase
	bytes, count int64
	holds        map[string]int
	empty        bool      // there is no store, and no file either
	journal      string    // path of the store, where it is such a file
	again        time.Time // when a Goal is tried again that could not be read
}

func newInventory(stalls map[string]int64) *inventory {
	return &inventory{read: map[fleet.Key]reading{}, lost: map[string][]fleet.Goal{}, stalls: stalls, unused: map[fleet.Key]fs.FileInfo{},
		freezes: map[string][]span{}, updated: map[fleet.Key]fleet.Goal{}, frozen: map[fleet.Key]time.Time{},
		moved: make(chan struct{}, 1), news: make(chan struct{}, 1)}
}

// signal has somebody look who waits, or who will.
func signal(to chan<- struct{}) {
	select {
	case to <- struct{}{}:
	default:
	}
}

// await waits for a signal, or until the time is over.
func await(ctx context.Context, longest time.Duration, signal <-chan struct{}) {
	select {
	case <-ctx.Done():
	case <-signal:
	case <-time.After(longest):
	}
}

// expected is the longest write stall that a move on this route had, in milliseconds, nil
// before the first one.
func (i *inventory) expected(route string) *int64 {
	i.Lock()
	defer i.Unlock()
	if ms, known := i.stalls[route]; known {
		return &ms
	}
	return nil
}

// stalled notes the write stall of a move.
func (i *inventory) stalled(route string, ms *int64) {
	i.Lock()
	defer i.Unlock()
	if ms != nil {
		i.stalls[route] = max(i.stalls[route], *ms)
	}
}

func at(g fleet.Goal) string { return g.Authority + " " + g.Phase }

func (i *inventory) set(goals map[fleet.Key]fleet.Goal, problem string) {
	i.Lock()
	defer i.Unlock()
	maps.Copy(goals, i.updated)
	i.goals, i.problem, i.surveyed = goals, problem, time.Now()
	signal(i.news)
}

// update notes a Goal's status between surveys, so that the inventory is never older than a check.
func (i *inventory) update(key fleet.Key, status child.Answer) {
	i.Lock()
	defer i.Unlock()
	old, listed := i.goals[key]
	if !listed || !status.Seen() {
		return
	}
	one := described(fleet.Goal{Key: key, Elsewhere: old.Elsewhere}, status)
	i.goals[key], i.updated[key] = one, one
	if at(old) != at(one) || old.Live != one.Live || old.Problem != one.Problem {
		signal(i.news)
	}
}

// surveying forgets the updates that a survey is about to see for itself.
func (i *inventory) surveying() {
	i.Lock()
	defer i.Unlock()
	clear(i.updated)
}

// of are the Goals of a registry as the last survey saw them.
func (i *inventory) of(registry string) map[fleet.Key]fleet.Goal {
	i.Lock()
	defer i.Unlock()
	all := maps.Clone(i.goals)
	maps.DeleteFunc(all, func(key fleet.Key, _ fleet.Goal) bool { return key.Registry != registry })
	return all
}

func (i *inventory) setStrays(registry string, strays []fleet.Goal) {
	i.Lock()
	defer i.Unlock()
	i.lost[registry] = strays
}

// freed notes that agents can work on a Goal again.
func (i *inventory) freed(key fleet.Key) {
	i.Lock()
	defer i.Unlock()
	one := i.goals[key]
	one.Live, one.Frozen, one.Problem, one.AgentsCanWork = true, nil, "", ""
	i.goals[key] = one
}

// freezing notes since when a running command has kept writers out; the zero time ends that.
func (i *inventory) freezing(key fleet.Key, since time.Time) {
	i.Lock()
	defer i.Unlock()
	if i.frozen[key].Equal(since) {
		return
	}
	if i.frozen[key] = since; since.IsZero() {
		delete(i.frozen, key)
	}
	signal(i.news)
}

// noLoopX is the reason code of a host on which loopx-migrate finds no LoopX.
const noLoopX = "loopx_unreachable"

const noLoopXDetail = "no LoopX is on the agent's PATH, so nothing shows that agents can work; correct PATH, or set LOOPX_MIGRATE_LOOPX=none"

// trouble is the host's problem, "" without one.
func (i *inventory) trouble() string {
	i.Lock()
	defer i.Unlock()
	if i.outdated() {
		return fmt.Sprintf("its survey of the Goals is taking over %s, as when a disk or a server does not answer", outdatedAfter)
	}
	for _, one := range i.goals {
		if one.Problem == noLoopX {
			return cmp.Or(i.problem, noLoopXDetail)
		}
	}
	return i.problem
}

func (i *inventory) outdated() bool {
	return !i.surveyed.IsZero() && time.Since(i.surveyed) > outdatedAfter
}

// authority is the kind of a Goal's store at the last survey, "" if it was not listed.
func (i *inventory) authority(key fleet.Key) string {
	i.Lock()
	defer i.Unlock()
	return i.goals[key].Authority
}

// size is that of a Goal's store, 0 before it was read.
func (i *inventory) size(key fleet.Key) int64 {
	i.Lock()
	defer i.Unlock()
	return i.read[key].bytes
}

// journal is the file of a Goal's store, nil where it is no journal, or was not read yet. Idle says that nobody has
// written to it since the Goal was found unused.
func (i *inventory) journal(key fleet.Key) (now fs.FileInfo, idle bool) {
	i.Lock()
	defer i.Unlock()
	now, err := os.Stat(i.read[key].journal)
	if err != nil {
		return nil, false
	}
	then := i.unused[key]
	return now, then != nil && os.SameFile(then, now) && then.Size() == now.Size() && then.ModTime().Equal(now.ModTime())
}

// rests notes how the journal of a Goal was when that was looked at.
func (i *inventory) rests(key fleet.Key, journal fs.FileInfo) {
	i.Lock()
	defer i.Unlock()
	i.unused[key] = journal
}

// all are the Goals with what was read of them.
func (i *inventory) all() (all []fleet.Goal) {
	i.Lock()
	defer i.Unlock()
	for _, strays := range i.lost {
		for _, stray := range strays {
			if _, entered := i.goals[stray.Key]; !entered { // since the last search
				all = append(all, stray)
			}
		}
	}
	for key, one := range i.goals {
		read := i.read[key]
		one.Bytes, one.Transactions, one.Holds = read.bytes, read.count, read.holds
		if read.empty && read.at == at(one) && one.Orphan == "" {
			one.Orphan = fleet.OrphanEntry
		}
		if since, is := i.frozen[key]; is {
			one.Live, one.Frozen, one.AgentsCanWork = false, &since, "no"
		} else if i.outdated() && one.Live && one.Problem == "" {
			one.AgentsCanWork, one.Problem = "unknown", "inventory_outdated"
		}
		all = append(all, one)
	}
	return all
}

// putOff has others read before a Goal that could not be.
func (i *inventory) putOff(key fleet.Key, pause time.Duration) {
	i.Lock()
	defer i.Unlock()
	read := i.read[key]
	read.again = time.Now().Add(pause)
	i.read[key] = read
}

// unread is a Goal that was not read as it is now.
func (i *inventory) unread() (fleet.Goal, bool) {
	i.Lock()
	defer i.Unlock()
	for key, one := range i.goals {
		if read := i.read[key]; one.Orphan == "" && read.at != at(one) && time.Now().After(read.again) {
			return one, true
		}
	}
	return fleet.Goal{}, false
}

// report tells the fleet what the surveys see, until the context ends.
func (a *agent) report(ctx context.Context) {
	me := fleet.Agent{Host: a.host, Version: a.Version, Slots: a.Slots, Started: a.started, FrozenAtMost: a.FrozenAtMost, Program: a.program.Run(ctx, "version").Facts.Version}
	for a.ledger.speaks(ctx) == nil {
		a.seen.Lock()
		me.LoopX, me.Node = a.seen.loopx, a.seen.node
		a.seen.Unlock()
		before := me.Problem
		me.Problem = a.seen.trouble()
		if unseen, err := a.ledger.Unseen(ctx, a.host); err == nil && len(unseen) > 0 && me.Problem == "" {
			me.Problem = fmt.Sprintf("Goals of open requests are not there any more: %d, the first is %s; was a --registry forgotten?", len(unseen), unseen[0])
		}
		if me.Problem != before && me.Problem != "" {
			a.Log.Warn("this host has a problem", "problem", me.Problem)
		}
		next, began := reportEvery, time.Now()
		if err := a.ledger.Report(ctx, me, a.seen.all()); away(err) {
			next = soon
		} else if err != nil && ctx.Err() == nil {
			a.Log.Warn("the database takes no inventory", "cause", cause(err))
		}
		wait(ctx, min(4*time.Since(began), soon)) // a host with many Goals has news all the time
		await(ctx, next, a.seen.news)
	}
}

// read reads Goals whole, one at a time, until the context ends.
func (a *agent) read(ctx context.Context) {
	for ctx.Err() == nil {
		if one, is := a.seen.unread(); is {
			a.inspect(ctx, one)
			continue
		}
		wait(ctx, time.Second)
	}
}

func (a *agent) inspect(ctx context.Context, one fleet.Goal) {
	g, _ := a.goal(one.Registry, one.Goal)
	began := time.Now()
	answer := g.With(inTime).Run(ctx, "inspect")
	if ctx.Err() != nil {
		return
	}
	switch hold.Kind(answer.Exit) {
	case hold.KindOther, hold.KindUnreachable, hold.KindInterrupted, child.Killed: // that says nothing of the Goal
		a.seen.putOff(one.Key, max(soon, share*time.Since(began)))
		a.pause(ctx, soon)
		return
	}
	found := reading{at: at(one), holds: map[string]int{}}
	for _, s := range answer.Facts.Stores {
		if s.Authority {
			found.bytes, found.count = s.Bytes, s.Transactions
			if file, err := a.register(one.Registry); err == nil && file.Root != "" && one.Authority == "file" {
				found.journal = filepath.Join(file.Root, s.Where)
			}
		}
	}
	for _, h := range answer.Standing() {
		found.holds[h.Code]++
	}
	// It may have moved to a store since the survey.
	found.empty = one.Authority == "legacy" && found.count == 0 && (answer.Facts.Legacy == nil || found.holds["state_file_missing"] > 0)
	a.seen.Lock()
	defer a.seen.Unlock()
	a.seen.read[one.Key] = found
	for _, p := range answer.Facts.Programs {
		switch p.Name {
		case "loopx":
			a.seen.loopx = p.Version
		case "node":
			a.seen.node = p.Version
		}
	}
}
