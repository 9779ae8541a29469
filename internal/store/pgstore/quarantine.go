package pgstore

import (
	"context"
	"errors"
	"regexp"
	"strings"
	"sync"

	"github.com/jackc/pgx/v5"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/store/driver"
)

// SetAside moves the Goal from LoopX's tables to the quarantine in one transaction, and returns its
// quarantine id. The Goal must be fenced, or a candidate, under fenceID. A repeated call returns the same
// id.
//
// A fenced Goal stays fenced until a candidate is created for it, so that remaining writers keep failing.
// Setting that candidate aside fences the Goal again. After any other candidate, the fence row is open and
// has no owner. SetAside fails with ClassMissing if there is nothing to move and nothing was moved earlier.
func (s *Store) SetAside(ctx context.Context, fenceID string) (string, error) {
	id, err := s.callQuarantineFunction(ctx, "set aside", fenceID, setAsideFunction, fenceID)
	if sqlStateOf(err) == codeUndefinedFunction {
		err = refuse(authority.ClassFailed, ReasonNotInstalled, "the database has the objects of an earlier release; run pg install").Because(err)
	}
	return id, s.wrapError("quarantine", err, defaultWriteError)
}

const (
	setAsideFunction  = "loopx_migrate_set_aside"
	bringBackFunction = "loopx_migrate_bring_back"
)

// refenceCandidateSQL fences a candidate that took the place of a fenced Goal. Other hosts may still select that
// Goal, and would start a second history if its fence row were opened.
const refenceCandidateSQL = `SELECT loopx_control_plane.loopx_migrate_turn($1, $2, 'fenced', $3, $4, $5, $6, $7)
	FROM loopx_control_plane.loopx_migrate_lead($1, $2, $4, $6, $7) AS f
	WHERE f.state = 'candidate' AND f.fence_id = $3
		AND EXISTS (SELECT 1 FROM loopx_control_plane.authority_heads AS h WHERE h.tenant_id = $1 AND h.goal_id = $2)
		AND EXISTS (SELECT 1 FROM loopx_control_plane.loopx_migrate_quarantine AS q
			WHERE q.tenant_id = $1 AND q.goal_id = $2 AND q.state = 'fenced')`

// restoreEarlierFenceSQL replaces a fence whose own rows are in the quarantine with the fence of the copy that is
// to be brought back. The server brings a copy back only under its own fence.
const restoreEarlierFenceSQL = `SELECT loopx_control_plane.loopx_migrate_turn($1, $2, 'fenced', q.fence_id, $4, $5, $6, $7)
	FROM loopx_control_plane.loopx_migrate_lead($1, $2, $4, $6, $7) AS f
		JOIN loopx_control_plane.loopx_migrate_quarantine AS q USING (tenant_id, goal_id)
	WHERE q.quarantine_id = $3 AND q.restored_at IS NULL AND q.state = 'fenced' AND f.state = 'fenced'
		AND EXISTS (SELECT 1 FROM loopx_control_plane.loopx_migrate_quarantine AS later
			WHERE later.tenant_id = $1 AND later.goal_id = $2 AND later.fence_id = f.fence_id AND later.restored_at IS NULL)`

// fenceChangeBefore has the statement that precedes each function in its transaction.
var fenceChangeBefore = map[string]string{setAsideFunction: refenceCandidateSQL, bringBackFunction: restoreEarlierFenceSQL}

var _ driver.QuarantineLister = (*Store)(nil)

// ListQuarantine returns the quarantine id and the fence id of each fenced copy of the Goal in the quarantine. A copy
// under the Goal's current fence comes first, and then the newest.
func (s *Store) ListQuarantine(ctx context.Context) (quarantineIDs, fenceIDs []string, err error) {
	err = s.runner.withRolledBackTx(ctx, snapshotTx, func(in *session) error {
		quarantineIDs = nil
		fenceIDs = nil
		in.queueQueryWithVisitor(func(values [][]byte) error {
			quarantineIDs = append(quarantineIDs, string(values[0]))
			fenceIDs = append(fenceIDs, string(values[1]))
			return nil
		}, `SELECT q.quarantine_id, q.fence_id
			FROM loopx_control_plane.loopx_migrate_quarantine AS q JOIN loopx_control_plane.loopx_migrate_fences AS f USING (tenant_id, goal_id)
			WHERE q.tenant_id = $1 AND q.goal_id = $2 AND q.state = 'fenced' AND q.restored_at IS NULL
			ORDER BY q.fence_id = f.fence_id DESC, q.moved_at DESC`, in.tenant, in.goal)
		return in.flush(ctx)
	})
	return quarantineIDs, fenceIDs, s.wrapError("quarantine", err, defaultReadError)
}

