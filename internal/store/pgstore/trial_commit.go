package pgstore

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/loopx-project/loopx-migrate/authority"
)

// guardsQuery lists what can refuse a row of LoopX's tables, except this program's triggers.
const guardsQuery = `
SELECT g.kind, g.name::text FROM pg_catalog.pg_class AS c JOIN (
	SELECT tgrelid AS relation, 'trigger' AS kind, tgname AS name FROM pg_catalog.pg_trigger
		WHERE NOT tgisinternal AND tgenabled IN ('O', 'A') AND NOT starts_with(tgname, 'loopx_migrate_')
	UNION ALL SELECT ev_class, 'rule', rulename FROM pg_catalog.pg_rewrite
	UNION ALL SELECT conrelid, 'constraint', conname FROM pg_catalog.pg_constraint WHERE contype IN ('c', 'f', 'x')
	UNION ALL SELECT indrelid, 'constraint', relname FROM pg_catalog.pg_index JOIN pg_catalog.pg_class ON oid = indexrelid WHERE indisunique AND NOT indisprimary
) AS g ON g.relation = c.oid
WHERE c.relnamespace = to_regnamespace('loopx_control_plane')
	AND c.relname IN ('authority_heads', 'authority_commits', 'authority_events', 'authority_receipts',
		'authority_checkpoints')
ORDER BY 1, 2`

// isLoopXConstraint reports whether a row of guardsQuery is a constraint of LoopX's own schema.
func isLoopXConstraint(kind, name string) bool {
	return kind == "constraint" && strings.Contains(loopxSQL+checkpointsSQL, "CONSTRAINT "+name+" ")
}

// dryRunCommit repeats the last commit under another id in a transaction that is rolled back. Only that shows
// whether a trigger or constraint refuses commits. It returns the obstacle, or "" if there is none.
func (s *Store) dryRunCommit(ctx context.Context, guards []string) (string, error) {
	const id = "loopx-migrate:trial"
	head, err := s.Load(ctx)
	if err != nil {
		return "", err
	}
	page, err := s.Scan(ctx, head.Cursor-1, 1)
	if err != nil || len(page.Transactions) == 0 {
		return "", err
	}
	last := page.Transactions[0]
	renamed := func(list []byte) []byte {
		return bytes.ReplaceAll(list, []byte(`"`+last.OperationID+`"`), []byte(`"`+id+`"`))
	}
	offered, err := normalizeRequest(authority.CommitRequest{Expected: head.Revision, OperationID: id,
		Events: renamed(last.Events), Projection: head.Projection, Receipts: renamed(last.Receipts)})
	if err != nil {
		return "", err
	}
	err = s.runner.withRolledBackTx(ctx, writeTx, func(in *session) error {
		in.queue("SET CONSTRAINTS ALL IMMEDIATE")
		if _, err := in.appendCommit(ctx, offered); err != nil {
			return err
		}
		in.queueTrialCheckpoint(head)
		return in.flush(ctx)
	})
	if class, _ := authority.DraftReason(err); class == authority.ClassConflict { // an agent has just committed
		return "", nil
	}
	// A lock, a lost connection or this role's own limits do not show that the agents' commits would fail.
	if said, is := errors.AsType[*pgconn.PgError](err); is && said.Code != codeNoPrivilege && !strings.HasPrefix(said.Message, functionErrorPrefix) &&
		!strings.Contains(" 08 25 40 53 55 57 ", " "+said.Code[:2]+" ") {
		return fmt.Sprintf("a trial commit fails with SQLSTATE %s; somebody has added %s", said.Code, strings.Join(guards, ", ")), nil
	}
	return "", s.wrapError("commit", err, defaultWriteError)
}

// queueTrialCheckpoint writes the next checkpoint early, unless the trial commit after head has one. A guard on that
// table would otherwise go unnoticed until it stops the Goal.
func (s *session) queueTrialCheckpoint(head authority.Head) {
	last := int64(head.Cursor)
	if s.format != FormatV1 || hasCheckpoint(last+1) {
		return
	}
	next := (last/checkpointInterval+1)*checkpointInterval + 1
	s.queue(`INSERT INTO loopx_control_plane.authority_checkpoints
			(tenant_id, goal_id, cursor, projection, projection_digest)
		SELECT h.tenant_id, h.goal_id, $3::bigint, h.head, $4::text FROM loopx_control_plane.authority_heads AS h
		WHERE h.tenant_id = $1 AND h.goal_id = $2`,
		s.tenant, s.goal, next, authority.DigestOf(head.Projection).String())
}
