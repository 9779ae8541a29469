package pgstore

import (
	"context"
	"errors"
	"strings"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/loopx-project/loopx-migrate/authority"
)

// Reasons for refusing a change to a Goal's fence row. In the transaction that makes the change, the
// functions in sql/migrate.sql compare the caller with the runtime root that owns the Goal.
const (
	// ReasonLedElsewhere: another runtime root owns the Goal.
	ReasonLedElsewhere authority.Reason = "led_elsewhere"
	// ReasonNotLed: the Goal is open and has no owner. It must be adopted first.
	ReasonNotLed authority.Reason = "not_led"
	// ReasonCopy: the database was restored from a dump, and nobody has declared whether it replaces the original.
	ReasonCopy authority.Reason = "database_copy"
	// ReasonOutdated: this runtime root owns the Goal, but its manifest is older than the last change in the server.
	ReasonOutdated authority.Reason = "record_outdated"
)

// ownerErrorPrefix begins the errors that the SQL functions raise when they check the owner. A keyword
// and the owner's name follow it.
const ownerErrorPrefix = functionErrorPrefix + "lead:"

// translateOwnerError turns an error from the server's owner check into a refusal.
func translateOwnerError(err error) error {
	server, is := errors.AsType[*pgconn.PgError](err)
	if !is || !strings.HasPrefix(server.Message, ownerErrorPrefix) {
		return err
	}
	word, name, _ := strings.Cut(strings.TrimPrefix(server.Message, ownerErrorPrefix), ":")
	field := "loopx_migrate_fences.lead"
	switch word {
	case "elsewhere":
		return refuse(authority.ClassConflict, ReasonLedElsewhere, "the Goal is owned by "+name).Field(field)
	case "nobody":
		return refuse(authority.ClassConflict, ReasonNotLed, "no host owns the Goal in the server yet").Field(field)
	case "outdated":
		return refuse(authority.ClassConflict, ReasonOutdated,
			"the manifest is older than the last change in the server").Field("loopx_migrate_fences.epoch")
	case "copy":
		return refuse(authority.ClassConflict, ReasonCopy, "the database is a copy that was restored from a dump").
			Field("loopx_migrate_home.place")
	case "bound":
		return refuse(authority.ClassFailed, ReasonBound, "the role is bound to other tenants").Field("tenant_id")
	case "nothing":
		return authority.Missing()
	}
	return err
}

// queueOwnerCheck queues a query that checks the Goal's owner and reads the fence row. It locks the head
// row first, and then the fence row.
func (s *session) queueOwnerCheck() *Standing {
	now := &Standing{}
	s.queueScan([]any{&now.State, &now.ID}, `SELECT f.state, f.fence_id
		FROM loopx_control_plane.loopx_migrate_lead($1, $2, $3, $4, $5) AS f`,
		s.tenant, s.goal, s.lead.Root, int64(s.lead.Epoch), s.lead.Step)
	return now
}

// Leads checks that this runtime root and role may change the Goal's fence. It returns the refusal that
// such a change would get now, and changes nothing.
func (s *Store) Leads(ctx context.Context) error {
	err := s.runner.withRolledBackTx(ctx, writeTx, func(in *session) error {
		in.options.singleFlush = true
		in.requireTriggers()
		in.queueOwnerCheck()
		err := in.flush(ctx)
		if code := sqlStateOf(err); in.identity != "" && (code == codeNoPrivilege || code == codeUndefinedFunction) {
			err = refuse(authority.ClassConflict, ReasonNotInstalled,
				"this role may not fence or move a Goal here").Because(err)
		}
		return err
	})
	return s.wrapError("lead", err, defaultReadError)
}

// Had reports whether id is one of the database's former identities.
func (s *Store) Had(ctx context.Context, id authority.Identity) (had bool, err error) {
	err = s.runner.withRolledBackTx(ctx, snapshotTx, func(in *session) error {
		return in.queryRow(ctx, []any{&had}, "SELECT EXISTS (SELECT 1 FROM loopx_control_plane.loopx_migrate_identities WHERE store_identity = $1)", string(id))
	})
	return had, s.wrapError("identity", err, defaultReadError)
}

// Aside returns the quarantine id under which the Goal's rows were last set aside under its current
// fence, or "" if there is none. The rows stay in quarantine until BringBack.
func (s *Store) Aside(ctx context.Context) (id string, err error) {
	err = s.runner.withRolledBackTx(ctx, snapshotTx, func(in *session) error {
		return in.queryRow(ctx, []any{&id}, `SELECT coalesce((SELECT q.quarantine_id
			FROM loopx_control_plane.loopx_migrate_quarantine AS q JOIN loopx_control_plane.loopx_migrate_fences AS f
				USING (tenant_id, goal_id, fence_id)
			WHERE q.tenant_id = $1 AND q.goal_id = $2 AND q.restored_at IS NULL ORDER BY q.moved_at DESC LIMIT 1), '')`,
			s.options.Tenant, s.options.GoalID)
	})
	return id, s.wrapError("quarantine", err, defaultReadError)
}

// Claim makes the runtime root in Options.Lead the owner of a Goal that has no owner, or that this root
// owns with an outdated manifest. It fails with ClassMissing if the Goal does not exist.
//
// If another root owns the Goal, Claim fails with ReasonLedElsewhere unless take is set. Taking a Goal
// requires the role that owns the tables. No step may be unfinished, except one under the fence that
// Lead.Step names.
func (s *Store) Claim(ctx context.Context, take bool) error {
	lead := s.options.Lead
	if take {
		return s.callAdoptFunction(ctx, "take lead", "take($1, $2, $3, $4, '', TRUE, $5)", lead.Root, lead.Name, lead.Step)
	}
	return s.callAdoptFunction(ctx, "claim lead", "claim($1, $2, $3, $4, '')", lead.Root, lead.Name)
}

// Confirm tells the server that the manifest has recorded the last change of an open Goal. The server
// stores the next step that the manifest names, so any copy of the manifest from before that change
// becomes outdated.
func (s *Store) Confirm(ctx context.Context) error {
	err := s.runner.withWriteTx(ctx, writeTx, "confirm lead", func(_ context.Context, in *session) error {
		in.queueFenceUpdate(Standing{State: FenceOpen}, ifSame)
		return nil
	})
	return s.wrapError("lead", translateAmbiguousCommit(err, "it is not known whether the server has the record"), defaultWriteError)
}

// AdoptRows seals the unsealed rows with their current content. Their seals are marked as adopted.
func (s *Store) AdoptRows(ctx context.Context) error {
	return s.callAdoptFunction(ctx, "adopt rows", "adopt($1, $2)")
}

func (s *Store) callAdoptFunction(ctx context.Context, label, function string, args ...any) error {
	if s.options.Mode != ReadWrite {
		return s.wrapError("adopt", authority.ReadOnly(), defaultWriteError)
	}
	err := s.runner.withWriteTx(ctx, longWriteTx, label, func(ctx context.Context, in *session) error {
		in.requireTriggers()
		var number int64
		return in.queryRow(ctx, []any{&number}, "SELECT loopx_control_plane.loopx_migrate_"+function, append([]any{in.tenant, in.goal}, args...)...)
	})
	return s.wrapError("adopt", translateAmbiguousCommit(err, "it is not known whether this was done; run the same command again to find out"), defaultWriteError)
}