// BringBack moves a quarantined Goal back to LoopX's tables, where the Goal must be empty. It restores
// the fence state and fence id from the time of SetAside, and returns that fence id. It does nothing if
// the Goal was already brought back. A fence that a later SetAside has left is replaced.
func (s *Store) BringBack(ctx context.Context, quarantineID string) (string, error) {
	id, err := s.callQuarantineFunction(ctx, "bring back", quarantineID, bringBackFunction, quarantineID)
	return id, s.wrapError("quarantine", err, defaultWriteError)
}

// callQuarantineFunction calls one of the SQL functions that move a Goal. They are idempotent, so an
// unanswered COMMIT is resolved by calling the function once more.
func (s *Store) callQuarantineFunction(ctx context.Context, label, id, function, argument string) (string, error) {
	if err := authority.CheckFenceID(id); err != nil {
		return "", err
	}
	if s.options.Mode != ReadWrite {
		return "", authority.ReadOnly()
	}
	for settling := false; ; settling = true {
		var result *string
		err := s.runner.withWriteTx(ctx, longWriteTx, label, func(ctx context.Context, in *session) error {
			if !in.installed {
				in.requireTriggers()
			}
			in.queue(fenceChangeBefore[function], in.tenant, in.goal, id, in.lead.Root, in.lead.Name, int64(in.lead.Epoch), in.lead.Step)
			in.queueScan([]any{&result}, "SELECT loopx_control_plane."+function+"($1, $2, $3, $4, $5, $6, $7)",
				in.tenant, in.goal, argument, in.lead.Root, in.lead.Name, int64(in.lead.Epoch), in.lead.Step)
			return in.queryRow(ctx, []any{&in.epoch}, `SELECT f.epoch FROM loopx_control_plane.loopx_migrate_fences AS f
				WHERE f.tenant_id = $1 AND f.goal_id = $2`, in.tenant, in.goal)
		})
		if _, unknown := errors.AsType[*ambiguousCommitError](err); unknown && !settling {
			continue
		}
		if class, _ := authority.DraftReason(err); err != nil && class == "" && settling {
			return "", refuse(authority.ClassAmbiguous, authority.ReasonOutcomeUnknown, "it is not known whether the goal was moved; run the same command again to find out").Because(err)
		}
		if err == nil && result == nil {
			return "", authority.Missing()
		}
		if err != nil {
			return "", err
		}
		return *result, nil
	}
}

// quarantineIDPattern matches the ids that SetAside returns. They must be checked because they are
// spliced into SQL text.
var quarantineIDPattern = sync.OnceValue(func() *regexp.Regexp { return regexp.MustCompile(`^[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}$`) })

func checkQuarantine(id string, mode Mode) error {
	switch {
	case id == "":
		return nil
	case mode != ReadOnly:
		return authority.ReadOnly()
	case !quarantineIDPattern().MatchString(id):
		return violation("a quarantine id is a UUID in lowercase").Field("quarantine_id")
	}
	return nil
}

// quarantineTables maps each table to the name suffix of its copy in the quarantine.
var quarantineTables = map[string]string{
	"authority_heads": "heads", "authority_commits": "commits", "authority_checkpoints": "checkpoints", "authority_events": "events",
	"authority_receipts": "receipts", "loopx_migrate_seals": "seals",
}

// redirectToQuarantine makes the session's queries read a quarantined copy. It replaces each table with a
// subquery, so every query must give its tables an alias.
func (s *session) redirectToQuarantine(id string) {
	if !s.installed {
		s.requireTriggers()
	}
	var kept bool
	s.queueScan([]any{&kept}, `SELECT q.restored_at IS NULL FROM loopx_control_plane.loopx_migrate_quarantine AS q
		WHERE q.quarantine_id = $1 AND q.tenant_id = $2 AND q.goal_id = $3`, id, s.tenant, s.goal)
	s.queueCheck(func() error {
		if kept {
			return nil
		}
		return refuse(authority.ClassMissing, "", "nothing is set aside under that id").Field("loopx_migrate_quarantine.quarantine_id")
	})
	var names []string
	for table, copied := range quarantineTables {
		names = append(names, "loopx_control_plane."+table+" AS",
			"(SELECT * FROM loopx_control_plane.loopx_migrate_quarantine_"+copied+" WHERE quarantine_id = '"+id+"') AS")
	}
	s.tables = strings.NewReplacer(names...)
}

