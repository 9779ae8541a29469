package rehearsal

import (
	"context"
	"errors"
	"net/url"
	"slices"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/goal/storeops"
	"github.com/loopx-project/loopx-migrate/internal/loopx/storecheck"
	"github.com/loopx-project/loopx-migrate/internal/store/driver"
)

// adapterRole names both the ordinary role of LoopX's PostgreSQL adapter and the database that it owns.
const adapterRole = "loopx_adapter"

// adapterDatabase is a database of the private server that has LoopX's schema and nothing of this program's.
// Its fields are URLs.
type adapterDatabase struct{ asRole, asAdmin string }

// checkLoopXSchema has LoopX install its schema in a new database, and puts the rows of the arm's copies there for
// the adapter's checks. If that cannot be done, those checks run on the schema of pg install. differs reports that
// LoopX's installation is at fault.
func (r *run) checkLoopXSchema(ctx context.Context, runner *storecheck.Runner, a *arm) (differs bool, err error) {
	differs, err = r.installLoopXSchema(ctx, runner, a)
	if unavailable, is := errors.AsType[*storecheck.UnavailableError](err); is {
		r.adapterDatabase = nil
		r.addUnchecked(r.describeUncheckedSchema(r.shareableMessage(unavailable.Why, "it cannot be installed here")))
		return false, ctx.Err()
	}
	return differs, err
}

func (r *run) installLoopXSchema(ctx context.Context, runner *storecheck.Runner, a *arm) (differs bool, err error) {
	t := a.afterWorkload
	if !r.Server.private {
		return false, &storecheck.UnavailableError{Why: givenServerGetsNoSchema}
	}
	if why := t.storeCodeProblem(); why != "" {
		return false, &storecheck.UnavailableError{Why: why}
	}
	if err := r.createAdapterDatabase(ctx); err != nil {
		return false, &storecheck.UnavailableError{Why: "no database could be created for it: " + failure.FirstLine(err)}
	}
	result, err := r.withDatabase(t.describeStore(), func(store storecheck.Store) (storecheck.Result, error) {
		return runner.InstallSchema(ctx, t.storeSession(store), store)
	})
	if err != nil {
		return false, err
	}
	r.addStoreVerdict(checkStoreSchema, byLoopX, a.name, result)
	if result.Difference != nil {
		return true, nil
	}
	if err := r.fillAdapterDatabase(ctx, a); err != nil {
		return false, &storecheck.UnavailableError{Why: "it does not take the migrated rows: " + failure.FirstLine(err)}
	}
	return false, nil
}

func (r *run) createAdapterDatabase(ctx context.Context) (err error) {
	at, err := url.Parse(r.Server.URL)
	if err != nil || at.Scheme == "" {
		return errors.New("the server's address is not a URL")
	}
	server, err := r.Database(r.Server.URL)
	if err != nil {
		return err
	}
	defer storeops.Closing(server, &err)
	statements := []string{
		"CREATE ROLE " + adapterRole + " LOGIN",
		"CREATE DATABASE " + adapterRole + " OWNER " + adapterRole,
		// Nothing is timed there, and no crash is tried.
		"ALTER DATABASE " + adapterRole + " SET synchronous_commit = off",
	}
	for _, statement := range statements {
		if _, err := server.ExecContext(ctx, statement); err != nil {
			return err
		}
	}
	at.Path = "/" + adapterRole
	asAdmin := at.String()
	at.User = url.User(adapterRole)
	r.adapterDatabase = &adapterDatabase{asRole: at.String(), asAdmin: asAdmin}
	return nil
}

func (r *run) fillAdapterDatabase(ctx context.Context, a *arm) error {
	for _, t := range []*trial{a.afterWorkload, a.beforeWorkload} {
		if err := r.importIntoAdapterDatabase(ctx, r.storeRef(t.at, t.kind, driver.AccessReadOnly)); err != nil {
			return err
		}
	}
	return nil
}

// importIntoAdapterDatabase commits a tenant's history again, since that database may have the other format. The bulk
// import of a migration would need this program's tables there.
func (r *run) importIntoAdapterDatabase(ctx context.Context, from driver.Ref) (err error) {
	to := from
	to.Server = r.adapterDatabase.asAdmin
	to.Access = driver.AccessWrite
	target, err := r.Stores.Open(ctx, to)
	if err != nil {
		return err
	}
	defer storeops.Closing(target, &err)
	var last authority.Applied
	commit := func(row authority.Row) (err error) {
		last, err = target.Commit(ctx, authority.CommitRequest{
			Expected:    last.Revision,
			OperationID: row.OperationID,
			Events:      row.Events,
			Projection:  slices.Clone(row.Projection), // the store keeps it, and the audit reuses its buffer
			Receipts:    row.Receipts,
		})
		return err
	}
	return (&storeops.Goal{Stores: r.Stores}).With(ctx, from, func(source authority.History) error {
		_, err := source.Audit(ctx, nil, commit)
		return err
	})
}

// readAdapterDatabase passes a view of a Goal in the adapter's database to use.
func (r *run) readAdapterDatabase(ctx context.Context, tenant, goal string, use func(storecheck.View) error) error {
	ref := driver.Ref{
		Kind:   authority.KindPostgreSQL,
		Server: r.adapterDatabase.asAdmin,
		Tenant: tenant,
		Goal:   goal,
		Access: driver.AccessReadOnly,
	}
	return (&storeops.Goal{Stores: r.Stores}).With(ctx, ref, func(store authority.History) error {
		identity, err := store.Identity(ctx)
		if err != nil {
			return err
		}
		head, err := store.Load(ctx)
		if err != nil {
			return err
		}
		lineage := authority.Lineage{
			Identity: identity,
			End:      authority.Bookmark{Cursor: head.Cursor, Revision: head.Revision},
		}
		return use(unsealedView{store, lineage})
	})
}

// unsealedView reads rows without an audit, which needs the seals that pg install adds.
type unsealedView struct {
	authority.Reader
	lineage authority.Lineage
}

// Lineage has only the identity and the last commit.
func (v unsealedView) Lineage() authority.Lineage { return v.lineage }
