package position

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/hold"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// Way is one command that leads on from a position.
type Way struct {
	// Do is the command with its arguments, to be previewed. Only the command line spells flags;
	// owner and reason of what Do accepts are for the operator to say.
	Do Request
	// Need is what only a person can do, and has to do before Do works; empty for nothing.
	Need string
	// Ends is which store accepts writes when the way was walked to its end, empty for none.
	Ends authority.Kind
}

// Commands beside the line that a way can name.
const (
	commandStatus  = "status"
	commandGrants  = "grants"
	commandProject = "project"
)

// Row is one row of the table of positions.
type Row struct {
	ID    string // stable identifier in snake case, for programs
	Name  string // stable too: it is a value in JSON
	Means string // what that is, for somebody who has met it
	Ways  string // the ways on, with the commands in backquotes
	Idle  bool   // nothing has to be done: the ways are there for whoever wants them

	template  string // Means, with {source}, {target} and {command} left open
	applies   func(Position) bool
	nextSteps func(Position) []Way
}

// PositionsTable is every position that a Goal can be in. The first row that applies counts, so
// that what is wrong stands before what is as it should be.
func PositionsTable() []Row { return slices.Clone(stateTable()) }

var stateTable = sync.OnceValue(func() []Row {
	rows := slices.Concat(transferRows(), ownershipRows(), missingCommitOrUnownedRows(), manifestRows(), fenceRows(), damageRows(), liveRows(), lostAuthorityRows(),
		unpublishedRows(), publishedRows(), rollbackRows(), blockedRows())
	for i, row := range rows {
		rows[i].template, rows[i].Means = row.Means, Position{}.fillTemplate(row.Means)
	}
	return rows
})

// fillTemplate names the stores and the interrupted command in a template, as far as they are known.
func (p Position) fillTemplate(template string) string {
	source, target, command := "the source", "the target", "a command"
	if p.A.Kind != "" {
		source = p.A.Kind.Called()
	}
	if p.B.Kind != "" {
		target = p.B.Kind.Called()
	}
	if p.interrupted != "" {
		command = "the " + Noun(p.interrupted)
	}
	damaged := cmp.Or(p.damagedStore().Kind.Called(), "a store")
	return strings.NewReplacer("{damaged}", damaged, "{source}", source, "{target}", target, "{command}", command,
		"{unreachable}", cmp.Or(p.cause.What, "the selected store is unreachable"),
		"{target unreachable}", cmp.Or(p.B.cause.What, target+" is unreachable"),
		"{source lost}", cmp.Or(p.A.cause.What, source+" is unreachable or has lost data since the migration began")).Replace(template)
}

// Means describes the state, with the names of the stores and of the interrupted command.
func (p Position) Means() string {
	means := p.fillTemplate(p.Row().template)
	if gone := hold.Gone(p.movedTo); gone != "" {
		means += "; " + gone + ", " + p.root.Name
	}
	if p.missingCommits != 0 {
		verb := "are"
		if p.missingCommits == 1 {
			verb = "is"
		}
		means += fmt.Sprintf("; at least %s %s missing, %s", p.missingCommits, verb, p.describeGap())
	}
	if p.rollbackPruned && p.Row().Idle {
		means += "; its rollback was given up"
	}
	if p.authorityStore().diverged {
		means += "; the commit that this host saw at cursor " + p.seenCursor.String() + " is missing"
	}
	return means
}

// Row is the row of the table that speaks of this position.
func (p Position) Row() Row {
	rows := stateTable()
	return rows[slices.IndexFunc(rows, func(r Row) bool { return r.applies(p) })]
}

