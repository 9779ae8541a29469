package pgstore

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/loopx-project/loopx-migrate/internal/store/diagnosis"
	"github.com/loopx-project/loopx-migrate/internal/store/driver"
	"github.com/loopx-project/loopx-migrate/internal/system/lockfile"
)

// writersQuery lists this session's role and the runtime roles, each with the reason why its
// commit would be refused, as KIND:TEXT. A runtime role is recognized by the grants of pg install, or by what
// a REVOKE has left of them; unlike an operator's role, it cannot read the outcomes.
// The last two columns say whether a role has kept any grant of pg install on a table, and whether it reads any table.
const writersQuery = `
WITH here AS (SELECT d.oid AS db, n.oid AS schema, n.nspacl,
		to_regclass('loopx_control_plane.authority_heads') AS heads,
		to_regclass('loopx_control_plane.loopx_migrate_fences') AS fences,
		to_regclass('loopx_control_plane.loopx_migrate_outcomes') AS outcomes
	FROM pg_catalog.pg_database AS d, pg_catalog.pg_namespace AS n
	WHERE d.datname = current_database() AND n.nspname = 'loopx_control_plane'),
roles AS (SELECT r.*, r.rolname = session_user AS own,
		coalesce(r.rolname !~ '^pg_' AND NOT has_table_privilege(r.oid, outcomes, 'SELECT') AND (has_table_privilege(r.oid, fences, 'SELECT')
			OR EXISTS (SELECT FROM aclexplode(nspacl) WHERE grantee <> 0 AND pg_has_role(r.oid, grantee, 'USAGE'))
				AND NOT has_table_privilege(r.oid, heads, 'SELECT')), FALSE) AS runtime
	FROM pg_catalog.pg_roles AS r, here)
SELECT r.rolname::text, r.own, r.runtime, r.rolcanlogin, coalesce(CASE
	WHEN pg_is_in_recovery() THEN 'standby:the server is a standby'
	WHEN NOT r.rolcanlogin OR r.rolconnlimit = 0 AND NOT r.rolsuper THEN ':the role may not log in'
	WHEN NOT r.own AND r.rolvaliduntil < now() THEN ':the role''s password has expired'
	WHEN NOT has_database_privilege(r.oid, db, 'CONNECT') THEN 'privilege:the role lacks CONNECT on the database'
	WHEN NOT has_schema_privilege(r.oid, schema, 'USAGE') THEN 'privilege:the role lacks USAGE on loopx_control_plane'
	WHEN CASE WHEN r.own THEN current_setting('default_transaction_read_only') ELSE coalesce(
		(SELECT split_part(item, '=', 2) FROM pg_catalog.pg_db_role_setting AS s, unnest(s.setconfig) AS item
			WHERE starts_with(item, 'default_transaction_read_only=') AND s.setrole IN (0, r.oid) AND s.setdatabase IN (0, db)
			ORDER BY s.setrole DESC, s.setdatabase DESC LIMIT 1),
		(SELECT setting FROM pg_catalog.pg_settings
			WHERE name = 'default_transaction_read_only' AND source NOT IN ('user', 'database user', 'client', 'session')))
		END::boolean THEN 'read_only:default_transaction_read_only is on'
	WHEN current_setting('synchronous_standby_names') <> '' AND current_setting('synchronous_commit') <> 'local'
		AND NOT EXISTS (SELECT FROM pg_catalog.pg_stat_replication WHERE coalesce(sync_state, 'sync') IN ('sync', 'quorum'))
		THEN 'synchronous:commits wait for a synchronous standby, and none is connected'
	WHEN NOT has_column_privilege(r.oid, heads, 'head', 'UPDATE') THEN 'privilege:the role lacks UPDATE on authority_heads'
	ELSE coalesce((SELECT 'privilege:the role lacks ' || privilege || ' on ' || name
		FROM unnest(ARRAY['authority_heads', 'authority_commits', 'authority_events', 'authority_receipts', 'authority_checkpoints']) AS name,
			unnest(ARRAY['SELECT', 'INSERT']) AS privilege
		WHERE NOT has_table_privilege(r.oid, to_regclass('loopx_control_plane.' || name), privilege) LIMIT 1),
		(SELECT 'privilege:the role lacks USAGE on the sequence ' || s.sequence::regclass FROM ` + defaultSequences + ` AS s
		WHERE NOT has_sequence_privilege(r.oid, s.sequence, 'USAGE, UPDATE') LIMIT 1))
	END, ''),
	has_table_privilege(r.oid, fences, 'SELECT') IS TRUE OR has_any_column_privilege(r.oid, heads, 'INSERT, UPDATE') IS TRUE,
	EXISTS (SELECT FROM pg_catalog.pg_class AS c
		WHERE c.relnamespace = schema AND c.relkind <> 'S' AND has_any_column_privilege(r.oid, c.oid, 'SELECT'))
FROM roles AS r, here WHERE r.own OR r.runtime ORDER BY 1`

