package cutover

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"sort"
	"strconv"
	"strings"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/authority/head"
	"github.com/loopx-project/loopx-migrate/hold"
	"github.com/loopx-project/loopx-migrate/internal/cli/screen"
	"github.com/loopx-project/loopx-migrate/internal/failure/reason"
	"github.com/loopx-project/loopx-migrate/internal/loopx/check"
	"github.com/loopx-project/loopx-migrate/internal/recovery/reconcile"
	"github.com/loopx-project/loopx-migrate/legacy"
	"github.com/loopx-project/loopx-migrate/side"
)

// A store takes values that Markdown cannot hold, such as a note of two lines. One such value stops all updates of the
// state file, and holds a rollback to Markdown. This file has the advice for both.

// addValueRepairs adds to the plan of a rollback how to replace the values that block it.
func (pl planner) addValueRepairs(ctx context.Context, p *Plan, at authority.Head) {
	var blocking []*hold.Hold
	fields := map[string][]string{}
	for i, h := range p.Holds {
		if reason.Of(h.Code).OfValue && !h.Acceptable && h.Remedy == "" {
			todo, field, _ := strings.Cut(h.Record, ".")
			fields[todo] = append(fields[todo], field)
			blocking = append(blocking, &p.Holds[i])
		}
	}
	if blocking == nil {
		return
	}
	advisor := pl.f.findRepairAdvisor(ctx)
	byTodo := advisor.AdviseOnValues(ctx, at, fields, pl.f.Now())
	var commands []string
	for _, todo := range slices.Sorted(maps.Keys(byTodo)) {
		commands = append(commands, byTodo[todo].Commands...)
	}
	for _, command := range commands {
		p.Notes = append(p.Notes, Note{screen.RepairLabel, command})
	}
	remedy := "have the Todo finished, after which the hold can be accepted"
	if commands != nil {
		remedy = "run the listed commands with " + advisor.NameForRepairs() + ", or " + remedy + ". " +
			check.DescribePlaceholders(commands)
	} else if len(byTodo) > 0 {
		remedy = "preview again once the leases have ended, or " + remedy
	}
	others := slices.DeleteFunc(slices.Sorted(maps.Keys(fields)), func(todo string) bool {
		_, isAdvised := byTodo[todo]
		return isAdvised
	})
	const named = 10 // each hold repeats the list
	if more := len(others) - named; more > 0 {
		others = append(others[:named], "and "+strconv.Itoa(more)+" more")
	}
	if len(others) > 0 {
		remedy += ". No command of " + advisor.NameForRepairs() + " is known to change " + strings.Join(others, ", ")
	}
	for _, h := range blocking {
		h.Remedy = remedy
		if h.Code == validationMissing {
			h.Remedy = "copy the command from the host that added it, or " + remedy
		}
	}
}

// findRepairAdvisor returns a checker for the installed LoopX. If there is none, it advises for the newest.
func (f *Flow) findRepairAdvisor(ctx context.Context) check.Checker {
	c, _ := f.findLoopX(ctx) // the command's own check reports a LoopX that cannot be used
	return c
}

// unfitValues says why no state file can show a head.
type unfitValues struct {
	code, cause string
	// repair is a clause that says how to end the cause. It is empty if LoopX cannot.
	repair string
}

// findUnfitValues returns nil if the head has no such value, or if the owner should first install a missing validation
// command, without which LoopX cannot complete its Todo.
func (d rendering) findUnfitValues(ctx context.Context, f *Flow) *unfitValues {
	state := legacy.UndoFormatting(d.before.State, d.head.Projection)
	_, findings := legacy.Fit(state, d.head.Projection, d.before.Declarations())
	todos := head.Of(d.head.Projection).Todos
	isFinished := func(found legacy.Finding) bool { return todos.Of(found.TodoID).Text("status") == "done" }
	fields := map[string][]string{}
	for _, found := range findings {
		if found.Code == validationMissing && !isFinished(found) {
			return nil
		}
		fields[found.TodoID] = append(fields[found.TodoID], found.Key)
	}
	if len(findings) == 0 {
		return nil
	}
	named := findings[max(0, slices.IndexFunc(findings, isFinished))]
	u := &unfitValues{code: named.Code, cause: "no state file can hold the " + named.Key + " of " + named.TodoID}
	if named.Code == validationMissing {
		u.cause = "this host lacks the validation command of " + named.TodoID
	}
	if isFinished(named) {
		u.cause += ", and LoopX cannot change a finished Todo"
		return u
	}
	advisor := f.findRepairAdvisor(ctx)
	u.adviseRepair(advisor.NameForRepairs(), fields, advisor.AdviseOnValues(ctx, d.head, fields, f.Now()))
	return u
}

