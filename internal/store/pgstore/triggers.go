package pgstore

import (
	"fmt"

	"github.com/loopx-project/loopx-migrate/authority"
)

// triggers describes this tool's triggers in a database.
type triggers struct {
	enabled int64
	// coverCheckpoints is set if pg install has seen that table. LoopX adds it when it upgrades a database. The fence
	// holds without triggers there, because every commit also writes to the other tables.
	coverCheckpoints bool
}

// triggersQuery returns the fields of triggers. pg install leaves a policy on each table that it gives triggers.
const triggersQuery = `WITH tables AS (SELECT c.oid, c.relname FROM pg_catalog.pg_class AS c
		WHERE c.relnamespace = to_regnamespace('loopx_control_plane')
			AND c.relname IN ('authority_heads', 'authority_commits', 'authority_events', 'authority_receipts',
				'authority_checkpoints', 'loopx_migrate_fences')),
	ours AS (SELECT c.relname, t.tgenabled FROM pg_catalog.pg_trigger AS t JOIN tables AS c ON c.oid = t.tgrelid
		WHERE t.tgname IN ('loopx_migrate_gate', 'loopx_migrate_gate_all') AND c.relname <> 'loopx_migrate_fences'
			OR t.tgname = 'loopx_migrate_seal' AND c.relname = 'authority_heads'
			OR t.tgname = 'loopx_migrate_guard' AND c.relname = 'loopx_migrate_fences')
	SELECT (SELECT count(*) FROM ours WHERE tgenabled = 'A'),
		EXISTS (SELECT FROM ours WHERE relname = 'authority_checkpoints')
		OR EXISTS (SELECT FROM pg_catalog.pg_policy AS p JOIN tables AS c ON c.oid = p.polrelid
			WHERE c.relname = 'authority_checkpoints' AND p.polname = '` + bindingPolicyName + `')`

func (t *triggers) scanTargets() []any { return []any{&t.enabled, &t.coverCheckpoints} }

// required returns how many triggers must be enabled: on each of LoopX's tables one for rows and one for TRUNCATE,
// the one that makes seals, and the one that guards the fence rows.
func (t *triggers) required() int64 {
	tables := int64(len(tenantTables))
	if t.coverCheckpoints {
		tables++
	}
	return 2*tables + 2
}

func (t *triggers) check() error {
	if t.enabled == t.required() {
		return nil
	}
	detail := fmt.Sprintf("%d of %d triggers of loopx-migrate are in place; run pg install", t.enabled, t.required())
	return refuse(authority.ClassFailed, ReasonNotInstalled, detail).Field("pg_trigger")
}

// requireTriggers queues a check that all of this tool's triggers are in place. Without them a fence is unreliable.
func (s *session) requireTriggers() {
	var found triggers
	if s.installed {
		s.queueScan(found.scanTargets(), triggersQuery)
	}
	s.queueCheck(found.check)
}
