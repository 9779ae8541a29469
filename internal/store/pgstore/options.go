package pgstore

import (
	"cmp"
	"time"
	"unicode/utf8"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/canonical"
)

// Mode says what a store may do to its database.
type Mode int

const (
	// ReadOnly reads in READ ONLY transactions and refuses to commit or to fence.
	ReadOnly Mode = iota
	// ReadWrite reads, commits and fences. As in LoopX, a Goal's head row is created by its first commit.
	// The schema is never installed as a side effect.
	ReadWrite
)

// Defaults for the zero values in Server.
const (
	// DefaultLockWait is how long a statement waits for another writer's lock.
	DefaultLockWait = 5 * time.Second
	// DefaultConnectWait is how long to wait for a connection, whether a new one or a free one in the
	// pool. A longer connect_timeout in the DSN replaces it. Each host of the DSN has that long.
	DefaultConnectWait = 10 * time.Second
	// DefaultCommitWait is how long to wait for the answer to a COMMIT.
	DefaultCommitWait = 30 * time.Second
	// DefaultSettleWait is how long to try to find out whether an unanswered COMMIT took effect.
	DefaultSettleWait = 15 * time.Second
	// DefaultConnections is how many connections one store opens at most.
	DefaultConnections = 4
)

// Server says how to reach a database. DSN may contain a password, so no part of it ever appears in an error.
type Server struct {
	// DSN is a postgres:// URL or a list of key=value pairs, as in libpq. Missing settings come from
	// PGHOST, PGPASSFILE and so on.
	DSN string
	// For each of these time limits, zero selects its default.
	LockWait, ConnectWait, CommitWait, SettleWait time.Duration
	// Connections is how many connections are opened at most; zero is DefaultConnections, or 64 in a Pool.
	Connections int
	// Pool holds the connections. If it is nil, each store has its own and ends them when it is closed.
	Pool *Pool
}

func (s *Server) setDefaults() {
	s.LockWait, s.ConnectWait = cmp.Or(s.LockWait, DefaultLockWait), cmp.Or(s.ConnectWait, DefaultConnectWait)
	s.CommitWait, s.SettleWait = cmp.Or(s.CommitWait, DefaultCommitWait), cmp.Or(s.SettleWait, DefaultSettleWait)
	if s.Pool != nil {
		s.Connections = cmp.Or(s.Connections, sharedConnections)
	}
	s.Connections = cmp.Or(s.Connections, DefaultConnections)
}

// Options selects a Goal in a database, and says how to open it.
type Options struct {
	Server
	// Tenant is the tenant of the Goal. There is no default: without one every table
	// looks empty.
	Tenant string
	GoalID string
	// ExpectedIdentity, if not empty, is the identity that the database must have.
	ExpectedIdentity authority.Identity
	Mode             Mode
	// Lead identifies the calling runtime root. Changes of the fence check it against the Goal's owner.
	Lead authority.Lead
	// Quarantine, if not empty, is a quarantine id. Every method then reads that quarantined copy instead
	// of the Goal, and Mode must be ReadOnly. A copy that does not exist, or was brought back, is
	// ClassMissing.
	Quarantine string
	// Marked is a cursor whose seal Glance returns in addition to the newest seal; zero for none.
	Marked authority.Cursor
}

// Reasons that are specific to this store, in addition to those of package authority.
const (
	// ReasonTenant: no tenant was given, or the server did not accept it.
	ReasonTenant authority.Reason = "tenant_required"
	// ReasonDSN: the connection string is not valid.
	ReasonDSN authority.Reason = "invalid_connection_string"
	// ReasonUnsealed: a row has no seal, so it cannot be verified.
	ReasonUnsealed authority.Reason = "unsealed"
	// ReasonNotInstalled: this tool's database objects are missing or incomplete.
	ReasonNotInstalled authority.Reason = "loopx_migrate_not_installed"
	// ReasonGoalLive: the Goal is open and has commits that the caller does not know about.
	ReasonGoalLive authority.Reason = "goal_live"
	// ReasonIdentityMismatch: the database does not have the expected identity.
	ReasonIdentityMismatch authority.Reason = "store_identity_mismatch"
)

// LoopX's formats. A v0 row holds the whole state. A v1 row holds only what changed, and every 64th has a
// checkpoint with the whole state instead. A database that LoopX upgraded has rows of both formats.
const (
	FormatV0 authority.Format = "postgresql-v0"
	FormatV1 authority.Format = "postgresql-v1"
)

// Store is one tenant's Goal in PostgreSQL. It is safe for concurrent use.
type Store struct {
	authority.Named
	options Options
	runner  *txRunner
}

var (
	_ authority.Store   = (*Store)(nil)
	_ authority.Auditor = (*Store)(nil)
	_ authority.Viewer  = (*Store)(nil)
	_ authority.Glancer = (*Store)(nil)
)

// Open returns a Store without connecting; an unreachable server is reported by the Store's methods. Open
// fails with ClassFailed if the tenant (ReasonTenant) or the Goal id is not trimmed, non-empty text that
// PostgreSQL can store, if the identity is not a PostgreSQL store's, or if the connection string is
// invalid (ReasonDSN).
func Open(options Options) (*Store, error) {
	options.Server.setDefaults()
	s := &Store{Named: authority.Name(authority.KindPostgreSQL, options.GoalID), options: options}
	err := checkNames(options.Tenant, options.GoalID, options.ExpectedIdentity)
	if err == nil {
		err = checkQuarantine(options.Quarantine, options.Mode)
	}
	if err != nil {
		return nil, s.wrapError("open", err, defaultReadError)
	}
	if s.runner, err = newTxRunner(options.Server); err != nil {
		return nil, s.wrapError("open", err, defaultReadError)
	}
	s.runner.tenant, s.runner.goal, s.runner.expectedIdentity = options.Tenant, options.GoalID, options.ExpectedIdentity
	s.runner.quarantineID, s.runner.lead = options.Quarantine, options.Lead
	return s, nil
}

func checkNames(tenant, goal string, expected authority.Identity) error {
	if err := checkTenant(tenant); err != nil {
		return err
	}
	if !isStorableID(goal) {
		return violation("goal id must be a non-empty trimmed string that PostgreSQL can hold").Field("goal_id")
	}
	if expected != "" && !expected.Valid(authority.KindPostgreSQL) {
		return violation("PostgreSQL store identity must match postgresql:<32 lowercase hex>").Field("store_identity")
	}
	return nil
}

func checkTenant(tenant string) error {
	if isStorableID(tenant) {
		return nil
	}
	return refuse(authority.ClassFailed, ReasonTenant, "no valid tenant was given").Field("tenant_id")
}

// isStorableID reports whether id is a valid LoopX id that PostgreSQL can store as text.
func isStorableID(id string) bool {
	return canonical.ValidID(id) && utf8.ValidString(id) && !hasNUL(id)
}

// Close ends the store's connections, unless they belong to a Pool.
func (s *Store) Close() error {
	s.runner.close()
	return nil
}
