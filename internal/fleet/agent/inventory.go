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

	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/fleet"
	"github.com/loopx-project/loopx-migrate/internal/fleet/child"
)

// reportEvery is how often the agent reports its Goals, which also shows that it is alive.
const reportEvery = 30 * time.Second

// inventory holds the results of the last survey, and of a full inspection of each Goal. A Goal is inspected once,
// and again when its store or phase changes.
type inventory struct {
	sync.Mutex
	goals       map[fleet.Key]fleet.Goal
	strays      []fleet.Goal // stores without a registry entry
	problem     string
	surveyed    time.Time
	frozen      map[fleet.Key]time.Time // since when a guarded command has kept each Goal frozen
	inspections map[fleet.Key]inspection
	loopx, node string // versions that the last inspection found
	stalls      map[string]int64
	freezes     map[string][]span         // freezes that guards observed, by request
	updated     map[fleet.Key]fleet.Goal  // statuses that arrived since the running survey began
	unused      map[fleet.Key]fs.FileInfo // file info of each journal when it was last found unused
	moved, news chan struct{}             // signals that a Goal has moved, and that there is news to report
}

type inspection struct {
	storeAndPhase string // authority and phase
	bytes, count  int64
	holds         map[string]int
	empty         bool      // the Goal has neither a store nor Markdown files
	journal       string    // path of the store, if it is a journal
	retryAt       time.Time // when to retry after a failed inspection
}

func newInventory(stalls map[string]int64) *inventory {
	return &inventory{inspections: map[fleet.Key]inspection{}, stalls: stalls, unused: map[fleet.Key]fs.FileInfo{},
		freezes: map[string][]span{}, updated: map[fleet.Key]fleet.Goal{}, frozen: map[fleet.Key]time.Time{},
		moved: make(chan struct{}, 1), news: make(chan struct{}, 1)}
}

// signalWithoutBlocking wakes the channel's receiver, now or when it next waits. It never blocks.
func signalWithoutBlocking(to chan<- struct{}) {
	select {
	case to <- struct{}{}:
	default:
	}
}

// waitForSignal waits for a signal, for at most longest.
func waitForSignal(ctx context.Context, longest time.Duration, signal <-chan struct{}) {
	select {
	case <-ctx.Done():
	case <-signal:
	case <-time.After(longest):
	}
}

// expectedStall returns the longest earlier write stall on this route in milliseconds, or nil if there was none.
func (i *inventory) expectedStall(route string) *int64 {
	i.Lock()
	defer i.Unlock()
	if ms, known := i.stalls[route]; known {
		return &ms
	}
	return nil
}

// recordStall records the write stall of a move.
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
	signalWithoutBlocking(i.news)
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
		signalWithoutBlocking(i.news)
	}
}

// beginSurvey drops the pending updates, which the new survey will observe itself.
func (i *inventory) beginSurvey() {
	i.Lock()
	defer i.Unlock()
	clear(i.updated)
}

// goalsOfRegistry returns the Goals of a registry as of the last survey.
func (i *inventory) goalsOfRegistry(registry string) map[fleet.Key]fleet.Goal {
	i.Lock()
	defer i.Unlock()
	all := maps.Clone(i.goals)
	maps.DeleteFunc(all, func(key fleet.Key, _ fleet.Goal) bool { return key.Registry != registry })
	return all
}

func (i *inventory) setUnregisteredStores(strays []fleet.Goal) {
	i.Lock()
	defer i.Unlock()
	i.strays = strays
}

// markUnfrozen records that agents can work on a Goal again.
func (i *inventory) markUnfrozen(key fleet.Key) {
	i.Lock()
	defer i.Unlock()
	one := i.goals[key]
	one.Live, one.Frozen, one.Problem, one.AgentsCanWork = true, nil, "", ""
	i.goals[key] = one
}

// setFrozenSince records since when a running command has kept writers out. The zero time clears it.
func (i *inventory) setFrozenSince(key fleet.Key, since time.Time) {
	i.Lock()
	defer i.Unlock()
	if i.frozen[key].Equal(since) {
		return
	}
	i.frozen[key] = since
	if since.IsZero() {
		delete(i.frozen, key)
	}
	signalWithoutBlocking(i.news)
}

// noLoopX is the reason code of a host on which loopx-migrate finds no LoopX.
const noLoopX = "loopx_unreachable"

const noLoopXDetail = "no LoopX is on the agent's PATH, so nothing shows that agents can work; correct PATH, or set LOOPX_MIGRATE_LOOPX=none"

// hostProblem returns the host's problem, or "" if it has none.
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

// storeSize returns the size of a Goal's store, or 0 if it has not been inspected.
func (i *inventory) storeSize(key fleet.Key) int64 {
	i.Lock()
	defer i.Unlock()
	return i.inspections[key].bytes
}

// statJournal returns the file info of a Goal's journal, or nil if its store is not a journal or has not been
// inspected. idle says that the file has not changed since rememberJournal was last called.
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

// rememberJournal records a journal's file info, so that statJournal can detect later writes.
func (i *inventory) rememberJournal(key fleet.Key, journal fs.FileInfo) {
	i.Lock()
	defer i.Unlock()
	i.unused[key] = journal
}

// allGoals returns all Goals, completed with the results of their inspections.
func (i *inventory) allGoals() (all []fleet.Goal) {
	i.Lock()
	defer i.Unlock()
	for _, stray := range i.strays {
		if _, entered := i.goals[stray.Key]; !entered { // it may have been registered since the last search
			all = append(all, stray)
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

// postponeInspection delays the next inspection of a Goal, so that one that fails does not block the others.
func (i *inventory) postponeInspection(key fleet.Key, pause time.Duration) {
	i.Lock()
	defer i.Unlock()
	read := i.inspections[key]
	read.retryAt = time.Now().Add(pause)
	i.inspections[key] = read
}

// nextToInspect returns a Goal that has not been inspected in its current store and phase.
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

// reportLoop sends the inventory to the fleet's database, until the context ends.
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
		sleep(ctx, min(4*time.Since(began), delayShort)) // rate limit: a host with many Goals has news all the time
		waitForSignal(ctx, next, a.inventory.news)
	}
}

// inspectLoop inspects Goals in full, one at a time, until the context ends.
func (a *agent) inspectLoop(ctx context.Context) {
	for ctx.Err() == nil {
		if one, is := a.inventory.nextToInspect(); is {
			a.inspectGoal(ctx, one)
			continue
		}
		sleep(ctx, time.Second)
	}
}

func (a *agent) inspectGoal(ctx context.Context, one fleet.Goal) {
	g, _ := a.findGoal(one.Registry, one.Goal)
	began := time.Now()
	answer := g.With(timeoutFlag).Run(ctx, "inspect")
	if ctx.Err() != nil {
		return
	}
	switch failure.Kind(answer.Exit) {
	case failure.KindOther, failure.KindUnreachable, failure.KindInterrupted, child.Killed: // these failures say nothing about the Goal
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
