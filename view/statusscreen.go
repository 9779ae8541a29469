package view

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/loopx-project/loopx-migrate/cutover"
	"github.com/loopx-project/loopx-migrate/internal/lockfile"
	"github.com/loopx-project/loopx-migrate/internal/screen"
	"github.com/loopx-project/loopx-migrate/manifest"
	"github.com/loopx-project/loopx-migrate/position"
)

// Night is a status as somebody needs it who was woken by it: whether agents can work, since when,
// what happened, and where each way on ends.
type Night struct {
	Notes []string // what else has to be known, a sentence each
	// Deprecated: Unusable is not read; cutover.Health says whether the installed LoopX fits.
	Unusable string

	health    cutover.Health
	state     string
	pos       position.Position
	since     time.Time // the zero value where nobody knows
	nextSteps []position.Way
	idle      bool // nothing has to be done
}

// How a Goal stands, in one word.
const (
	stateLive    = "LIVE"     // agents work, and may
	stateFrozen  = "FROZEN"   // a migration keeps them out
	stateBlocked = "BLOCKED"  // they are kept out, and not by a migration that is under way
	stateInDoubt = "IN DOUBT" // they may be working where they should not, or nobody can tell
)

// Tonight words a status. Where nothing has to be done and a migration was just given up or rolled back, no other
// one is proposed.
func Tonight(goal string, s cutover.Status) Night {
	if s.Health.Answer == "" { // a status that Flow.Status did not make
		s.Health = cutover.HealthOf(goal, s.Position)
	}
	h := s.Health
	n := Night{health: h, pos: s.Position, nextSteps: s.Next, state: stateInDoubt}
	switch {
	case n.selectorFrozen():
		n.state = stateFrozen
	case h.Answer == "no":
		n.state = stateBlocked
	case h.Live && h.Display.Elsewhere == "":
		n.state = stateLive
	}
	if h.Live || n.state == stateFrozen {
		n.since = stateSince(s)
	}
	if n.idle = s.Idle; n.idle {
		n.nextSteps = slices.DeleteFunc(slices.Clone(s.Next), func(w position.Way) bool { return !w.Wanted() })
	}
	if len(n.nextSteps) == 2 && n.nextSteps[0].Do.Command == cutover.CommandCutover && n.nextSteps[1].Do.Command == cutover.CommandFreeze {
		n.nextSteps = n.nextSteps[:1] // the same migration, step by step
	}
	if h.Running.PID != 0 { // another command would only wait for it
		n.nextSteps = nil
	}
	for _, w := range h.Warnings {
		n.Notes = append(n.Notes, screen.Clean(warningText(w)))
	}
	if r := h.LoopX; r != nil && h.Live && r.Doubt == "" && r.Version != "" && !strings.Contains(h.Summary, r.Summary) && !r.Unusable() {
		n.Notes = append(n.Notes, screen.Clean(Sentence(r.Summary)))
	}
	return n
}

func warningText(w cutover.Warning) string {
	if w.Path != "" {
		return Sentence(w.Summary) + " File: " + w.Path
	}
	return Sentence(strings.TrimSuffix(w.Summary, "."))
}

func (n Night) selectorFrozen() bool {
	return n.pos.Selector == position.SelectorFrozen || n.pos.Selector == position.SelectorForeign
}

// stateSince is when the Goal was frozen, or went live where it is.
func stateSince(s cutover.Status) time.Time {
	m, p := s.Manifest, s.Position
	switch {
	case m == nil || p.Selector == position.SelectorForeign || p.Leads == position.EndOther:
		return time.Time{}
	case p.Incident:
		return m.Incidents[len(m.Incidents)-1].At
	case p.Selector == position.SelectorFrozen:
		return frozenSince(m, p.Leg)
	case p.Leads == position.EndB && m.Promotion != nil:
		return m.Promotion.PublishedAt
	case p.Leads == position.EndA && m.Rollback != nil:
		return m.Rollback.RestoredAt
	case p.Leads == position.EndA && m.Phase == manifest.PhaseAborted && m.Fence != nil:
		return m.LastMove().FinishedAt
	}
	return time.Time{}
}

