package sharing

import (
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/internal/canonical"
	"github.com/loopx-project/loopx-migrate/internal/engine/cutover"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/format/markdown"
	"github.com/loopx-project/loopx-migrate/internal/goal/storeops"
	"github.com/loopx-project/loopx-migrate/internal/goal/transferlog"
	"github.com/loopx-project/loopx-migrate/internal/loopx/gateway"
	"github.com/loopx-project/loopx-migrate/internal/status/reconcile"
	"github.com/loopx-project/loopx-migrate/internal/store/driver"
	"github.com/loopx-project/loopx-migrate/internal/system/pathname"
	"github.com/loopx-project/loopx-migrate/internal/text/cmdline"
	"github.com/loopx-project/loopx-migrate/internal/text/human"
	"github.com/loopx-project/loopx-migrate/manifest"
)

const joinElsewhere = "to keep both Goals, join in another folder with another --runtime-root"

func adviseStatus(goal string) string {
	return "follow " + cmdline.PortableGoalCommand(goal, "status") + ", and then run join again"
}

func goalIsHereError(remedy, format string, args ...any) error {
	return failure.Refuse(failure.KindRefused, "goal_is_here", format, args...).WithRemedy(remedy)
}

// checkLocalGoalReplaceable refuses a Goal that this host serves, is moving, or owns in PostgreSQL.
func checkLocalGoalReplaceable(f *cutover.Flow, alias authority.Identity) error {
	goal := f.Place.GoalID()
	hosts, err := gateway.LoadHosts(f.Place)
	if err != nil {
		return err
	}
	if hosts.Alias == alias {
		return goalIsHereError("run join on the invited host", "this host serves %s itself", goal)
	}
	open, err := transferlog.Open(f.Folder)
	switch {
	case err != nil || open != nil && open.State == transferlog.HandedOver:
		return err
	case open != nil:
		return open.Refusal()
	}
	snap, err := f.Folder.Load()
	if err != nil {
		return err
	}
	guests, err := gateway.JoinedHosts(f.Place)
	selector, m := fence.ReadSelector(f.Place), snap.Manifest
	switch s := selector.Selection; {
	case err != nil || gateway.Joined(f.Place):
		return err
	case guests != nil:
		return goalIsHereError(joinElsewhere, "this host serves a Goal %s to %s", goal, strings.Join(guests, ", "))
	case s == nil && selector.State != fence.SelectorAbsent:
		return goalIsHereError(adviseStatus(goal), "this host's selector of %s is %s", goal, selector.State)
	case m != nil && (m.Intent != nil || !m.Phase.Closed() && m.Phase != manifest.PhasePromoted):
		return goalIsHereError(adviseStatus(goal), "a migration of %s is open on this host", goal)
	case s != nil && s.TenantID != "":
		if _, shares := reconcile.ServerOfOtherOwner(f.Goal(), m); shares {
			return nil // checkOldServer decides
		}
		return goalIsHereError(joinElsewhere, "this host already uses a Goal %s in PostgreSQL, under tenant %s", goal, s.TenantID)
	case s != nil && !pathname.Exists(f.Goal().Ref(s.Provider, driver.AccessReadOnly).Path):
		return goalIsHereError(adviseStatus(goal), "this host's selector of %s names a store that is missing", goal)
	}
	return nil
}

// localStores returns the SQLite and journal stores that exist at LoopX's default locations.
func localStores(f *cutover.Flow) (refs []driver.Ref) {
	for _, kind := range []authority.Kind{authority.KindSQLite, authority.KindFile} {
		ref := f.Goal().Ref(kind, driver.AccessReadOnly)
		if there, err := storeops.Exists(ref.Path); there || err != nil {
			refs = append(refs, ref)
		}
	}
	return refs
}

// localHead is the newest commit of a local store that has a Todo or a lease.
type localHead struct {
	gateway.Mark
	// imported is set if the only commit is the import of Markdown files. The store then holds only what the state
	// file had, and todos lists the ids of its unarchived Todos.
	imported bool
	todos    []string
}

// importEvent marks an import of Markdown files, by this program or by LoopX.
const importEvent = "loopx_cold_source_import_event_v0"

func readLocalHeads(ctx context.Context, f *cutover.Flow) (heads []localHead, err error) {
	for _, ref := range localStores(f) {
		err := f.Goal().With(ctx, ref, func(store authority.History) error {
			head, err := store.Load(ctx)
			if err != nil || string(canonical.Member(head.Projection, "todos")) == "[]" && string(canonical.Member(head.Projection, "leases")) == "[]" {
				return err
			}
			page, err := store.Scan(ctx, head.Cursor-1, 1)
			for _, t := range page.Transactions {
				heads = append(heads, newLocalHead(t, head.Projection))
			}
			return err
		})
		if err != nil && !errors.Is(err, authority.ErrMissing) {
			return nil, err
		}
	}
	return heads, nil
}

