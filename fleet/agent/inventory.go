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
	strays      map[string][]fleet.Goal // strays, by registry
	problem     string
	surveyed    time.Time
	frozen      map[fleet.Key]time.Time // by a command that a guard watches
	inspections map[fleet.Key]inspection
	loopx, node string // versions that the last reading found
	stalls      map[string]int64
	freezes     map[string][]span         // that guards saw, by request
	updated     map[fleet.Key]fleet.Goal  // since the running survey began
	unused      map[fleet.Key]fs.FileInfo // journals, as they were when their Goals had not been used since a move
	moved, news chan struct{}             // a Goal moved; a survey saw them all
}

type inspection struct {
	storeAndPhase string // authority and phase
	bytes, count  int64
	holds         map[string]int
	empty         bool      // there is no store, and no file either
	journal       string    // path of the store, where it is such a file
	retryAt       time.Time // when a Goal is tried again that could not be read
}

func newInventory(stalls map[string]int64) *inventory {
	return &inventory{inspections: map[fleet.Key]inspection{}, strays: map[string][]fleet.Goal{}, stalls: stalls, unused: map[fleet.Key]fs.FileInfo{},
		freezes: map[string][]span{}, updated: map[fleet.Key]fleet.Goal{}, frozen: map[fleet.Key]time.Time{},
		moved: make(chan struct{}, 1), news: make(chan struct{}, 1)}
}

// notify has somebody look who waits, or who will.
func notify(to chan<- struct{}) {
	select {
	case to <- struct{}{}:
	default:
	}
}

// waitForSignal waits for a signal, or until the time is over.
func waitForSignal(ctx context.Context, longest time.Duration, signal <-chan struct{}) {
	select {
	case <-ctx.Done():
	case <-signal:
	case <-time.After(longest):
	}
}

// expectedStall is the longest write stall that a move on this route had, in milliseconds, nil
// before the first one.
func (i *inventory) expectedStall(route string) *int64 {
	i.Lock()
	defer i.Unlock()
	if ms, known := i.stalls[route]; known {
		return &ms
	}
	return nil
}

// recordStall notes the write stall of a move.
func (i *inventory) recordStall(route string, ms *int64) {
	i.Lock()
	defer i.Unlock()
	if ms != nil {
		i.stalls[route] = max(i.stalls[route], *ms)
	}
}

func storeAndPhase(g fleet.Goal) string { return g.Authority + " " + g.Phase }

func (i *inventory) finishSurvey(goals map[fleet.Key]fleet.Goal, problem string) {
	i.Lock()
	defer i.Unlock()
	maps.Copy(goals, i.updated)
	i.goals, i.problem, i.surveyed = goals, problem, time.Now()
	notify(i.news)
}

// update notes a Goal's status between surveys, so that the inventory is never older than a check.
func (i *inventory) update(key fleet.Key, status child.Answer) {
	i.Lock()
	defer i.Unlock()
	old, listed := i.goals[key]
	if !listed || !status.Seen() {
		return
	}
	one := withStatus(fleet.Goal{Key: key, Elsewhere: old.Elsewhere}, status)
	i.goals[key], i.updated[key] = one, one
	if storeAndPhase(old) != storeAndPhase(one) || old.Live != one.Live || old.Problem != one.Problem {
		notify(i.news)
	}
}

// beginSurvey forgets the updates that a survey is about to see for itself.
func (i *inventory) beginSurvey() {
	i.Lock()
	defer i.Unlock()
	clear(i.updated)
}

// goalsOfRegistry are the Goals of a registry as the last survey saw them.
func (i *inventory) goalsOfRegistry(registry string) map[fleet.Key]fleet.Goal {
	i.Lock()
	defer i.Unlock()
	all := maps.Clone(i.goals)
	maps.DeleteFunc(all, func(key fleet.Key, _ fleet.Goal) bool { return key.Registry != registry })
	return all
}

func (i *inventory) setStrays(registry string, strays []fleet.Goal) {
	i.Lock()
	defer i.Unlock()
	i.strays[registry] = strays
}