func frozenSince(m *manifest.Manifest, direction position.Leg) time.Time {
	switch {
	case direction == position.LegBack && m.Rollback != nil:
		return m.Rollback.FrozenAt
	case direction == position.LegForward && m.Fence != nil:
		return m.Fence.FrozenAt
	}
	return time.Time{}
}

// Facts are the same for machines, names before values.
func (n Night) Facts(now time.Time) []any {
	facts := []any{"health", n.health, "live", n.health.Live, "agents_can", string(n.health.Agents)}
	if !n.since.IsZero() {
		facts = append(facts, "since", n.since.UTC().Format(time.RFC3339))
		if n.state == stateFrozen {
			facts = append(facts, "frozen_for_ms", now.Sub(n.since).Milliseconds())
		}
	}
	return facts
}

// headline is the first line, in two parts, so that the word can be coloured.
func (n Night) headline(now time.Time) (state, rest string) {
	if store := n.pos.Leading().Kind; n.health.Joined && n.health.Live {
		rest = " on another host"
	} else if store != "" && n.health.Live && n.health.Display.Elsewhere == "" {
		rest = " on " + store.Called()
	}
	if !n.since.IsZero() && n.state != stateBlocked {
		rest += " since " + clockTime(n.since, now)
		if !now.IsZero() {
			rest += " (" + screen.Span(now.Sub(n.since)) + ")"
		}
	}
	return n.state, rest + ": " + screen.Clean(n.health.Summary)
}

// clockTime is a time by the clock on the wall, with the day unless it is today.
func clockTime(at, now time.Time) string {
	at = at.In(now.Location())
	if at.YearDay() == now.YearDay() && at.Year() == now.Year() {
		return at.Format("15:04")
	}
	return at.Format("2 Jan 15:04")
}

// Screen is all of it in lines that fit a terminal, the word in colour where that is wanted. Without a time it does
// not say how long ago something was, for a log that is read later.
func (n Night) Screen(now time.Time, commands []string, color bool) []string {
	state, rest := n.headline(now)
	code := screen.Red
	if n.state == stateLive {
		code = screen.Green
	}
	headline := strings.Split(screen.Wrap(state+rest, screen.Width), "\n")
	headline[0] = screen.Paint(screen.Bold+code, state, color) + strings.TrimPrefix(headline[0], state)
	return append(append(headline[:1], indentLines(headline[1:])...), indentLines(n.bodyLines(commands))...)
}

func indentLines(lines []string) []string {
	for i, line := range lines {
		lines[i] = "  " + line
	}
	return lines
}