// Ways are the commands that lead on, the best one first, three at most. It is pure, and there
// is always one while nobody may write.
func (p Position) Ways() []Way {
	var steps []Way
	if p.lastResult != nil {
		steps = p.stepsAfterResult(*p.lastResult)
	}
	if steps == nil {
		steps = p.Row().nextSteps(p)
	}
	if p.A.viaService { // nothing can be moved or repaired from here, and status names what stands in the way
		if steps = slices.DeleteFunc(steps, func(w Way) bool { return len(w.Do.Accept) == 0 && (w.Do.Command != CommandAdopt || !p.seenDamaged) }); len(steps) == 0 {
			return []Way{newStep(commandStatus, p.authorityStore().Kind)}
		}
	}
	if p.rollbackPruned {
		if steps = slices.DeleteFunc(steps, func(w Way) bool { return w.Do.Command == CommandRollback }); len(steps) == 0 {
			return []Way{newStep(commandStatus, p.authorityStore().Kind)}
		}
	}
	return steps[:min(len(steps), 3)]
}

// Wanted reports whether somebody may want a way although nothing has to be done. Nobody has to be told then how to begin
// another migration, or to look again.
func (w Way) Wanted() bool {
	return !slices.Contains([]string{CommandFreeze, CommandCutover, commandStatus}, w.Do.Command)
}

// nextCommand is the command that leads on from each place on the way forward.
var nextCommand = map[Reached]string{ReachedLive: CommandFreeze, ReachedAhead: CommandFreeze, ReachedClosed: CommandImport,
	ReachedLoaded: CommandCompare, ReachedProved: CommandPromote, ReachedExchanged: CommandPromote, ReachedOpened: CommandPromote}

// newStep is a command without arguments.
func newStep(command string, ends authority.Kind) Way {
	return Way{Do: Request{Command: command}, Ends: ends}
}

// withPrerequisite is the way as it works when somebody has done something first.
func (w Way) withPrerequisite(need string) Way {
	switch w.Need {
	case "", need:
		w.Need = need
	default:
		w.Need += "; " + need
	}
	return w
}

// accepting is the way with one more hold accepted by name.
func (w Way) accepting(hold, record string) Way {
	if one := (manifest.Accepted{Hold: hold, Record: record}); !slices.Contains(w.Do.Accept, one) {
		w.Do.Accept = append(slices.Clone(w.Do.Accept), one)
	}
	return w
}

// leaseWait is how long a printed line waits for leases.
const leaseWait = 10 * time.Minute

// resolvingHolds is the way as it works with these holds: what may be accepted is accepted, and what
// nobody may accept has to be cleared first.
func (w Way) resolvingHolds(holds []manifest.Hold) Way {
	if w.Do.Command != CommandCutover && w.Do.Command != CommandPromote {
		holds = slices.DeleteFunc(slices.Clone(holds), func(h manifest.Hold) bool { return hold.OfPromotion(h.Code) })
	}
	for _, kind := range hold.ByKind(hold.Standing(holds)) {
		if kind.Code == hold.LeaseActive && slices.Contains([]string{CommandCutover, CommandRollback}, w.Do.Command) {
			w.Do.Wait = cmp.Or(w.Do.Wait, leaseWait)
			continue
		}
		if kind.Code == hold.WritersRunning { // the line attests it, or it would be refused again
			w = w.withPrerequisite("stop every writer of the files: LoopX 0.5, editors and scripts")
			w.Do.WritersStopped = true
			continue
		}
		if !kind.Holds[0].Acceptable && kind.Code != hold.ModeUnsaid && w.Need == "" {
			w = w.withPrerequisite(fmt.Sprintf("clear the hold %s of %s: %s", kind.Code, kind.Examples(), kind.Means()))
		}
	}
	w.Do.Accept = append(slices.Clone(w.Do.Accept), hold.Acceptances(holds)...)
	return w
}

// startSteps are the ways to begin a migration, and those to go on with a copy whose source is live.
func (p Position) startSteps(target Target) []Way {
	steps := []Way{newStep(CommandCutover, cmp.Or(target.Kind, p.B.Kind)), newStep(CommandFreeze, "")}
	for i := range steps {
		steps[i].Do.To, steps[i].Do.WritersStopped = target, p.newMigration.WritersStopped
		steps[i].Do.HandoffMode = p.newMigration.HandoffMode
		steps[i] = p.requireFreeLocations(steps[i], p.B).resolvingHolds(p.holds)
	}
	return steps
}

