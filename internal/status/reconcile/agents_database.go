package reconcile

import (
	"context"

	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/goal/storeops"
	"github.com/loopx-project/loopx-migrate/internal/loopx/hook"
	"github.com/loopx-project/loopx-migrate/internal/postgres/pgurl"
	"github.com/loopx-project/loopx-migrate/internal/store/driver"
	"github.com/loopx-project/loopx-migrate/internal/store/login"
	"github.com/loopx-project/loopx-migrate/internal/store/storename"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// IsConfirmed reports whether the command has read the Goal's own database, and neither a copy nor one that may be.
func (d DatabaseCheck) IsConfirmed() bool {
	return d.WasMade() && d.Finding == SameDatabase && !d.isRootACopy()
}

// CheckMayAppend is [CompareWithAgentsDatabase] for a command that writes commits. It also refuses if a server at the
// recorded address could not be compared, because that may be the live one.
func CheckMayAppend(ctx context.Context, g *storeops.Goal, store manifest.Binding) error {
	d, err := CompareWithAgentsDatabase(ctx, g, store)
	isUncompared := d.recorded.cause.Condition.RefusesClient() && d.hook == notCompared
	if err != nil || !isUncompared || pgurl.SameProject(pgurl.Effective(d.used.url), d.recordedURL) {
		return err
	}
	doubt := &login.ShellError{
		Cause: "a server answers at the recorded address but refuses the login, so " + login.NameSource(g.Server) +
			" may name a copy of a live database",
		Remedy: "put the password for the recorded address into a file that PGPASSFILE names, since agents can read ~/.pgpass; or stop that server if it was replaced",
	}
	return failure.Unreachable(unreadable, doubt.Cause, doubt).WithRemedy(doubt.Remedy)
}

// MayReadCopy reports whether the Goal is in PostgreSQL, and the command's URL is not known to reach the agents'
// database. It opens no connection if that URL has the recorded address.
func MayReadCopy(ctx context.Context, g *storeops.Goal) bool {
	host, err := g.Folder.LoadHost()
	if err != nil || g.Server == "" || !IsInServer(g, nil) || pgurl.SameProject(pgurl.Effective(g.Server), host.Postgres) {
		return false
	}
	d := CheckDatabase(WithBriefWaits(ctx), g, nil, findHookURL(host.Postgres))
	return d.Err != nil || d.MayBeCopy()
}

// NameDatabase returns the database and address of a Goal's store in a server, or "" if this host has no URL for it.
func NameDatabase(g *storeops.Goal, store manifest.Binding) string {
	url := g.Live(store, driver.AccessReadOnly).Server
	if url == "" || store.Tenant == "" || store.Tenant == storename.ServiceTenant {
		return "" // an empty URL would resolve to libpq's default server
	}
	return pgurl.Resolve(url).String()
}

// findHookURL returns "" if this user has no hook.
func findHookURL(recorded string) string {
	if user := hook.CurrentUser(); user.Home != "" && user.Consented() {
		return user.Server(recorded)
	}
	return ""
}

// CompareWithAgentsDatabase refuses if the command reaches another database than the live one at the recorded address
// or the hook's. It accepts a replacement for a database that is gone. store is what the selector names.
func CompareWithAgentsDatabase(ctx context.Context, g *storeops.Goal, store manifest.Binding) (DatabaseCheck, error) {
	host, err := g.Folder.LoadHost()
	if err != nil || store.Tenant == "" {
		return DatabaseCheck{}, err
	}
	d := CheckDatabase(WithFullWaits(ctx), g, nil, findHookURL(host.Postgres))
	isLiveElsewhere := !d.used.hasStore() && d.found.hasStore() && d.found.now.End.Cursor > 0
	if d.Err != nil && (d.Finding == CopiedDatabase || d.Finding == AgentsElsewhere || isLiveElsewhere) {
		return d, failure.Unreachable(unreadable, d.Err.Cause, d.Err).WithRemedy(d.Err.Remedy)
	}
	return d, CheckOriginalIsGone(ctx, g, store, host.Postgres, g.Server)
}
