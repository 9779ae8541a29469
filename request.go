package migrate

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"slices"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/engine/cutover"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/failure/hold"
	"github.com/loopx-project/loopx-migrate/internal/goal/request"
	"github.com/loopx-project/loopx-migrate/internal/goal/stores"
	"github.com/loopx-project/loopx-migrate/internal/postgres/pgurl"
	"github.com/loopx-project/loopx-migrate/internal/store/storename"
	"github.com/loopx-project/loopx-migrate/manifest"
	"github.com/loopx-project/loopx-migrate/rehearsal"
)

// Request is a command with its arguments. Its main fields:
//
//	Command         string         Cutover, Rollback, Resume, Abort, or a stage such as Freeze; required
//	To              Target         where a new migration goes
//	Accept          []Acceptance   the holds that are accepted
//	MaxStall        time.Duration  the downtime after which a move is undone; if zero, a cutover chooses one
//	WritersStopped  bool           for Markdown: you have stopped every writer that ignores the fence
//	HandoffMode     string         for Markdown: "soft_claim", "hard_lease", or "auto" for the suggested one
//	Wait            time.Duration  for Markdown: how long to wait for active leases
//	Demand.File     string         the result file of Goal.Rehearse, which a move to PostgreSQL asks for
type Request = request.Request

// Target is the store that a migration goes to. Its main fields:
//
//	Kind            authority.Kind  File, SQLite or PostgreSQL; alone it means LoopX's default location
//	Server, Tenant  string          for PostgreSQL; the defaults are those of the Options
type Target = request.Target

// Acceptance lets a request proceed despite a hold. Its main fields:
//
//	Hold, Record   string  the hold's Code and Record; without Record, all holds with that code
//	Reason, Owner  string  why (required), and who accepts it (by default the system user)
type Acceptance = manifest.Accepted

// The usual values of Request.Command.
const (
	Cutover  = request.CommandCutover
	Rollback = request.CommandRollback
	Resume   = request.CommandResume
	Abort    = request.CommandAbort
)

// The values of Request.Command that run a [Cutover] stage by stage, in this order. Only Freeze needs Request.To.
const (
	Freeze  = request.CommandFreeze
	Import  = request.CommandImport
	Compare = request.CommandCompare
	Promote = request.CommandPromote
)

// The values of Request.Command that repair or administer a Goal, as the commands of those names do.
const (
	Adopt       = request.CommandAdopt
	Project     = cutover.CommandProject
	Grant       = request.CommandGrant
	Revoke      = request.CommandRevoke
	UpgradeHead = request.CommandUpgradeHead
	Rebind      = request.CommandRebind
)

// The values of Target.Kind. Only a [Cutover] can go to Markdown.
const (
	File       = authority.KindFile
	SQLite     = authority.KindSQLite
	PostgreSQL = authority.KindPostgreSQL
	Markdown   = authority.KindLegacy
)

// ParseTarget parses a target in the syntax of --to: the name of a kind of store, or a store's URL.
func (g *Goal) ParseTarget(text string) (Target, error) {
	if _, named := storename.ParseKind(text); named || text == "" {
		return g.completeTarget(Target{Kind: authority.Kind(text)})
	}
	if storename.IsMarkdown(text) {
		return Target{}, failure.Refuse(failure.KindUsage, "store_url_invalid",
			"a Markdown file cannot be a target: `cutover --to markdown` exports the Goal to its own state file")
	}
	at, err := stores.Parse(text)
	if err = cmp.Or(err, hold.Selectable(at.Kind)); err != nil {
		return Target{}, failure.Ensure(err)
	}
	if at.Server != "" {
		return Target{Kind: at.Kind, Server: at.Server, Tenant: g.Flow.Tenant}, nil
	}
	place := g.Flow.Place
	ref, err := at.Ref(place.GoalID(), &place)
	if ref.Path == place.Database() || ref.Path == place.Journal() {
		ref.Path = "" // the default location, however it was spelled
	}
	return Target{Kind: at.Kind, Path: ref.Path}, failure.Ensure(err)
}

func (g *Goal) completeTarget(t Target) (Target, error) {
	if kind, named := storename.ParseKind(string(t.Kind)); named {
		t.Kind = kind
	}
	if t.Kind != PostgreSQL {
		if t.Server != "" || t.Tenant != "" {
			return t, failure.Refuse(failure.KindUsage, "flag_without_effect", "only a PostgreSQL target has a server and a tenant")
		}
		return t, nil
	}
	t.Server, t.Tenant = cmp.Or(pgurl.Conceal(t.Server), g.Flow.Server), cmp.Or(t.Tenant, g.Flow.Tenant)
	if t.Server == "" {
		return t, failure.Refuse(failure.KindUsage, "store_url_invalid",
			"no PostgreSQL server is configured: set LOOPX_MIGRATE_POSTGRES to its URL, which may have a password, or give --to postgres://HOST/DATABASE without one")
	}
	return t, stores.CheckServerURL(t.Server)
}

// completeRequest fills in the defaults of a request and validates it.
func (g *Goal) completeRequest(r Request) (_ Request, err error) {
	if r.To, err = g.completeTarget(r.To); err != nil {
		return r, err
	}
	switch {
	case r.To != Target{} && slices.Contains([]string{Rollback, Abort, Resume, Promote}, r.Command):
		return r, failure.Refuse(failure.KindUsage, "flag_without_effect", "%s takes no target; the manifest names both stores", r.Command)
	case !storename.KeepsHistory(r.To.Kind) && r.Command != Cutover:
		return r, failure.Refuse(failure.KindUsage, "store_url_invalid",
			"Markdown files cannot be a target of %s: `cutover --to markdown` exports a Goal to them", r.Command)
	case r.Command == request.CommandGrant:
		if r.Principal, err = manifest.ParsePrincipal(r.Principal); err != nil {
			return r, err
		}
	}
	if r.Demand.Rehearsed == nil {
		if r.Demand.Rehearsed, err = rehearsal.Read(r.Demand.File); err != nil {
			return r, err
		}
	}
	r.Accept = slices.Clone(r.Accept)
	for i, a := range r.Accept {
		if a.Reason == "" {
			return r, failure.Refuse(failure.KindUsage, "acceptance_unowned", "accepting the hold %s needs a reason", a.Hold)
		}
		r.Accept[i].Owner = cmp.Or(a.Owner, g.Flow.Principal)
	}
	r = withOperationID(r)
	return r, g.Flow.Validate(r)
}

// withOperationID gives a preview the id by which its execution can be repeated.
func withOperationID(r Request) Request {
	if r.OperationID == "" && !r.Execute {
		r.OperationID = fmt.Sprintf("op-%016x", rand.Uint64())
	}
	return r
}
