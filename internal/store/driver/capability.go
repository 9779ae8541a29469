// Package driver defines what a store implements beyond the contract of package authority: how it is located, opened
// and fenced, and the methods that only some stores have. Callers find those by a type assertion, and skip a check or
// take a slower path without them. Each store therefore asserts its own at compile time.
package driver

import (
	"context"
	"time"

	"github.com/loopx-project/loopx-migrate/authority"
)

// HeadFencer is a store that can fence whatever head it has, in one transaction.
type HeadFencer interface {
	EngageFenceAtHead(ctx context.Context, fenceID string) error
}

// HeadVerifier is a store that returns an edited head, but refuses to commit on it.
type HeadVerifier interface {
	VerifyHead(context.Context, authority.Head) error
}

// ForeignObjectLister is a store that lists the database objects that others have attached to its tables.
type ForeignObjectLister interface {
	ForeignObjects(context.Context) (all, onDelete []string, err error)
}

// ObstacleFinder is a store that names a trigger or constraint that would refuse a commit.
type ObstacleFinder interface {
	Obstacle(context.Context) (string, error)
}

// SchemaChecker is a database that lists the changes to LoopX's schema that can lose or refuse commits. The Field of a
// finding names the object. Its code is "extra_object" if only the owner can know whether the object does harm.
type SchemaChecker interface {
	CheckSchema(context.Context) (authority.Findings, error)
}

// Obstacle is why a database role cannot commit.
type Obstacle struct {
	Kind       ObstacleKind
	Role, Text string // Role is empty if all roles are stopped
	Remedy     string // empty if it is that of the kind
}

// ObstacleKind tells apart the obstacles that have a remedy of their own. The values are used in SQL literals.
type ObstacleKind string

// The kinds. Any other obstacle has the zero value.
const (
	Standby            ObstacleKind = "standby"
	ReadOnly           ObstacleKind = "read_only"
	MissingPrivilege   ObstacleKind = "privilege"
	HeldLock           ObstacleKind = "lock"
	SynchronousStandby ObstacleKind = "synchronous"
	OnlyReads          ObstacleKind = "reader" // the role shows no sign of ever having been the agents'
)

// FencingRolesCheck is the check of pg doctor that names the roles which can alter fences.
const FencingRolesCheck = "fencing_roles"

// RoleLister is a store that can list the database roles that are able to commit, and what blocks the others.
type RoleLister interface {
	CheckWriters(context.Context, time.Duration) (able []string, obstacles []Obstacle, err error)
}

// ClockSkewReader is a store that knows its server's time minus this host's.
type ClockSkewReader interface {
	ClockSkew(context.Context) (time.Duration, error)
}

// Peeker is a journal that can return its head without verifying every row.
type Peeker interface {
	Peek(context.Context) (authority.Format, authority.Canonical, error)
}

// Salvager is a store that can read the rows that follow damaged ones.
type Salvager interface {
	Salvage(ctx context.Context, known authority.Auditor, visit func(authority.Row) error) error
}

// UnverifiedReader is a store that can show what a damaged commit contains.
type UnverifiedReader interface {
	ReadUnverified(context.Context, authority.Cursor) (authority.Transaction, error)
}

// OriginalsKeeper is a source that can save its files before it is frozen.
type OriginalsKeeper interface {
	KeepAhead() error
}

// LastOperationReader is a view that knows the operation id of its last commit without a scan.
type LastOperationReader interface {
	LastOperation() string
}

// ReceiptBatchReader is a view that looks up the receipts of several operations at once.
type ReceiptBatchReader interface {
	Receipts(ctx context.Context, operationIDs []string) (map[string]authority.Receipt, error)
}

// CommitChecker is a view that can say whether a commit would be refused.
type CommitChecker interface {
	CheckCommit(context.Context, authority.CommitRequest) error
}