// bodyLines are what stands below the headline: what happened, what else has to be known, and each way on
// with its command. The caller spells the commands, one for each of Ways.
func (n Night) bodyLines(commands []string) []string {
	situation := Sentence(n.pos.Means())
	if running := n.health.Running; running.PID != 0 {
		situation = fmt.Sprintf("The command %s is running (process %d). Wait for it, or stop it with Ctrl-C there.", runningCommand(running), running.PID)
	} else if n.health.Joined {
		situation = "Another host serves the Goal, and only that host can move it or back it up."
	} else if n.health.Display.Elsewhere != "" {
		situation = "The Markdown files may be only a display, and older than that store."
	} else if n.pos.Live() && !n.health.Live && n.state == stateBlocked && n.pos.Walk == position.WalkStanding {
		situation = "The Goal is in " + n.pos.Leading().Kind.Called() + "."
	}
	if n.pos.Complete() {
		situation += " The frozen store is intact." // a restored root cannot know what came after its backup
	}
	if n.idle {
		situation += " Nothing has to be done."
	}
	var lines []string
	for _, text := range append([]string{situation}, n.Notes...) {
		lines = append(lines, strings.Split(screen.Wrap(text, screen.Width-2), "\n")...)
	}
	widest, fits := 0, true
	for _, w := range n.nextSteps {
		if w.Need == "" {
			widest = max(widest, len(n.stepLabel(w)))
		}
	}
	for i, w := range n.nextSteps {
		fits = fits && (w.Need != "" || 2+widest+1+len(commands[i]) <= screen.Width)
	}
	for i, w := range n.nextSteps {
		switch name := n.stepLabel(w); {
		case w.Need != "" && w.Do.Command == "status":
			if i > 0 {
				lines = append(lines, "or")
			}
			lines = append(lines, prerequisiteLines(w.Need)...)
			lines = append(lines, "then:  "+commands[i])
		case w.Need != "":
			lines = append(lines, name)
			for _, line := range append(prerequisiteLines(w.Need), "then:  "+commands[i]) {
				lines = append(lines, "  "+line)
			}
		case fits:
			lines = append(lines, fmt.Sprintf("%-*s %s", widest, name, commands[i]))
		default:
			lines = append(lines, name, "  "+commands[i])
		}
	}
	return lines
}

func runningCommand(h lockfile.Holder) string {
	return strings.TrimPrefix(h.Operation, "loopx-migrate ")
}

// prerequisiteLines is what a person has to do before a command works.
func prerequisiteLines(need string) []string {
	return strings.Split("first: "+strings.ReplaceAll(screen.Wrap(need, screen.Width-11), "\n", "\n       "), "\n")
}

// Ways are the ways on that are shown, the best one first.
func (n Night) Ways() []position.Way { return n.nextSteps }

// Sentence makes one of a text that stands inside another.
func Sentence(text string) string { return strings.ToUpper(text[:1]) + text[1:] + "." }

// stepLabel says what a way is, and which store has the Goal at its end.
func (n Night) stepLabel(w position.Way) string {
	outcome := ""
	switch {
	case w.Do.Command == "leave":
		return "leave the Goal:"
	case n.health.Joined && w.Do.Command == position.CommandAdopt:
		return "accept the loss:"
	case w.Do.Command == "status" || w.Do.Command == "inspect" || w.Do.Command == cutover.CommandProject:
	case w.Ends != "":
		outcome = ", ends on " + w.Ends.Called()
	case w.Do.Command != position.CommandAdopt:
		outcome = ", ends frozen"
	}
	return n.actionLabel(w.Do) + outcome + ":"
}

func (n Night) actionLabel(r position.Request) string {
	switch r.Command {
	case "status":
		return "check again"
	case "inspect":
		return "find the defect"
	case cutover.CommandProject:
		return "update the state file"
	case position.CommandFreeze:
		return "migrate step by step"
	case position.CommandCutover:
		return "migrate"
	case position.CommandAdopt:
		return n.adoptLabel(r)
	case position.CommandRollback:
		return "roll back"
	case position.CommandAbort:
		return n.abortLabel()
	case position.CommandResume:
		if n.pos.Walk == position.WalkTurning {
			return "finish"
		}
		if n.pos.Walk == position.WalkStanding {
			return "repair"
		}
	}
	return "continue"
}

func (n Night) abortLabel() string {
	switch {
	case n.pos.Leads == position.EndOther:
		return "close the migration"
	case n.pos.Record == position.RecordNone:
		return "lift the fence"
	case n.health.Live && n.pos.Reached <= position.ReachedAhead && n.pos.Leads == position.EndA:
		return "abort"
	}
	return "revert"
}

func (n Night) adoptLabel(r position.Request) string {
	switch {
	case r.To.Tenant != "":
		return "join the shared Goal"
	case r.Detach:
		return "detach this copy"
	case n.pos.Lead == position.LeadNobody:
		return "take ownership"
	case n.pos.Lead == position.LeadAnother:
		return "remove this host's selector"
	}
	return "reconcile the stores"
}
