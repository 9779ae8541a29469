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

	template string // Means, with {source}, {target} and {command} left open
	when     func(Position) bool
	ways     func(Position) []Way
}

// PositionsTable is every position that a Goal can be in. The first row that applies counts, so
// that what is wrong stands before what is as it should be.
func PositionsTable() []Row { return slices.Clone(positions()) }

var positions = sync.OnceValue(func() []Row {
	rows := slices.Concat(transferRows(), leadRows(), servedRows(), recordRows(), fenceRows(), damageRows(), liveRows(), lostRows(),
		forwardRows(), openedRows(), backRows(), blockedRows())
	for i, row := range rows {
		rows[i].template, rows[i].Means = row.Means, Position{}.fill(row.Means)
	}
	return rows
})

// fill names the stores and the interrupted command in a template, as far as they are known.
func (p Position) fill(template string) string {
	source, target, command := "the source", "the target", "a command"
	if p.A.Kind != "" {
		source = p.A.Kind.Called()
	}
	if p.B.Kind != "" {
		target = p.B.Kind.Called()
	}
	if p.died != "" {
		command = "the " + Noun(p.died)
	}
	damaged := cmp.Or(p.damaged().Kind.Called(), "a store")
	return strings.NewReplacer("{damaged}", damaged, "{source}", source, "{target}", target, "{command}", command,
		"{unreachable}", cmp.Or(p.why.What, "the selected store is unreachable"),
		"{target unreachable}", cmp.Or(p.B.why.What, target+" is unreachable"),
		"{source lost}", cmp.Or(p.A.why.What, source+" is unreachable or has lost data since the migration began")).Replace(template)
}

// Means describes the state, with the names of the stores and of the interrupted command.
func (p Position) Means() string {
	means := p.fill(p.Row().template)
	if gone := hold.Gone(p.went); gone != "" {
		means += "; " + gone + ", " + p.root.Name
	}
	if p.lacks != 0 {
		verb := "are"
		if p.lacks == 1 {
			verb = "is"
		}
		means += fmt.Sprintf("; at least %s %s missing, %s", p.lacks, verb, p.gap())
	}
	if p.final && p.Row().Idle {
		means += "; its rollback was given up"
	}
	if p.leading().strange {
		means += "; the commit that this host saw at cursor " + p.saw.String() + " is missing"
	}
	return means
}

// Row is the row of the table that speaks of this position.
func (p Position) Row() Row {
	rows := positions()
	return rows[slices.IndexFunc(rows, func(r Row) bool { return r.when(p) })]
}

// Ways are the commands that lead on, the best one first, three at most. It is pure, and there
// is always one while nobody may write.
func (p Position) Ways() []Way {
	var ways []Way
	if p.told != nil {
		ways = p.answered(*p.told)
	}
	if ways == nil {
		ways = p.Row().ways(p)
	}
	if p.A.joined { // nothing can be moved or repaired from here, and status names what stands in the way
		if ways = slices.DeleteFunc(ways, func(w Way) bool { return len(w.Do.Accept) == 0 && (w.Do.Command != CommandAdopt || !p.blind) }); len(ways) == 0 {
			return []Way{way(commandStatus, p.leading().Kind)}
		}
	}
	if p.final {
		if ways = slices.DeleteFunc(ways, func(w Way) bool { return w.Do.Command == CommandRollback }); len(ways) == 0 {
			return []Way{way(commandStatus, p.leading().Kind)}
		}
	}
	return ways[:min(len(ways), 3)]
}

// Wanted reports whether somebody may want a way although nothing has to be done. Nobody has to be told then how to begin
// another migration, or to look again.
func (w Way) Wanted() bool {
	return !slices.Contains([]string{CommandFreeze, CommandCutover, commandStatus}, w.Do.Command)
}

// nextStop is the command that leads on from each place on the way forward.
var nextStop = map[Reached]string{ReachedLive: CommandFreeze, ReachedAhead: CommandFreeze, ReachedClosed: CommandImport,
	ReachedLoaded: CommandCompare, ReachedProved: CommandPromote, ReachedExchanged: CommandPromote, ReachedOpened: CommandPromote}

// way is a command without arguments.
func way(command string, ends authority.Kind) Way {
	return Way{Do: Request{Command: command}, Ends: ends}
}

