package render

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/loopx-project/loopx-migrate/internal/cli/screen"
	"github.com/loopx-project/loopx-migrate/internal/engine/cutover"
	"github.com/loopx-project/loopx-migrate/internal/goal/request"
	"github.com/loopx-project/loopx-migrate/internal/status/health"
	"github.com/loopx-project/loopx-migrate/internal/status/states"
	"github.com/loopx-project/loopx-migrate/internal/system/lockfile"
	"github.com/loopx-project/loopx-migrate/internal/text/cmdline"
	"github.com/loopx-project/loopx-migrate/internal/text/human"
	"github.com/loopx-project/loopx-migrate/internal/text/reason"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// StatusScreen is the screen of the status command. It tells an operator who was just paged whether agents
// can work, since when, what happened, and which store each next step would make the authority.
type StatusScreen struct {
	Notes []string // further remarks, one sentence each

	health    health.Health
	state     string
	pos       states.Position
	since     time.Time // when the state began; zero if unknown
	nextSteps []states.NextStep
	idle      bool // no action is needed
}

// The states with which the status screen begins.
const (
	stateLive    = "LIVE"     // agents can work, and are allowed to
	stateFrozen  = "FROZEN"   // a migration blocks agents
	stateBlocked = "BLOCKED"  // agents are blocked by something other than a migration in progress
	stateInDoubt = "IN DOUBT" // agents may be writing to the wrong store, or the state is unknown
)

// NewStatusScreen builds the status screen of a Goal. If no action is needed, it proposes no command.
func NewStatusScreen(goal string, s health.Status) StatusScreen {
	if s.Health.Answer == "" { // the status did not come from Flow.Status
		s.Health = cutover.HealthOf(goal, s.Position)
	}
	h := s.Health
	n := StatusScreen{health: h, pos: s.Position, nextSteps: s.Next, state: stateInDoubt}
	switch {
	case n.selectorFrozen():
		n.state = stateFrozen
	case h.Answer == "no":
		n.state = stateBlocked
	case h.Live && h.Display.Elsewhere == "":
		n.state = stateLive
	}
	if h.Live || n.state == stateFrozen {
		n.since = timeStateBegan(s)
	}
	if n.idle = s.Idle; n.idle {
		n.nextSteps = nil
	} else if h.Answer == "yes" && s.Position.Row().Idle { // a warning is no reason to migrate
		n.nextSteps = slices.DeleteFunc(slices.Clone(s.Next),
			func(w states.NextStep) bool { return !w.IsShownWhenIdle() && w.Need == "" })
	}
	if len(n.nextSteps) >= 2 && n.nextSteps[0].Do.Command == request.CommandCutover && n.nextSteps[1].Do.Command == request.CommandFreeze {
		n.nextSteps = slices.Concat(n.nextSteps[:1], n.nextSteps[2:]) // freeze would only start the same migration step by step
	}
	if h.Running.PID != 0 { // a new command would only wait for the running one
		n.nextSteps = nil
	}
	for _, w := range h.Warnings {
		n.Notes = append(n.Notes, human.Clean(formatWarning(w)))
	}
	n.idle = n.idle && len(h.Warnings) == 0
	if r := h.LoopX; h.Answer == "no" && r.Unusable() && r.Reason == h.Reason && r.Path != "" {
		asked := "This command asked " + r.Path + ". If agents use another LoopX, name it with --loopx."
		n.Notes = append(n.Notes, human.Clean(asked))
	}
	if h.Answer != "yes" {
		return n
	}
	if r := h.LoopX; r != nil && r.Version != "" {
		n.Notes = append(n.Notes, human.Clean(Sentence(r.Summary)))
	}
	switch reach := h.Shared.Reach; {
	case reach.Seen:
		n.Notes = append(n.Notes, "Plain loopx reaches this Goal.")
	case reach.LacksHook():
		n.Notes, n.idle = append(n.Notes, "Plain loopx needs the hook for this Goal: `loopx-migrate hook --confirm`."), false
	}
	return n
}