func (s *session) rewriteQuery(text string) string {
	text = strings.Replace(text, v1ColumnsPlaceholder, v1ColumnsByFormat[s.format], 1)
	if s.tables == nil {
		return text
	}
	return s.tables.Replace(text)
}

// LastSeal returns the newest seal and its cursor, or zero values if there is none. Once an audit has
// verified the chain of seals, this seal covers every row.
func (s *Store) LastSeal(ctx context.Context) (authority.Cursor, authority.Digest, error) {
	var cursor int64
	var made []byte
	err := s.runner.withRolledBackTx(ctx, snapshotTx, func(in *session) error {
		err := in.queryRow(ctx, []any{&cursor, &made}, `SELECT s.cursor, s.seal FROM loopx_control_plane.loopx_migrate_seals AS s
			WHERE s.tenant_id = $1 AND s.goal_id = $2 ORDER BY s.cursor DESC LIMIT 1`, s.options.Tenant, s.options.GoalID)
		if errors.Is(err, pgx.ErrNoRows) {
			return nil
		}
		return err
	})
	var seal authority.Digest
	copy(seal[:], made)
	return authority.Cursor(cursor), seal, s.wrapError("audit", err, defaultReadError)
}

// Versions returns a fingerprint of the committed rows, without reading their values. Editing, removing
// or adding a row changes it, even if triggers are bypassed, because PostgreSQL writes an edited row anew
// with a later transaction id.
func (s *Store) Versions(ctx context.Context) (mark string, err error) {
	err = s.runner.withRolledBackTx(ctx, txOptions{singleFlush: true, silenceLimit: historyWait}, func(in *session) error {
		tables := []string{"commits", "events", "receipts"}
		if in.format == FormatV1 {
			tables = append(tables, "checkpoints")
		}
		for _, table := range tables {
			var rows, written string
			in.queueScan([]any{&rows, &written}, `SELECT count(*)::text, coalesce(sum(t.xmin::text::bigint), 0)::text
				FROM loopx_control_plane.authority_`+table+` AS t WHERE t.tenant_id = $1 AND t.goal_id = $2`, in.tenant, in.goal)
			in.queueCheck(func() error {
				mark += rows + " " + table + " " + written + ", "
				return nil
			})
		}
		return nil
	})
	return strings.TrimSuffix(mark, ", "), s.wrapError("versions", err, defaultReadError)
}

// RecallCandidate turns a released Goal back into a candidate, so that only the importer can write to it.
// A Goal that is fenced or a candidate under the same id is accepted with any head. Under another id the
// error is ReasonFenceHeld.
//
// An open Goal must still have the expected head, with which it was released. Otherwise it has taken
// commits and is in use as an authority, possibly by the runtime root that this one was copied from.
// RecallCandidate then fails with ClassConflict and ReasonGoalLive, and changes nothing.
func (s *Store) RecallCandidate(ctx context.Context, candidateID string, expected authority.Applied) error {
	return s.changeFence(ctx, "recall candidate", fenceChange{id: candidateID, to: FenceCandidate,
		allow: func(now Standing, head authority.Applied) error {
			if now.State == FenceOpen && head != expected {
				return goalLiveError(head)
			}
			return nil
		}})
}

// FenceCandidateOf fences a candidate, or a released Goal, under the candidate's id, so that not even the
// importer can write. It does nothing if the Goal is already fenced. As in RecallCandidate, an open Goal
// must still end at the cursor at which it was released. Under another id the error is ReasonFenceHeld.
func (s *Store) FenceCandidateOf(ctx context.Context, candidateID string, released authority.Cursor) error {
	return s.changeFence(ctx, "fence candidate", fenceChange{id: candidateID, to: FenceEngaged,
		allow: func(now Standing, head authority.Applied) error {
			if now.State == FenceOpen && head.Cursor != released {
				return goalLiveError(head)
			}
			return nil
		}})
}

// goalLiveError is the refusal to take an open Goal out of use after it has taken commits.
func goalLiveError(head authority.Applied) error {
	live := refuse(authority.ClassConflict, ReasonGoalLive,
		"the goal is open and its head is not the one it was released with").
		Field("authority_heads.provider_revision").At(uint64(head.Cursor))
	live.Made.Current = head
	return live
}