func newLocalHead(last authority.Transaction, state authority.Canonical) localHead {
	h := localHead{Mark: gateway.Mark{Cursor: last.Cursor, Operation: gateway.OperationMark(last.OperationID)}}
	for event := range canonical.Elements(last.Events) {
		h.imported = h.imported || last.Cursor == 1 && canonical.MapOf(event).Text("schema_version") == importEvent
	}
	if !h.imported {
		return h
	}
	for element := range canonical.Elements(canonical.Member(state, "todos")) {
		if todo := canonical.MapOf(element); todo.Text("archive_state") != "archive" {
			h.todos = append(h.todos, todo.Text("todo_id"))
		}
	}
	return h
}

// unarchivedTodoIDs lists the Todos of a state file that are not archived.
func unarchivedTodoIDs(state []byte, name string) (ids []string, err error) {
	listing, err := markdown.Parse(state).Read(markdown.Release051)
	if err != nil {
		return nil, goalIsHereError("repair the file or move it away, and run join again",
			"the Todos in %s cannot be read (%s)", name, failure.FirstLine(err))
	}
	for _, row := range listing.Rows {
		if !row.Archived {
			ids = append(ids, row.TodoID)
		}
	}
	return ids, nil
}

// refuseUnsharedWork refuses the join if this host has Todos or commits that the service lacks. The advice in its
// errors must never lead to two authorities for one Goal.
func (j *joinRun) refuseUnsharedWork(ctx context.Context, lacked gateway.Work) error {
	const redo = "run join again, and add those that you still need"
	goal, stateFile := j.Invitation.GoalID, j.project.displayPath(j.project.Registration.StateFile)
	for _, head := range j.localHeads {
		todos := intersect(head.todos, lacked.Todos)
		switch {
		case !slices.Contains(lacked.Commits, head.Mark), head.imported && todos == nil:
		case head.imported:
			return goalIsHereError(j.adviceForLocalStore("move "+stateFile+" away, "+redo),
				"this host's store of %s has %s", goal, describeMissingTodos(todos))
		default:
			return goalIsHereError(j.adviceForLocalStore("and run join again, which then names the Todos that the service lacks"),
				"this host's store of %s has commits that the service lacks, and histories cannot be merged", goal)
		}
	}
	if j.changesService() && (j.seen.Mark == "" || lacked.Commits != nil) && j.oldServiceMayHaveGoal(ctx) {
		return goalIsHereError("run "+cmdline.PortableGoalCommand(goal, "leave --confirm")+" first",
			"this project works on another Goal %s, at %s", goal, j.oldLink.Address)
	}
	switch todos := intersect(j.stateFileTodos, lacked.Todos); {
	case todos == nil:
	case j.leavesServer:
		j.warnings = append(j.warnings, "The saved state file has "+describeMissingTodos(todos)+"; add those that you still need.")
	default:
		return goalIsHereError("move the file away, "+redo, "%s has %s", stateFile, describeMissingTodos(todos))
	}
	return nil
}

// adviceForLocalStore returns advice for a local store that has work of its own. Only a store that this program created
// from Markdown files can be given up, by a rollback. The parameter then is the advice for after that rollback.
func (j *joinRun) adviceForLocalStore(then string) string {
	snap, _ := j.f.Folder.Load() // checkLocalGoalReplaceable has read it
	if m := snap.Manifest; m != nil && m.Phase == manifest.PhasePromoted && m.Source.Kind == authority.KindLegacy && !m.Final() {
		return "to give this store up, run " + cmdline.PortableGoalCommand(m.GoalID, "rollback --confirm") + ", " + then
	}
	return joinElsewhere
}

// intersect returns the ids that are in both lists, or nil.
func intersect(ids, others []string) (both []string) {
	known := make(map[string]bool, len(others))
	for _, id := range others {
		known[id] = true
	}
	for _, id := range ids {
		if known[id] {
			both = append(both, id)
		}
	}
	return both
}

func describeMissingTodos(todos []string) string {
	const shown = 3
	names := strings.Join(todos[:min(shown, len(todos))], ", ")
	if len(todos) > shown {
		names += ", ..."
	}
	return human.Count(len(todos), "Todo") + " that the service lacks (" + names + ")"
}

// changesService reports whether this host had joined a different service, recognized by its alias.
func (j *joinRun) changesService() bool {
	return j.oldLink.Alias != "" && j.oldLink.Alias != j.description.Glance.Identity
}

// oldServiceMayHaveGoal reports whether the previously joined service may still have this project's Goal. An
// unreachable service may.
func (j *joinRun) oldServiceMayHaveGoal(ctx context.Context) bool {
	if j.oldLink.Pin == j.Invitation.Pin { // the same service, which has lost its list of hosts
		return false
	}
	_, err := j.oldLink.Describe(ctx)
	_, reason := authority.ReasonOf(err)
	return reason != "token_refused" && reason != "handed_over"
}
