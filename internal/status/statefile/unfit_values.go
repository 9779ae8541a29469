package statefile

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"sort"
	"strings"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/format/head"
	"github.com/loopx-project/loopx-migrate/internal/format/markdown"
	"github.com/loopx-project/loopx-migrate/internal/goal/storeops"
	"github.com/loopx-project/loopx-migrate/internal/loopx/check"
	"github.com/loopx-project/loopx-migrate/internal/status/observe"
	"github.com/loopx-project/loopx-migrate/internal/status/reconcile"
	"github.com/loopx-project/loopx-migrate/internal/text/reason"
)

// UnfitValues says why no state file can show a head.
type UnfitValues struct {
	Code, Cause string
	// Repair is a clause that says how to end the cause. It is empty if LoopX cannot.
	Repair string
}

// findUnfitValues returns nil if the head has no such value, or if the owner should first install a missing validation
// command, without which LoopX cannot complete its Todo.
func (d Rendering) findUnfitValues(ctx context.Context, env *observe.Env) *UnfitValues {
	state := markdown.UndoFormatting(d.Before.State, d.Head.Projection)
	_, findings := markdown.Fit(state, d.Head.Projection, d.Before.Declarations())
	isDisplayed := func(found markdown.Finding) bool { return found.Key == "resume_when" } // as a later LoopX shows it
	findings = slices.DeleteFunc(findings, isDisplayed)
	todos := head.Of(d.Head.Projection).Todos
	isFinished := func(found markdown.Finding) bool { return todos.Of(found.TodoID).Text("status") == "done" }
	fields := map[string][]string{}
	for _, found := range findings {
		if found.Code == reason.ValidationMissing && !isFinished(found) {
			return nil
		}
		fields[found.TodoID] = append(fields[found.TodoID], found.Key)
	}
	if len(findings) == 0 {
		return nil
	}
	named := findings[max(0, slices.IndexFunc(findings, isFinished))]
	u := &UnfitValues{Code: named.Code, Cause: "no state file can hold the " + named.Key + " of " + named.TodoID}
	if named.Code == reason.ValidationMissing {
		u.Cause = "this host lacks the validation command of " + named.TodoID
	}
	if isFinished(named) {
		u.Cause += ", and LoopX cannot change a finished Todo"
		return u
	}
	advisor := env.FindRepairAdvisor(ctx)
	byTodo := advisor.AdviseOnValues(ctx, d.Head, fields, env.Now())
	u.adviseRepair(advisor.NameForRepairs(d.Head.Projection), fields, byTodo)
	return u
}

// adviseRepair gives the commands for one Todo; the next status has those for the next. It gives none unless all Todos
// can be repaired, since the file would stay behind anyway.
func (u *UnfitValues) adviseRepair(release string, fields map[string][]string, byTodo map[string]check.ValueAdvice) {
	var commands []string
	for _, todo := range slices.Sorted(maps.Keys(fields)) {
		advice, isAdvised := byTodo[todo]
		if !isAdvised || advice.Supersedes {
			u.Cause += ", and no command of " + release + " is known to change " + todo
			return
		}
		if commands == nil {
			commands = advice.Commands
		}
	}
	u.Repair = "have the agent that holds its lease replace the value before it finishes the Todo"
	if commands != nil {
		u.Repair = "with " + release + ", run `" + strings.Join(commands, "`, `") + "`. " +
			check.DescribePlaceholders(commands)
	}
}

// DescribeWorkaround is the advice if there is no repair.
func (u *UnfitValues) DescribeWorkaround() string {
	const readStore = "read the current Todos with LoopX's todo list"
	if u.Code == reason.ValidationMissing {
		return "copy the command from the host that added it, if that still has it, or " + readStore
	}
	return readStore
}

// refuse returns the refusal of the project command.
func (u *UnfitValues) refuse() error {
	refusal := failure.Refuse(failure.KindRefused, u.Code, "%s", u.Cause)
	if u.Repair == "" {
		return refusal.WithRemedy(u.DescribeWorkaround())
	}
	return refusal.WithRemedy(u.Repair)
}

// renderEarlierCommit repairs a state file that cannot show the head, since LoopX gives no turn without a readable one.
// It renders the commit that the file shows, or else a late one that it can show. It refuses if the file is sound.
func (d Rendering) renderEarlierCommit(ctx context.Context, env *observe.Env, seen observe.State) (Rendering, error) {
	var unread error
	render := func(cursor authority.Cursor) (earlier Rendering, err error) {
		earlier = d
		if earlier.Head, err = observe.LoadCommit(ctx, env.Goal(), seen, d.Head, cursor); err != nil {
			unread = err
			return d, err
		}
		err = earlier.renderTodoSections(env.Goal())
		return earlier, err
	}
	cursor := reconcile.ShownCursor(d.Before.State)
	_, isAsImported := storeops.FindRenderedCursor(env.Goal(), seen.Snapshot.Manifest, d.Head)
	wasEditedSinceImport := cursor == 0 && !isAsImported && hasActiveRows(d.Before.State)
	if d.Rebuilt || wasEditedSinceImport {
		cursor = authority.Cursor(sort.Search(int(d.Head.Cursor), func(i int) bool {
			_, err := render(authority.Cursor(i + 1))
			return err != nil
		}))
	}
	if cursor == 0 || cursor >= d.Head.Cursor || unread != nil {
		return d, cmp.Or(unread, d.Unfit.refuse())
	}
	earlier, err := render(cursor)
	if err == nil && !earlier.After.Changed || reason.Of(failure.AsRefusal(err).Reason).OfValue {
		return d, d.Unfit.refuse()
	}
	return earlier, err
}
