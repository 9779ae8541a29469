package dialog

import (
	"slices"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/cli/output"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/goal/storeops"
	"github.com/loopx-project/loopx-migrate/internal/text/cmdline"
	"github.com/loopx-project/loopx-migrate/internal/text/reason"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// A server is lost for all its Goals at once, so restore --all takes one decision for them. Its hold names only a
// tenant, which another server may have too.

// locateServer returns the store in PostgreSQL that a Goal depends on, or the zero value.
func (e *Env) locateServer(row *goalRow) manifest.Binding {
	if row.command.Set == nil { // a restore finds its Goal by itself
		return row.outcome.Server
	}
	flow, err := e.OpenFlow(row.command)
	if err != nil {
		return manifest.Binding{}
	}
	snapshot, _ := flow.Folder.Load() // the selector is enough, unless the Goal is frozen
	return storeops.LocateInServer(flow.Goal(), snapshot.Manifest)
}

// shareOneServer reports whether the Goals are known to be in one database.
func (e *Env) shareOneServer(rows []*goalRow) bool {
	database := e.locateServer(rows[0]).Identity
	return len(rows) == 1 || (database != "" && !slices.ContainsFunc(rows[1:], func(row *goalRow) bool {
		return e.locateServer(row).Identity != database
	}))
}

// checkOneServerIsGivenUp refuses an --accept that would give up several servers.
func (r *restoreBatch) checkOneServerIsGivenUp() error {
	accepting := slices.DeleteFunc(slices.Clone(r.rows), func(row *goalRow) bool {
		return !row.command.accepts(reason.ServerLost)
	})
	if len(accepting) == 0 || r.shareOneServer(accepting) {
		return nil
	}
	return failure.Refuse(failure.KindUsage, "hold_accepted_by_record",
		"%s are in different databases, so the hold %s must be accepted for one Goal at a time, without --all",
		joinGoalIDs(accepting), reason.ServerLost)
}

// rowsOfLostServer returns the Goals that wait only for the decision to give up their common server.
func (r *restoreBatch) rowsOfLostServer() []*goalRow {
	held := slices.DeleteFunc(r.rowsWithStatus(goalBlocked), func(row *goalRow) bool {
		o := row.outcome
		return !o.hasHold(reason.ServerLost) || len(o.holdsExcept(reason.ServerLost)) > 0 || o.BetterFile != ""
	})
	if len(held) == 0 || !r.shareOneServer(held) {
		return nil
	}
	return held
}

// adviseGivingUpServer returns a restore that accepts the loss of the Goals' server.
func (e *Env) adviseGivingUpServer(restore cmdline.Line, rows []*goalRow) output.NextStep {
	command := Command{Line: restore}
	for _, row := range rows {
		command.addFlags(cmdline.Separate("accept", reason.ServerLost+":"+e.locateServer(row).Tenant))
	}
	if !restore.Has("reason") {
		command.Line = command.Line.Without("owner").
			With(cmdline.Separate("owner", output.OwnerToFill), cmdline.Separate("reason", output.ReasonToFill))
	}
	return output.NextStep{
		Argv: command.Line.Argv(),
		Need: "make sure that the server is gone for good or cannot be repaired",
		Ends: string(authority.KindSQLite),
	}
}