// continueStep is the next step of the line: what died is finished, otherwise it is the next stop.
func (p Position) continueStep() Way {
	if p.interrupted != "" {
		return p.resumeStep()
	}
	next := newStep(nextCommand[p.Reached], "")
	if next.Ends = p.writableAfter(next.Do); next.Ends != "" {
		next = p.requireFreeLocations(next, p.B)
	}
	return next.resolvingHolds(p.holds)
}

// oldAndNewStore is the store that the open leg leaves, and the one that it goes to.
func (p Position) oldAndNewStore() (oldStore, newStore Spot) {
	if p.Leg == LegBack {
		return p.B, p.A
	}
	return p.A, p.B
}

// requireFreeLocations asks for the places that have to be free before a store is the authority. Nothing is ever
// overwritten; and a store that was found without a selector is found only while no other is there.
func (p Position) requireFreeLocations(w Way, destination Spot) Way {
	for _, s := range []Spot{p.A, p.B} {
		if s.Where == WhereTwo && (s.Kind == destination.Kind || destination.Kind == p.A.Kind && p.hadNoSelector) {
			w = w.withPrerequisite("move away what is at " + s.location)
		}
	}
	return w
}

// writableAfter is which store accepts writes when a command was walked to its end.
func (p Position) writableAfter(r Request) authority.Kind {
	switch r.Command {
	case CommandFreeze:
		return ""
	case CommandCutover:
		return cmp.Or(r.To.Kind, p.B.Kind)
	case CommandPromote:
		return p.B.Kind
	case CommandRollback:
		return p.A.Kind
	case CommandAbort:
		return p.abortStep().Ends
	}
	return p.authorityStore().Kind
}

// resumeStep finishes what died. Without such a step it brings record and selector in line with the
// store that holds everything.
func (p Position) resumeStep() Way {
	switch {
	case p.Walk == WalkTurning:
		return p.undoStep()
	case p.Reached == ReachedOpened && !p.hasNoAuthority(): // whoever leads, leads
		return newStep(CommandResume, p.authorityStore().Kind)
	}
	step := newStep(CommandResume, p.writableAfter(Request{Command: p.interrupted}))
	if _, newStore := p.oldAndNewStore(); step.Ends == newStore.Kind {
		return p.requireFreeLocations(step, newStore)
	}
	return step
}

// abortStep undoes the leg that was begun.
func (p Position) abortStep() Way {
	oldStore, _ := p.oldAndNewStore()
	return p.requireFreeLocations(newStep(CommandAbort, oldStore.Kind), oldStore)
}

// resumeOrAbort is to resume or to abort, after a step died. A leg is not undone if the store
// that it left cannot be read, or if commits came onto the other.
func (p Position) resumeOrAbort() []Way {
	oldStore, newStore := p.oldAndNewStore()
	if oldStore.isUnusable() || newStore.How == HowLonger && p.Reached >= ReachedExchanged {
		return []Way{p.resumeStep()}
	}
	return []Way{p.resumeStep(), p.abortStep()}
}

// undoStep is abort, or its end where it died.
func (p Position) undoStep() Way {
	step := p.abortStep()
	if p.Walk != WalkTurning {
		return step
	}
	step.Do.Command = CommandResume
	_, newStore := p.oldAndNewStore()
	tookCommits := newStore.How == HowLonger && newStore.Where == WhereHome && p.Reached >= ReachedProved
	switch {
	case p.seemsWritable(): // whoever leads, leads
		step.Ends = p.authorityStore().Kind
	case tookCommits && !p.lossAccepted: // commits came before the store was closed: it is opened again
		step.Ends = newStore.Kind
	}
	return step
}

// selectedStore is the store that the selector means to be the authority, whether or not it is.
func (p Position) selectedStore() Spot {
	if p.Selector == SelectsB || p.Leads == EndB {
		return p.B
	}
	return p.A
}

// seemsWritable reports whether the authority takes writes, as far as it was asked.
func (p Position) seemsWritable() bool {
	return !p.hasNoAuthority() && p.Fence != FenceForeign && p.authorityStore().seemsIntact()
}