// blockerQuery finds a transaction that holds the Goal's head row, or a table lock that excludes writers.
// The tuple lock of a writer that only waits for a row is neither.
const blockerQuery = `
SELECT coalesce(l.pid, 0), l.virtualtransaction, current_setting('synchronous_standby_names') <> ''
FROM pg_catalog.pg_locks AS l
WHERE l.granted AND (
	l.mode = 'ExclusiveLock' AND l.transactionid = (SELECT h.xmax FROM loopx_control_plane.authority_heads AS h WHERE h.tenant_id = $1 AND h.goal_id = $2)
	OR l.locktype = 'relation' AND l.mode IN ('ShareLock', 'ShareRowExclusiveLock', 'ExclusiveLock', 'AccessExclusiveLock')
		AND l.database = (SELECT oid FROM pg_catalog.pg_database WHERE datname = current_database())
		AND l.relation IN ('loopx_control_plane.authority_heads'::regclass, 'loopx_control_plane.authority_commits'::regclass,
			'loopx_control_plane.authority_events'::regclass, 'loopx_control_plane.authority_receipts'::regclass,
			to_regclass('loopx_control_plane.authority_checkpoints')))
ORDER BY 1 LIMIT 1`

// boundRolesQuery lists the roles that are bound to tenants, and whether the given tenant is among them.
const boundRolesQuery = `SELECT role, bool_or(tenant_id = $1) FROM loopx_control_plane.loopx_migrate_bindings GROUP BY role`

type writerRole struct {
	name                string
	own, runtime, login bool
	obstacle            string
	remedy              string // if it is not that of the kind
	kind                driver.ObstacleKind
	keepsGrants, reads  bool
	// reader is set if only its USAGE on the schema makes the role look like the agents', as a dashboard's does.
	reader bool
}

type blocker struct {
	pid         int32
	transaction string
	hasStandby  bool // the server has synchronous standbys
}

func (b blocker) isSameAs(other blocker) bool {
	return b.transaction != "" && b.transaction == other.transaction
}

// describeBlocker reads pg_stat_activity in a transaction of its own, since a server may have revoked that view.
func (s *Store) describeBlocker(ctx context.Context, b blocker) driver.Obstacle {
	text := fmt.Sprintf("session %d holds a lock that writers wait for", b.pid)
	standbyWait := ""
	if b.hasStandby {
		standbyWait = possibleStandbyWait // it stays if the query fails
		_ = s.runner.withRolledBackTx(ctx, glanceTx, func(in *session) error {
			const query = "SELECT " + standbyWaitColumn + " FROM pg_catalog.pg_stat_activity AS a WHERE a.pid = $1"
			in.queueScan([]any{&standbyWait}, query, b.pid)
			return nil
		})
	}
	if standbyWait == "" {
		return driver.Obstacle{Kind: driver.HeldLock, Text: text}
	}
	obstacle := driver.Obstacle{Kind: driver.SynchronousStandby, Text: text + ", and is " + standbyWait}
	if standbyWait == possibleStandbyWait {
		obstacle.Remedy = diagnosis.CheckStandby
	}
	return obstacle
}

// Writers returns the agents' roles that could commit to the Goal now, and what stops the others. The
// agents' roles are the tenant's runtime roles, or this session's role if it is one of them or there is
// none. A lock counts as an obstacle once one transaction has held it for the duration patience. Writers
// commits nothing, and takes a lock only to test a third-party trigger or constraint. A role that may use the
// schema, and has no other mark of a runtime role, is listed among the obstacles but is not counted as the agents'.
func (s *Store) Writers(ctx context.Context, patience time.Duration) (able, obstacles []string, err error) {
	able, found, err := s.CheckWriters(ctx, patience)
	for _, obstacle := range found {
		obstacles = append(obstacles, obstacle.Text)
	}
	return able, obstacles, err
}