func formatWarning(w health.Warning) string {
	if strings.Contains(w.Path, "://") {
		return Sentence(w.Summary) + " Address: " + w.Path
	}
	if w.Path != "" {
		return Sentence(w.Summary) + " File: " + w.Path
	}
	return Sentence(strings.TrimSuffix(w.Summary, "."))
}

func (n StatusScreen) selectorFrozen() bool {
	return n.pos.Selector == states.SelectorFrozen || n.pos.Selector == states.SelectorForeign
}

// timeStateBegan returns when the Goal entered its present state: when it was frozen, or when its
// store became the authority. It returns the zero time if the manifest does not say.
func timeStateBegan(s health.Status) time.Time {
	m, p := s.Manifest, s.Position
	switch {
	case m == nil || p.Selector == states.SelectorForeign || p.Leads == states.RoleOther:
		return time.Time{}
	case p.Incident:
		return m.Incidents[len(m.Incidents)-1].At
	case p.Selector == states.SelectorFrozen:
		return frozenSince(m, p.Leg)
	case p.Leads == states.RoleTarget && m.Promotion != nil:
		return m.Promotion.PublishedAt
	case p.Leads == states.RoleSource && m.Rollback != nil:
		return m.Rollback.RestoredAt
	case p.Leads == states.RoleSource && m.Phase == manifest.PhaseAborted && m.Fence != nil:
		return m.LastMove().FinishedAt
	}
	return time.Time{}
}

func frozenSince(m *manifest.Manifest, direction states.Direction) time.Time {
	switch {
	case direction == states.Backward && m.Rollback != nil:
		return m.Rollback.FrozenAt
	case direction == states.Forward && m.Fence != nil:
		return m.Fence.FrozenAt
	}
	return time.Time{}
}

// Facts returns the content of the screen for JSON output, as alternating names and values.
func (n StatusScreen) Facts(now time.Time) []any {
	facts := []any{"health", n.health, "live", n.health.Live, "agents_can", string(n.health.Agents)}
	if !n.since.IsZero() {
		facts = append(facts, "since", n.since.UTC().Format(time.RFC3339))
		if n.state == stateFrozen {
			facts = append(facts, "frozen_for_ms", now.Sub(n.since).Milliseconds())
		}
	}
	return facts
}

// headline returns the first line of the screen. The state is separate from the rest so that it can
// be coloured.
func (n StatusScreen) headline(now time.Time) (state, rest string) {
	if store := n.pos.AuthorityBinding().Kind; n.health.Joined && n.health.Live {
		rest = " on another host"
	} else if store != "" && n.health.Live && n.health.Display.Elsewhere == "" {
		rest = " on " + store.Called()
	}
	if !n.since.IsZero() && n.state != stateBlocked {
		rest += " since " + clockTime(n.since, now)
		if !now.IsZero() {
			rest += " (" + human.Span(now.Sub(n.since)) + ")"
		}
	}
	return n.state, rest + ": " + human.Clean(n.health.Summary)
}

// clockTime formats at in the time zone of now, and includes the date unless it is today.
func clockTime(at, now time.Time) string {
	at = at.In(now.Location())
	if at.YearDay() == now.YearDay() && at.Year() == now.Year() {
		return at.Format("15:04")
	}
	return at.Format("2 Jan 15:04")
}

// Screen renders the status as lines that fit a terminal. commands has the command for each of
// [StatusScreen.NextSteps], and color highlights the state. If now is zero, the elapsed time is omitted, which
// suits a log that is read later.
func (n StatusScreen) Screen(now time.Time, commands []string, color bool) []string {
	state, rest := n.headline(now)
	code := screen.Red
	if n.state == stateLive {
		code = screen.Green
	}
	headline := strings.Split(human.Wrap(state+rest, human.Width), "\n")
	headline[0] = screen.Paint(screen.Bold+code, state, color) + strings.TrimPrefix(headline[0], state)
	lines := slices.Concat(headline[:1], indentLines(headline[1:]), indentLines(n.linesBelowHeadline()))
	var offers []screen.Offer
	for i, w := range n.nextSteps {
		offer := screen.Offer{Purpose: n.describeNextStep(w), Command: commands[i], Follows: w.AfterPrevious}
		if !w.AfterPrevious {
			offer.Need = w.Need
		}
		offers = append(offers, offer)
	}
	if offers == nil {
		return lines
	}
	wrap := func(label string) string { return human.Wrap(label, human.Width) }
	return slices.Concat(lines, []string{""}, screen.Offers(offers, wrap))
}