// once is the way as it works when somebody has done something first.
func (w Way) once(need string) Way {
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

// patience is how long a printed line waits for leases.
const patience = 10 * time.Minute

// cleared is the way as it works with these holds: what may be accepted is accepted, and what
// nobody may accept has to be cleared first.
func (w Way) cleared(holds []manifest.Hold) Way {
	if w.Do.Command != CommandCutover && w.Do.Command != CommandPromote {
		holds = slices.DeleteFunc(slices.Clone(holds), func(h manifest.Hold) bool { return hold.OfPromotion(h.Code) })
	}
	for _, kind := range hold.ByKind(hold.Standing(holds)) {
		if kind.Code == hold.LeaseActive && slices.Contains([]string{CommandCutover, CommandRollback}, w.Do.Command) {
			w.Do.Wait = cmp.Or(w.Do.Wait, patience)
			continue
		}
		if kind.Code == hold.WritersRunning { // the line attests it, or it would be refused again
			w = w.once("stop every writer of the files: LoopX 0.5, editors and scripts")
			w.Do.WritersStopped = true
			continue
		}
		if !kind.Holds[0].Acceptable && kind.Code != hold.ModeUnsaid && w.Need == "" {
			w = w.once(fmt.Sprintf("clear the hold %s of %s: %s", kind.Code, kind.Examples(), kind.Means()))
		}
	}
	w.Do.Accept = append(slices.Clone(w.Do.Accept), hold.Acceptances(holds)...)
	return w
}

// begins are the ways to begin a migration, and those to go on with a copy whose source is live.
func (p Position) begins(target Target) []Way {
	ways := []Way{way(CommandCutover, cmp.Or(target.Kind, p.B.Kind)), way(CommandFreeze, "")}
	for i := range ways {
		ways[i].Do.To, ways[i].Do.WritersStopped = target, p.begin.WritersStopped
		ways[i].Do.HandoffMode = p.begin.HandoffMode
		ways[i] = p.free(ways[i], p.B).cleared(p.holds)
	}
	return ways
}

// on is the next step of the line: what died is finished, otherwise it is the next stop.
func (p Position) on() Way {
	if p.died != "" {
		return p.resume()
	}
	next := way(nextStop[p.Reached], "")
	if next.Ends = p.ends(next.Do); next.Ends != "" {
		next = p.free(next, p.B)
	}
	return next.cleared(p.holds)
}

// leg is the store that the open leg leaves, and the one that it goes to.
func (p Position) leg() (old, entering Spot) {
	if p.Leg == LegBack {
		return p.B, p.A
	}
	return p.A, p.B
}

// free asks for the places that have to be free before a store is the authority. Nothing is ever
// overwritten; and a store that was found without a selector is found only while no other is there.
func (p Position) free(w Way, to Spot) Way {
	for _, s := range []Spot{p.A, p.B} {
		if s.Where == WhereTwo && (s.Kind == to.Kind || to.Kind == p.A.Kind && p.found) {
			w = w.once("move away what is at " + s.name)
		}
	}
	return w
}

// ends is which store accepts writes when a command was walked to its end.
func (p Position) ends(r Request) authority.Kind {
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
		return p.abort().Ends
	}
	return p.leading().Kind
}

// resume finishes what died. Without such a step it brings record and selector in line with the
// store that holds everything.
func (p Position) resume() Way {
	switch {
	case p.Walk == WalkTurning:
		return p.out()
	case p.Reached == ReachedOpened && !p.nobody(): // whoever leads, leads
		return way(CommandResume, p.leading().Kind)
	}
	on := way(CommandResume, p.ends(Request{Command: p.died}))
	if _, entering := p.leg(); on.Ends == entering.Kind {
		return p.free(on, entering)
	}
	return on
}

// abort undoes the leg that was begun.
func (p Position) abort() Way {
	old, _ := p.leg()
	return p.free(way(CommandAbort, old.Kind), old)
}

// either is to resume or to abort, after a step died. A leg is not undone if the store
// that it left cannot be read, or if commits came onto the other.
func (p Position) either() []Way {
	old, entering := p.leg()
	if old.lost() || entering.How == HowLonger && p.Reached >= ReachedExchanged {
		return []Way{p.resume()}
	}
	return []Way{p.resume(), p.abort()}
}

// out is abort, or its end where it died.
func (p Position) out() Way {
	turn := p.abort()
	if p.Walk != WalkTurning {
		return turn
	}
	turn.Do.Command = CommandResume
	_, leaving := p.leg()
	came := leaving.How == HowLonger && leaving.Where == WhereHome && p.Reached >= ReachedProved
	switch {
	case p.takes(): // whoever leads, leads
		turn.Ends = p.leading().Kind
	case came && !p.given: // commits came before the store was closed: it is opened again
		turn.Ends = leaving.Kind
	}
	return turn
}

// selected is the store that the selector means to be the authority, whether or not it is.
func (p Position) selected() Spot {
	if p.Selector == SelectsB || p.Leads == EndB {
		return p.B
	}
	return p.A
}

// takes reports whether the authority takes writes, as far as it was asked.
func (p Position) takes() bool {
	return !p.nobody() && p.Fence != FenceForeign && p.leading().stands()
}