// CheckWriters is [Store.Writers] with the kind of each obstacle.
func (s *Store) CheckWriters(ctx context.Context, patience time.Duration) ([]string, []driver.Obstacle, error) {
	roles, first, guards, err := s.readRolesAndBlockers(ctx)
	held := first
	for end := time.Now().Add(patience); err == nil && held.isSameAs(first) && time.Now().Before(end); {
		if err = lockfile.Pause(ctx, pollInterval); err == nil {
			roles, held, guards, err = s.readRolesAndBlockers(ctx)
		}
	}
	if err != nil {
		return nil, nil, s.wrapError("glance", err, defaultReadError)
	}
	if held.isSameAs(first) {
		return nil, []driver.Obstacle{s.describeBlocker(ctx, held)}, nil
	}
	var able []string
	var obstacles []driver.Obstacle
	agentsLogIn := slices.ContainsFunc(roles, func(r writerRole) bool { return r.login && !r.reader })
	for _, r := range roles {
		switch {
		case r.reader:
			text := "this role may use the schema, but has no privilege to commit: " + r.name
			obstacles = append(obstacles, driver.Obstacle{Kind: driver.OnlyReads, Role: r.name, Text: text})
		case r.remedy != "": // it stops all roles alike
			return nil, []driver.Obstacle{{Kind: r.kind, Text: r.obstacle, Remedy: r.remedy}}, nil
		case r.obstacle == "":
			able = append(able, r.name)
		case r.login || !agentsLogIn: // skip group roles
			text := fmt.Sprintf("%s (role %q)", r.obstacle, r.name)
			obstacles = append(obstacles, driver.Obstacle{Kind: r.kind, Role: r.name, Text: text})
		}
	}
	if len(able) == 0 || len(guards) == 0 {
		return able, obstacles, nil
	}
	obstacle, err := s.dryRunCommit(ctx, guards)
	if obstacle != "" {
		return nil, []driver.Obstacle{{Text: obstacle}}, nil
	}
	return able, obstacles, err
}

// readRolesAndBlockers reads the agents' roles, the blocking transaction and any third-party triggers and
// constraints in one round trip.
func (s *Store) readRolesAndBlockers(ctx context.Context) (roles []writerRole, held blocker, guards []string, err error) {
	var hasTenant map[string]bool
	read := false
	err = s.runner.withRolledBackTx(ctx, glanceTx, func(in *session) error {
		roles, hasTenant, guards = nil, map[string]bool{}, nil
		in.queueQueryWithVisitor(func(v [][]byte) error {
			kind, obstacle, _ := strings.Cut(string(v[4]), ":")
			var remedy string
			if in.hasPassedOverHosts() {
				obstacle, remedy = in.whyStandby.What, in.whyStandby.Remedy
			}
			roles = append(roles, writerRole{
				name:        string(v[0]),
				own:         v[1][0] == 1,
				runtime:     v[2][0] == 1,
				login:       v[3][0] == 1,
				obstacle:    obstacle,
				remedy:      remedy,
				kind:        driver.ObstacleKind(kind),
				keepsGrants: v[5][0] == 1,
				reads:       v[6][0] == 1,
			})
			return nil
		}, writersQuery)
		in.queueScan([]any{&held.pid, &held.transaction, &held.hasStandby}, blockerQuery, in.tenant, in.goal)
		in.queueQueryWithVisitor(func(v [][]byte) error {
			if kind, name := string(v[0]), string(v[1]); !isLoopXConstraint(kind, name) {
				guards = append(guards, fmt.Sprintf("the %s %q", kind, name))
			}
			return nil
		}, guardsQuery)
		in.queueCheck(func() error { read = true; return nil })
		in.queueQueryWithVisitor(func(v [][]byte) error {
			hasTenant[string(v[0])] = v[1][0] == 1
			return nil
		}, boundRolesQuery, in.tenant)
		return nil
	})
	// Ignore an unreadable table of bindings; LoopX's own schema has none.
	if code := sqlStateOf(err); err != nil && (!read || (code != codeUndefinedTable && code != codeNoPrivilege)) {
		return nil, held, nil, err
	}
	return selectRolesOfTenant(roles, hasTenant), held, guards, nil
}

// selectRolesOfTenant returns the agents' roles, followed by the readers. hasTenant has an entry for each bound role.
func selectRolesOfTenant(roles []writerRole, hasTenant map[string]bool) []writerRole {
	var own, agents, readers []writerRole
	for _, r := range roles {
		isOfTenant, isBound := hasTenant[r.name]
		isForeign := isBound && !isOfTenant
		switch {
		case r.own && isForeign:
			r.obstacle = "the role is bound to other tenants"
			r.kind, r.remedy = "", ""
			return []writerRole{r}
		case r.own && r.runtime:
			return []writerRole{r}
		case r.own:
			own = append(own, r)
		case isForeign:
		case r.keepsGrants, isOfTenant && !r.reads: // a binding outlasts REVOKE ALL
			agents = append(agents, r)
		case r.login:
			r.reader = true
			readers = append(readers, r)
		}
	}
	if len(agents) == 0 {
		agents = own
	}
	return append(agents, readers...)
}
