package servertarget

import (
	"context"
	"slices"
	"strings"

	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/loopx/hook"
	"github.com/loopx-project/loopx-migrate/internal/postgres/pgurl"
	"github.com/loopx-project/loopx-migrate/internal/status/reconcile"
	"github.com/loopx-project/loopx-migrate/internal/store/diagnosis"
	"github.com/loopx-project/loopx-migrate/internal/store/pgstore"
)

// moveLogin returns the URL with which the role of saved connects at url's address. A provider's pooler takes logins of
// the form ROLE.PROJECT, so the result has url's project and not saved's. A role's name may have a dot too, and only
// the server can tell the two apart.
func moveLogin(ctx context.Context, saved, url string) (moved string, isRoleGone bool) {
	moved = pgurl.WithRoleOf(url, saved)
	if name := pgurl.RoleOf(saved); name != "" {
		switch role, session, err := findRole(ctx, url, name); {
		case err != nil: // the caller tries the URL as it is
		case role == "":
			isRoleGone = true
		case strings.HasPrefix(pgurl.RoleOf(url), session+"."):
			moved = pgurl.WithRole(moved, role+strings.TrimPrefix(pgurl.RoleOf(url), session))
		default:
			moved = pgurl.WithRole(moved, role)
		}
	}
	if pgurl.SameAddress(saved, url) { // it keeps its other parameters, and so its protection
		return pgurl.WithRole(pgurl.WithHostChoiceOf(saved, url), pgurl.RoleOf(moved)), isRoleGone
	}
	return moved, isRoleGone
}

// findRole asks the server at url for the role that a login's name means, or "", and for the role of url itself.
func findRole(ctx context.Context, url, name string) (role, session string, err error) {
	db, err := pgstore.Server{DSN: url}.Database()
	if err != nil {
		return "", "", err
	}
	defer func() { _ = db.Close() }() // nothing was written
	const query = `SELECT coalesce((SELECT rolname::text FROM pg_catalog.pg_roles
		WHERE rolcanlogin AND rolname::text IN ($1::text, regexp_replace($1::text, '[.][^.]*$', ''))
		ORDER BY length(rolname) DESC LIMIT 1), ''), session_user::text`
	err = db.QueryRowContext(ctx, query, name).Scan(&role, &session)
	return role, session, err
}

// LeavesAnsweringAddress reports whether the change replaces an address at which the database may still be.
func (a GoalAddress) LeavesAnsweringAddress() bool {
	return a.StillAnswers && !a.IsStandby && !pgurl.SameAddress(a.From, a.To)
}

// choosesHostAsIn reports whether saved has url's target_session_attrs and connect_timeout.
func choosesHostAsIn(saved, url string) bool { return pgurl.WithHostChoiceOf(saved, url) == saved }

// KeepsHookAddress reports whether the hook's new URL differs only in its parameters.
func (c AddressChange) KeepsHookAddress() bool { return pgurl.SameProject(c.hookChange.From, c.Hook) }

// checkLogins tries each new URL once. url is the one that was given.
func (c AddressChange) checkLogins(ctx context.Context, url string) error {
	changes := slices.Clone(c.Goals)
	if c.Hook != "" {
		changes = append(changes, c.hookChange)
	}
	tried := map[string]bool{}
	for _, one := range changes {
		if tried[one.From] || !one.record.isLive {
			continue
		}
		tried[one.From] = true
		if err := one.checkLogin(ctx, url); err != nil {
			return err
		}
	}
	return nil
}

// checkLogin connects as agents and cron do: with the saved password only. A refused login passes unless the old URL
// works, because after a failover the address is recorded before ~/.pgpass has a line for it.
func (a GoalAddress) checkLogin(ctx context.Context, url string) error {
	const code = "selected_store_unreadable"
	const giveOwnURL = "give the hook its own URL at the new address with `loopx-migrate hook --postgres URL --confirm`"
	r := a.record
	home := hook.CurrentUser().Home
	to := pgurl.WithSavedPassword(a.To, home)
	_, err := reconcile.ReadIdentityAt(ctx, r.goal, r.store.Tenant, to)
	isSame := false
	if err == nil {
		isSame, err = reconcile.IsSameDatabase(ctx, r.goal, r.store.Tenant, to, url)
	}
	cause := diagnosis.Of(err)
	switch {
	case isSame, cause.Condition.RefusesClient() && !a.worksAtOldAddress(ctx, home):
		return nil
	case err == nil:
		return failure.Refuse(failure.KindUnreachable, code, "agents would reach another database at %s", a.To).
			WithRemedy(giveOwnURL)
	case cause.IsWrongPassword():
		prefix, _ := pgurl.PasswordLine(a.To)
		return failure.Refuse(failure.KindUnreachable, code,
			"the old address works with ~/.pgpass, but that file has no valid password for the role %s at the new one",
			pgurl.RoleOf(a.To)).WithRemedy("put the line " + prefix + "PASSWORD into ~/.pgpass")
	case cause.Condition.Gone() || cause.Remedy == "":
		cause.Remedy = giveOwnURL
	}
	return failure.Refuse(failure.KindUnreachable, code, "agents could not connect to %s: %s", a.To, diagnosis.Describe(err)).
		WithRemedy(cause.Remedy)
}

func (a GoalAddress) worksAtOldAddress(ctx context.Context, home string) bool {
	from := pgurl.WithSavedPassword(a.From, home)
	if from == "" || !a.StillAnswers {
		return a.StillAnswers
	}
	identity, _ := reconcile.ReadIdentityAt(ctx, a.record.goal, a.record.store.Tenant, from) // a failure has none
	return identity == a.record.store.Identity
}