// markUnfrozen notes that agents can work on a Goal again.
func (i *inventory) markUnfrozen(key fleet.Key) {
	i.Lock()
	defer i.Unlock()
	one := i.goals[key]
	one.Live, one.Frozen, one.Problem, one.AgentsCanWork = true, nil, "", ""
	i.goals[key] = one
}

// setFrozenSince notes since when a running command has kept writers out; the zero time ends that.
func (i *inventory) setFrozenSince(key fleet.Key, since time.Time) {
	i.Lock()
	defer i.Unlock()
	if i.frozen[key].Equal(since) {
		return
	}
	if i.frozen[key] = since; since.IsZero() {
		delete(i.frozen, key)
	}
	notify(i.news)
}

// noLoopX is the reason code of a host on which loopx-migrate finds no LoopX.
const noLoopX = "loopx_unreachable"

const noLoopXDetail = "no LoopX is on the agent's PATH, so nothing shows that agents can work; correct PATH, or set LOOPX_MIGRATE_LOOPX=none"

// hostProblem is the host's problem, "" without one.
func (i *inventory) hostProblem() string {
	i.Lock()
	defer i.Unlock()
	if i.isOutdated() {
		return fmt.Sprintf("its survey of the Goals is taking over %s, as when a disk or a server does not answer", outdatedAfter)
	}
	for _, one := range i.goals {
		if one.Problem == noLoopX {
			return cmp.Or(i.problem, noLoopXDetail)
		}
	}
	return i.problem
}

func (i *inventory) isOutdated() bool {
	return !i.surveyed.IsZero() && time.Since(i.surveyed) > outdatedAfter
}

// authority is the kind of a Goal's store at the last survey, "" if it was not listed.
func (i *inventory) authority(key fleet.Key) string {
	i.Lock()
	defer i.Unlock()
	return i.goals[key].Authority
}

// storeSize is that of a Goal's store, 0 before it was read.
func (i *inventory) storeSize(key fleet.Key) int64 {
	i.Lock()
	defer i.Unlock()
	return i.inspections[key].bytes
}

// statJournal is the file of a Goal's store, nil where it is no journal, or was not read yet. Idle says that nobody has
// written to it since the Goal was found unused.
func (i *inventory) statJournal(key fleet.Key) (now fs.FileInfo, idle bool) {
	i.Lock()
	defer i.Unlock()
	now, err := os.Stat(i.inspections[key].journal)
	if err != nil {
		return nil, false
	}
	then := i.unused[key]
	return now, then != nil && os.SameFile(then, now) && then.Size() == now.Size() && then.ModTime().Equal(now.ModTime())
}

// rememberJournal notes how the journal of a Goal was when that was looked at.
func (i *inventory) rememberJournal(key fleet.Key, journal fs.FileInfo) {
	i.Lock()
	defer i.Unlock()
	i.unused[key] = journal
}

// allGoals are the Goals with what was read of them.
func (i *inventory) allGoals() (all []fleet.Goal) {
	i.Lock()
	defer i.Unlock()
	for _, strays := range i.strays {
		for _, stray := range strays {
			if _, entered := i.goals[stray.Key]; !entered { // since the last search
				all = append(all, stray)
			}
		}
	}
	for key, one := range i.goals {
		read := i.inspections[key]
		one.Bytes, one.Transactions, one.Holds = read.bytes, read.count, read.holds
		if read.empty && read.storeAndPhase == storeAndPhase(one) && one.Orphan == "" {
			one.Orphan = fleet.OrphanEntry
		}
		if since, is := i.frozen[key]; is {
			one.Live, one.Frozen, one.AgentsCanWork = false, &since, "no"
		} else if i.isOutdated() && one.Live && one.Problem == "" {
			one.AgentsCanWork, one.Problem = "unknown", "inventory_outdated"
		}
		all = append(all, one)
	}
	return all
}

// postponeInspection has others read before a Goal that could not be.
func (i *inventory) postponeInspection(key fleet.Key, pause time.Duration) {
	i.Lock()
	defer i.Unlock()
	read := i.inspections[key]
	read.retryAt = time.Now().Add(pause)
	i.inspections[key] = read
}

