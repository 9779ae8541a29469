package pgstore

import (
	"context"
	"errors"
	"strings"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/loopx-project/loopx-migrate/authority"
)

// Who may change a Goal's standing. The functions of sql/migrate.sql compare the caller with the
// runtime root that leads the Goal, in the transaction that makes the change.
const (
	// ReasonLedElsewhere: another runtime root leads the Goal.
	ReasonLedElsewhere authority.Reason = "led_elsewhere"
	// ReasonNotLed: the Goal is open and nobody leads it; it has to be adopted first.
	ReasonNotLed authority.Reason = "not_led"
	// ReasonCopy: the database was restored from a dump, and nobody said whether it takes the place of
	// the one it was made of.
	ReasonCopy authority.Reason = "database_copy"
	// ReasonOutdated: this root leads the Goal, and its record is from before the last change.
	ReasonOutdated authority.Reason = "record_outdated"
)

// ownerErrorPrefix starts the messages of functions that compare the lead: a word, and who leads.
const ownerErrorPrefix = functionErrorPrefix + "lead:"

// translateOwnerError turns the answer of a function that compared the lead into a refusal.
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
			"the record is from before the last change in the server").Field("loopx_migrate_fences.epoch")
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

// queueOwnerCheck reads the fence row for who leads the Goal, and locks it behind the head row.
func (s *session) queueOwnerCheck() *Standing {
	now := &Standing{}
	s.queueScan([]any{&now.State, &now.ID}, `SELECT f.state, f.fence_id
		FROM loopx_control_plane.loopx_migrate_lead($1, $2, $3, $4, $5) AS f`,
		s.tenant, s.goal, s.lead.Root, int64(s.lead.Epoch), s.lead.Step)
	return now
}

// Leads refuses what any change of who may write would be refused for now. It changes nothing.
func (s *Store) Leads(ctx context.Context) error {
	err := s.runner.withReadTx(ctx, writeTx, func(in *session) error {
		in.options.singleFlush = true
		in.requireTriggers()
		in.queueOwnerCheck()
		err := in.flush(ctx)
		if code := sqlStateOf(err); in.identity != "" && (code == codeNoPrivilege || code == codeUndefinedFunction) {
			err = refuse(authority.ClassConflict, ReasonNotInstalled,
				"this role may not fence or move a goal here; run pg install with it as --operator-role").Because(err)
		}
		return err
	})
	return s.wrapError("lead", err, defaultReadError)
}

// Had reports whether the database had an identity before it was given its present one.
func (s *Store) Had(ctx context.Context, id authority.Identity) (had bool, err error) {
	err = s.runner.withReadTx(ctx, snapshotTx, func(in *session) error {
		return in.queryRow(ctx, []any{&had}, "SELECT EXISTS (SELECT 1 FROM loopx_control_plane.loopx_migrate_identities WHERE store_identity = $1)", string(id))
	})
	return had, s.wrapError("identity", err, defaultReadError)
}

// Aside is the id under which the rows of an empty place were set aside last, empty for none. They stay
// there until somebody brings them back.
func (s *Store) Aside(ctx context.Context) (id string, err error) {
	err = s.runner.withReadTx(ctx, snapshotTx, func(in *session) error {
		return in.queryRow(ctx, []any{&id}, `SELECT coalesce((SELECT q.quarantine_id
			FROM loopx_control_plane.loopx_migrate_quarantine AS q JOIN loopx_control_plane.loopx_migrate_fences AS f
				USING (tenant_id, goal_id, fence_id)
			WHERE q.tenant_id = $1 AND q.goal_id = $2 AND q.restored_at IS NULL ORDER BY q.moved_at DESC LIMIT 1), '')`,
			s.options.Tenant, s.options.GoalID)
	})
	return id, s.wrapError("quarantine", err, defaultReadError)
}

// Claim makes the root of the Options lead a Goal that nobody leads, or that it leads with an older
// record. ReasonLedElsewhere where another one does, unless it is taken from that one, as the owner of
// the tables, and while no step is unfinished but one under the fence that the Lead's Step names. ClassMissing where there is no such Goal.
func (s *Store) Claim(ctx context.Context, take bool) error {
	lead := s.options.Lead
	if take {
		return s.callAdoptFunction(ctx, "take lead", "take($1, $2, $3, $4, '', TRUE, $5)", lead.Root, lead.Name, lead.Step)
	}
	return s.callAdoptFunction(ctx, "claim lead", "claim($1, $2, $3, $4, '')", lead.Root, lead.Name)
}

// Confirm tells the server that the record has the last change of an open Goal: it takes the step that
// the record names next. A clone of the record from before that change is outdated from then on.
func (s *Store) Confirm(ctx context.Context) error {
	err := s.runner.withWriteTx(ctx, writeTx, "confirm lead", func(_ context.Context, in *session) error {
		in.queueFenceUpdate(Standing{State: FenceOpen}, ifSame)
		return nil
	})
	return s.wrapError("lead", translateAmbiguousCommit(err, "it is not known whether the server has the record"), defaultWriteError)
}

// AdoptRows seals the rows that have no seal, as they stand. Their seals say that they were adopted.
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
