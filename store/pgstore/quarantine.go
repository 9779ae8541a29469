package pgstore

import (
	"context"
	"errors"
	"regexp"
	"strings"
	"sync"

	"github.com/jackc/pgx/v5"

	"github.com/loopx-project/loopx-migrate/authority"
)

// SetAside moves the Goal, which must be fenced or a candidate under this fence id, out of
// LoopX's tables into the quarantine beside them, in one transaction, and returns the id it
// is kept under. Called again it returns the same id. A candidate's place is open
// afterwards; that of a fenced Goal stays fenced, so that whoever still writes there goes
// on failing, until a candidate is created there. ClassMissing when there is nothing to
// set aside and nothing was.
func (s *Store) SetAside(ctx context.Context, fenceID string) (string, error) {
	id, err := s.callQuarantineFunction(ctx, "set aside", fenceID, "loopx_migrate_set_aside", fenceID)
	if sqlStateOf(err) == codeUndefinedFunction {
		err = refuse(authority.ClassFailed, ReasonNotInstalled, "the database has the objects of an earlier release; run pg install").Because(err)
	}
	return id, s.wrapError("quarantine", err, defaultWriteError)
}

// BringBack moves what was set aside back to its place, which must be empty; it stands
// there in the state, and under the fence id, that it was set aside with. Brought back
// already, there is nothing to do. It returns that fence id.
func (s *Store) BringBack(ctx context.Context, quarantineID string) (string, error) {
	id, err := s.callQuarantineFunction(ctx, "bring back", quarantineID, "loopx_migrate_bring_back", quarantineID)
	return id, s.wrapError("quarantine", err, defaultWriteError)
}

// callQuarantineFunction runs a function of ours that returns the same when it is called again, so that a
// COMMIT without an answer is settled by calling it once more.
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
			in.queueScan([]any{&result}, "SELECT loopx_control_plane."+function+"($1, $2, $3, $4, $5, $6, $7)",
				in.tenant, in.goal, argument, in.lead.Root, in.lead.Name, int64(in.lead.Epoch), in.lead.Step)
			return in.queryRow(ctx, []any{&in.epoch}, `SELECT f.epoch FROM loopx_control_plane.loopx_migrate_fences AS f
				WHERE f.tenant_id = $1 AND f.goal_id = $2`, in.tenant, in.goal)
		})
		var unknown *ambiguousCommitError
		if errors.As(err, &unknown) && !settling {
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

// quarantineIDPattern is the form of the ids that SetAside gives: they stand in SQL text.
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

// quarantineTables are the tables that have a copy in the quarantine, and its name.
var quarantineTables = map[string]string{
	"authority_heads": "heads", "authority_commits": "commits", "authority_checkpoints": "checkpoints", "authority_events": "events",
	"authority_receipts": "receipts", "loopx_migrate_seals": "seals",
}

// redirectToQuarantine makes the queries of the session read what was set aside. Each of them gives
// its tables an alias, as a subquery needs one.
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

// LastSeal is the newest seal and its cursor, zero values when there is none. Together
// with an audit, which proves that the seals chain up to it, it stands for every row.
func (s *Store) LastSeal(ctx context.Context) (authority.Cursor, authority.Digest, error) {
	var cursor int64
	var made []byte
	err := s.runner.withReadTx(ctx, snapshotTx, func(in *session) error {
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

// Versions is a mark of the rows that were committed. Whoever edits, removes or adds one changes it, whatever triggers he
// passes: PostgreSQL writes an edited row anew, under a later transaction. No value of a row is read for it.
func (s *Store) Versions(ctx context.Context) (mark string, err error) {
	err = s.runner.withReadTx(ctx, txOptions{singleFlush: true, silenceLimit: historyWait}, func(in *session) error {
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

// RecallCandidate makes a Goal that was released as a candidate one again: from then on only
// the importer writes to it. One that is fenced or a candidate under the same id becomes or
// stays one whatever its head is. An open Goal must have the expected head, which is the one
// it was released with: with any other it took commits and is somebody's authority, maybe
// that of the runtime root this one is a copy of. That is ClassConflict with ReasonGoalLive
// and changes nothing. A place that another id holds is ReasonFenceHeld.
func (s *Store) RecallCandidate(ctx context.Context, candidateID string, expected authority.Applied) error {
	return s.changeFence(ctx, "recall candidate", fenceChange{id: candidateID, to: FenceCandidate,
		allow: func(now Standing, head authority.Applied) error {
			if now.State == FenceOpen && head != expected {
				return goalLiveError(head)
			}
			return nil
		}})
}

// FenceCandidateOf turns a candidate, or a Goal that is open since it was released, into a
// fenced Goal under that id: nobody writes, the importer included. Fenced already, there is
// nothing to do. A Goal that is open must end where it was released, as in RecallCandidate. A
// place that another id holds is ReasonFenceHeld.
func (s *Store) FenceCandidateOf(ctx context.Context, candidateID string, released authority.Cursor) error {
	return s.changeFence(ctx, "fence candidate", fenceChange{id: candidateID, to: FenceEngaged,
		allow: func(now Standing, head authority.Applied) error {
			if now.State == FenceOpen && head.Cursor != released {
				return goalLiveError(head)
			}
			return nil
		}})
}

// goalLiveError refuses to take an open Goal out of use that took commits.
func goalLiveError(head authority.Applied) error {
	live := refuse(authority.ClassConflict, ReasonGoalLive,
		"the goal is open and its head is not the one it was released with").
		Field("authority_heads.provider_revision").At(uint64(head.Cursor))
	live.Made.Current = head
	return live
}
