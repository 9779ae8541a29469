package pgstore

import (
	"cmp"
	"time"
	"unicode/utf8"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/authority/canonical"
)

// Mode says what a store may do to its database.
type Mode int

const (
	// ReadOnly reads in READ ONLY transactions and refuses to commit or to fence.
	ReadOnly Mode = iota
	// ReadWrite reads, commits and fences. A Goal that has no row yet gets one with its
	// first commit, as in LoopX; the schema is never installed as a side effect.
	ReadWrite
)

// How long things may take where Options leave it open.
const (
	// DefaultLockWait is how long a statement waits for another writer's lock.
	DefaultLockWait = 5 * time.Second
	// DefaultConnectWait is how long to wait for a connection, a free one of the pool included.
	// A longer connect_timeout in the DSN replaces it.
	DefaultConnectWait = 10 * time.Second
	// DefaultCommitWait is how long to wait for the answer to a COMMIT.
	DefaultCommitWait = 30 * time.Second
	// DefaultSettleWait is how long to look for what a COMMIT without an answer did.
	DefaultSettleWait = 15 * time.Second
	// DefaultConnections is how many connections one store opens at most.
	DefaultConnections = 4
)

// Server says how a database is reached. DSN may hold a password; nothing of it is ever part of
// an error.
type Server struct {
	// DSN is a postgres:// URL or a list of key=value, as libpq takes them; what it
	// leaves out comes from PGHOST, PGPASSFILE and so on.
	DSN string
	// LockWait, ConnectWait, CommitWait and SettleWait: zero is the default of each.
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

// Options says which database, whose, and how.
type Options struct {
	Server
	// Tenant is the tenant of the Goal. There is no default: without one every table
	// looks empty.
	Tenant string
	GoalID string
	// ExpectedIdentity, when not empty, is the only identity accepted.
	ExpectedIdentity authority.Identity
	Mode             Mode
	// Lead is who asks, where it is to be changed who may write.
	Lead authority.Lead
	// Quarantine, when not empty, is the id of what was set aside: every verb reads that in
	// place of the Goal. ReadOnly only. One that is not there, or was brought back, is
	// ClassMissing.
	Quarantine string
	// Marked is the cursor whose seal a glance answers besides the newest, zero for none.
	Marked authority.Cursor
}

// Reasons that only this store gives, beside those of package authority.
const (
	// ReasonTenant: no tenant was named, or the server did not take it.
	ReasonTenant authority.Reason = "tenant_required"
	// ReasonDSN: the connection string is not valid.
	ReasonDSN authority.Reason = "invalid_connection_string"
	// ReasonUnsealed: a row without a seal; nothing proves it.
	ReasonUnsealed authority.Reason = "unsealed"
	// ReasonNotInstalled: the objects of this tool are not in the database, or not whole.
	ReasonNotInstalled authority.Reason = "loopx_migrate_not_installed"
	// ReasonGoalLive: the Goal is open and took commits that the caller does not know.
	ReasonGoalLive authority.Reason = "goal_live"
	// ReasonIdentityMismatch: the database is another incarnation than the one expected.
	ReasonIdentityMismatch authority.Reason = "store_identity_mismatch"
)

// LoopX's formats. Rows of v0 hold the whole state; those of v1 hold what changed, and every 64th has
// the whole state beside it. A database that LoopX upgraded has both.
const (
	FormatV0 authority.Format = "postgresql-v0"
	FormatV1 authority.Format = "postgresql-v1"
)

// Store is one Goal's PostgreSQL authority, as one tenant. It is safe for concurrent use.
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

// Open names a store. Nothing is looked up and nothing is connected to: an absent server
// is an answer of the verbs. Refused as ClassFailed are a tenant (ReasonTenant) or Goal
// id that is not trimmed non-empty text that PostgreSQL can hold, an identity of another
// kind, and a connection string that is none (ReasonDSN).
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
	return refuse(authority.ClassFailed, ReasonTenant, "a tenant must be named: a non-empty trimmed text without NUL").Field("tenant_id")
}

// isStorableID reports whether an id is one to LoopX and a text to PostgreSQL.
func isStorableID(id string) bool {
	return canonical.ValidID(id) && utf8.ValidString(id) && !hasNUL(id)
}

// Close ends the store's connections, unless they belong to a Pool.
func (s *Store) Close() error {
	s.runner.close()
	return nil
}
