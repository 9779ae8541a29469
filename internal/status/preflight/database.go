package preflight

import (
	"context"
	"slices"

	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/goal/request"
	"github.com/loopx-project/loopx-migrate/internal/goal/storeops"
	"github.com/loopx-project/loopx-migrate/internal/loopx"
	"github.com/loopx-project/loopx-migrate/internal/loopx/hook"
	"github.com/loopx-project/loopx-migrate/internal/status/observe"
	"github.com/loopx-project/loopx-migrate/internal/status/reconcile"
	"github.com/loopx-project/loopx-migrate/internal/store/diagnosis"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// AskDatabase compares the command's database with the recorded one and the hook's. m may be nil. installed is nil for
// a disposable Goal, which has no agents.
func AskDatabase(
	ctx context.Context,
	g *storeops.Goal,
	m *manifest.Manifest,
	installed *loopx.Installation,
) reconcile.DatabaseCheck {
	return reconcile.CheckDatabase(ctx, g, m, findHookURL(g, installed))
}

// findHookURL returns the URL with which the Goal's agents connect, or "" unless they use this user's hook.
func findHookURL(g *storeops.Goal, installed *loopx.Installation) string {
	user := hook.CurrentUser()
	if installed == nil || user.Home == "" || !user.Consented() || user.IsUnderExec() {
		return ""
	}
	host, _ := g.Folder.LoadHost() // status reports an unreadable record
	return user.Server(host.Postgres)
}

// findHookURLForMove leaves the hook out if only its own process could ask, and LoopX is not to be run. A rehearsal
// confines the stores of its copies, but could not keep that process from production.
func findHookURLForMove(g *storeops.Goal, installed *loopx.Installation) string {
	url := findHookURL(g, installed)
	if url != "" && installed.SkipCheck && reconcile.LoginOfHook(url) == "" {
		return ""
	}
	return url
}

// describeDoubt returns the warning of a command that goes on although its database may be the wrong one, or "".
func describeDoubt(found reconcile.DatabaseCheck, m *manifest.Manifest) string {
	isMovingIn := IsMovingWithServer(m) && m.Target.Tenant != ""
	switch {
	case found.Err != nil:
		return found.Err.Cause
	case found.Warning != "" && isMovingIn && found.SuggestsNewAddress(): // only a first stage records a URL
		return found.Warning + " after the promotion, or agents may not find the Goal"
	}
	return found.Warning
}

// IsMovingWithServer reports whether a move from or to PostgreSQL is unfinished. m may be nil.
func IsMovingWithServer(m *manifest.Manifest) bool {
	return m.UsesServer() && (m.Intent != nil || (!m.Phase.Closed() && m.Phase != manifest.PhasePromoted))
}

// CanRollBackIntoServer reports whether a rollback would end in PostgreSQL. m may be nil.
func CanRollBackIntoServer(m *manifest.Manifest) bool {
	return m.UsesServer() && m.Source.Tenant != "" && m.Phase == manifest.PhasePromoted && !m.Final()
}

// usesRecordedServer reports whether a command needs the database that the Goal has recorded. A new move may lead into
// any other.
func usesRecordedServer(g *storeops.Goal, r request.Request, m *manifest.Manifest) bool {
	continuesMove := slices.Contains(observe.MigrationCommands, r.Command) && IsMovingWithServer(m)
	returnsToServer := r.Command == request.CommandRollback && CanRollBackIntoServer(m)
	return continuesMove || returnsToServer || reconcile.IsInServer(g, m)
}

// CheckServerCanFence refuses a server that is read-only, was restored from a dump, or whose fence triggers are
// missing or disabled. It ignores all other errors: ownership is checked elsewhere, and a lock that a writer holds now
// may be free later.
func CheckServerCanFence(ctx context.Context, g *storeops.Goal, snapshot manifest.Snapshot, server manifest.Binding) error {
	server.Identity = ""
	store := g.Endpoint(&manifest.Manifest{Source: server, Lead: snapshot.Ownership()}, storeops.Source)
	err := storeops.AwaitTransactions(ctx, store)
	if failure.AsRefusal(err).Reason == "database_copy" {
		return err
	}
	refusal := failure.AsRefusal(err)
	isNotInstalled := refusal.Kind == failure.KindRefused && refusal.Reason == "loopx_migrate_not_installed"
	if isNotInstalled || (diagnosis.IsUnread(err) && diagnosis.Of(err).Condition == diagnosis.ReadOnly) {
		return err
	}
	return nil
}