func indentLines(lines []string) []string {
	for i, line := range lines {
		lines[i] = "  " + line
	}
	return lines
}

// linesBelowHeadline returns the text below the headline: what happened, and the notes.
func (n StatusScreen) linesBelowHeadline() []string {
	situation := Sentence(n.pos.Describe())
	if running := n.health.Running; running.PID != 0 {
		situation = fmt.Sprintf("The command %s is running (process %d). Wait for it, or stop it with Ctrl-C in its terminal.", lockHolderCommand(running), running.PID)
	} else if n.health.Joined {
		situation = "Another host serves the Goal, and only that host can move it or back it up."
	} else if n.health.Display.Elsewhere != "" {
		situation = "The Markdown files may be only an outdated copy of another store's Todos."
	} else if n.pos.Live() && !n.health.Live && n.state == stateBlocked &&
		n.pos.Walk == states.NotInterrupted && n.pos.Phase != manifest.PhasePlanned {
		situation = "The Goal is in " + n.pos.AuthorityBinding().Kind.Called() + "."
	}
	if n.pos.Complete() {
		situation += " The frozen store is intact." // not "complete": a runtime root restored from a backup cannot know of later commits
	}
	if n.idle {
		situation += " Nothing has to be done."
	}
	var lines []string
	for _, text := range append([]string{situation}, n.Notes...) {
		lines = append(lines, strings.Split(human.Wrap(text, human.Width-2), "\n")...)
	}
	return lines
}

func lockHolderCommand(h lockfile.Holder) string {
	return strings.TrimPrefix(h.Operation, "loopx-migrate ")
}

// NextSteps returns the next steps that the screen shows, the recommended one first.
func (n StatusScreen) NextSteps() []states.NextStep { return n.nextSteps }

// Sentence turns a clause into a sentence by adding a capital letter and a full stop. The text must
// not be empty.
func Sentence(text string) string { return strings.ToUpper(text[:1]) + text[1:] + "." }

// describeNextStep returns the purpose of a next step.
func (n StatusScreen) describeNextStep(w states.NextStep) string {
	cost := Cost(w.Loses, w.Ends, n.health.CannotWriteMarkdown)
	switch command := w.Do.Command; {
	case command == "hook":
		return "repair the hook"
	case command == "join" && n.health.Joined:
		return "repair the project"
	case command == "status":
		return "check again"
	case command == request.CommandAdopt && n.health.Joined:
		return "accept the loss"
	case command == request.CommandAdopt:
		return n.adoptNextStepLabel(w.Do) + describeEnd(w) + cost
	case command == request.CommandAbort && n.pos.Leads == states.RoleOther:
		return "close the migration"
	case command == request.CommandAbort && n.pos.Record == states.ManifestNone:
		return "lift the fence"
	case command == request.CommandResume && n.pos.Walk == states.NotInterrupted:
		return "repair" + describeEnd(w)
	}
	return Purpose(cmdline.New(w.Do.Command), w.Ends) + cost
}

func describeEnd(w states.NextStep) string {
	if w.Ends == "" {
		return ""
	}
	return ", with the Goal in " + w.Ends.Called()
}

func (n StatusScreen) adoptNextStepLabel(r request.Request) string {
	returned := slices.ContainsFunc(n.health.Warnings, func(w health.Warning) bool { return w.Reason == reason.ServerLost })
	switch {
	case r.To.Tenant != "" && returned:
		return "continue with the server"
	case r.To.Tenant != "":
		return "join the shared Goal"
	case returned && n.pos.State() == "handed_over":
		return "close the server"
	case r.Detach:
		return "detach this copy"
	case n.pos.Lead == states.OwnerNobody:
		return "take ownership"
	case n.pos.Row().ID == "moved_by_owner":
		return "remove this host's selector"
	}
	return "reconcile the stores"
}