// adviseRepair gives the commands for one Todo; the next status has those for the next. It gives none unless all Todos
// can be repaired, since the file would stay behind anyway.
func (u *unfitValues) adviseRepair(release string, fields map[string][]string, byTodo map[string]check.ValueAdvice) {
	var commands []string
	for _, todo := range slices.Sorted(maps.Keys(fields)) {
		advice, isAdvised := byTodo[todo]
		if !isAdvised || advice.Supersedes {
			u.cause += ", and no command of " + release + " is known to change " + todo
			return
		}
		if commands == nil {
			commands = advice.Commands
		}
	}
	u.repair = "have the agent that holds its lease replace the value before it finishes the Todo"
	if commands != nil {
		u.repair = "with " + release + ", run `" + strings.Join(commands, "`, `") + "`. " +
			check.DescribePlaceholders(commands)
	}
}

// describeWorkaround is the advice if there is no repair.
func (u *unfitValues) describeWorkaround() string {
	const readStore = "read the current Todos with LoopX's todo list"
	if u.code == validationMissing {
		return "copy the command from the host that added it, if that still has it, or " + readStore
	}
	return readStore
}

// refuse returns the refusal of the project command.
func (u *unfitValues) refuse() error {
	refusal := hold.Refuse(hold.KindRefused, u.code, "%s", u.cause)
	if u.repair == "" {
		return refusal.WithRemedy(u.describeWorkaround())
	}
	return refusal.WithRemedy(u.repair)
}

// reportUnfitValues warns that the state file is behind. A warning without a repair fails no monitor.
func (x examination) reportUnfitValues(u *unfitValues) {
	switch {
	case u.code == validationMissing && x.Health.Shared.HasOffers():
		x.warnOfStateFile(u.code, cannotUpdate+u.cause, "")
	case u.repair != "":
		x.warnOfStateFile(u.code, cannotUpdate+u.cause, u.repair)
	default:
		summary := cannotUpdate + u.cause + ". The store has all work: " + u.describeWorkaround()
		x.Health.Warnings = append(x.Health.Warnings, Warning{Reason: u.code, Summary: summary, NoRemedy: true})
	}
}

// renderEarlierCommit repairs a state file that cannot show the head, since LoopX gives no turn without a readable one.
// It renders the commit that the file shows, or else a late one that it can show. It refuses if the file is sound.
func (d rendering) renderEarlierCommit(ctx context.Context, f *Flow, seen Seen) (rendering, error) {
	var unread error
	render := func(cursor authority.Cursor) (earlier rendering, err error) {
		earlier = d
		if earlier.head, err = loadCommit(ctx, f.Goal(), seen, d.head, cursor); err != nil {
			unread = err
			return d, err
		}
		err = earlier.renderTodoSections(f.Goal())
		return earlier, err
	}
	cursor := reconcile.ShownCursor(d.before.State)
	_, isAsImported := side.Displayed(f.Goal(), seen.Snapshot.Manifest, d.head)
	wasEditedSinceImport := cursor == 0 && !isAsImported && hasActiveRows(d.before.State)
	if d.rebuilt || wasEditedSinceImport {
		cursor = authority.Cursor(sort.Search(int(d.head.Cursor), func(i int) bool {
			_, err := render(authority.Cursor(i + 1))
			return err != nil
		}))
	}
	if cursor == 0 || cursor >= d.head.Cursor || unread != nil {
		return d, cmp.Or(unread, d.unfit.refuse())
	}
	earlier, err := render(cursor)
	if err == nil && !earlier.after.Changed || reason.Of(hold.AsRefusal(err).Reason).OfValue {
		return d, d.unfit.refuse()
	}
	return earlier, err
}