// nextToInspect is a Goal that was not read as it is now.
func (i *inventory) nextToInspect() (fleet.Goal, bool) {
	i.Lock()
	defer i.Unlock()
	for key, one := range i.goals {
		if read := i.inspections[key]; one.Orphan == "" && read.storeAndPhase != storeAndPhase(one) && time.Now().After(read.retryAt) {
			return one, true
		}
	}
	return fleet.Goal{}, false
}

// reportLoop tells the fleet what the surveys see, until the context ends.
func (a *agent) reportLoop(ctx context.Context) {
	me := fleet.Agent{Host: a.host, Version: a.Version, Slots: a.Slots, Started: a.started, FrozenAtMost: a.FrozenAtMost, Program: a.program.Run(ctx, "version").Facts.Version}
	for a.ledger.ensureClaim(ctx) == nil {
		a.inventory.Lock()
		me.LoopX, me.Node = a.inventory.loopx, a.inventory.node
		a.inventory.Unlock()
		before := me.Problem
		me.Problem = a.inventory.hostProblem()
		if unseen, err := a.ledger.Unseen(ctx, a.host); err == nil && len(unseen) > 0 && me.Problem == "" {
			me.Problem = fmt.Sprintf("Goals of open requests are not there any more: %d, the first is %s; was a --registry forgotten?", len(unseen), unseen[0])
		}
		if me.Problem != before && me.Problem != "" {
			a.Log.Warn("this host has a problem", "problem", me.Problem)
		}
		next, began := reportEvery, time.Now()
		if err := a.ledger.Report(ctx, me, a.inventory.allGoals()); isUnreachable(err) {
			next = delayShort
		} else if err != nil && ctx.Err() == nil {
			a.Log.Warn("the database takes no inventory", "cause", oneLineError(err))
		}
		sleep(ctx, min(4*time.Since(began), delayShort)) // a host with many Goals has news all the time
		waitForSignal(ctx, next, a.inventory.news)
	}
}

// inspectLoop reads Goals whole, one at a time, until the context ends.
func (a *agent) inspectLoop(ctx context.Context) {
	for ctx.Err() == nil {
		if one, is := a.inventory.nextToInspect(); is {
			a.inspect(ctx, one)
			continue
		}
		sleep(ctx, time.Second)
	}
}

func (a *agent) inspect(ctx context.Context, one fleet.Goal) {
	g, _ := a.findGoal(one.Registry, one.Goal)
	began := time.Now()
	answer := g.With(timeoutFlag).Run(ctx, "inspect")
	if ctx.Err() != nil {
		return
	}
	switch hold.Kind(answer.Exit) {
	case hold.KindOther, hold.KindUnreachable, hold.KindInterrupted, child.Killed: // that says nothing of the Goal
		a.inventory.postponeInspection(one.Key, max(delayShort, restFactor*time.Since(began)))
		a.pause(ctx, delayShort)
		return
	}
	found := inspection{storeAndPhase: storeAndPhase(one), holds: map[string]int{}}
	for _, s := range answer.Facts.Stores {
		if s.Authority {
			found.bytes, found.count = s.Bytes, s.Transactions
			if file, err := a.openRegistry(one.Registry); err == nil && file.Root != "" && one.Authority == "file" {
				found.journal = filepath.Join(file.Root, s.Where)
			}
		}
	}
	for _, h := range answer.Standing() {
		found.holds[h.Code]++
	}
	// It may have moved to a store since the survey.
	found.empty = one.Authority == "legacy" && found.count == 0 && (answer.Facts.Legacy == nil || found.holds["state_file_missing"] > 0)
	a.inventory.Lock()
	defer a.inventory.Unlock()
	a.inventory.inspections[one.Key] = found
	for _, p := range answer.Facts.Programs {
		switch p.Name {
		case "loopx":
			a.inventory.loopx = p.Version
		case "node":
			a.inventory.node = p.Version
		}
	}
}
