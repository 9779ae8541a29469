// Package fenceid builds and reads the ids of this program's fences. An id says which migration, adoption or
// hand-over may lift the fence. Ids are stored in selectors, manifests and databases, so their form is permanent.
package fenceid

import "strings"

const (
	prefix         = "loopx-migrate:"
	rollbackSuffix = ":rollback"
)

// The kinds of a fence's owner. An owner's id is its kind, a dash and a digest.
const (
	Migration = "mig"
	Adoption  = "adopt"
	HandOver  = "handover"
)

// LeaseEpochsPrefix begins the operation id of a commit that fences off the leases of a lost store.
const LeaseEpochsPrefix = prefix + "lease-epochs:"

// Of returns the id of an owner's fence. A migration's candidate in a server has the same id.
func Of(ownerID string) string { return prefix + ownerID }

// OfRollback returns the id of the fence that a migration's rollback engages.
func OfRollback(migrationID string) string { return Of(migrationID) + rollbackSuffix }

// IsOurs reports whether this program engaged the fence.
func IsOurs(id string) bool { return strings.HasPrefix(id, prefix) }

// IsOfKind reports whether the fence's owner is of the given kind.
func IsOfKind(id, kind string) bool { return strings.HasPrefix(id, prefix+kind+"-") }

// IsRollback reports whether a rollback engaged the fence.
func IsRollback(id string) bool { return strings.HasSuffix(id, rollbackSuffix) }

// WithoutRollback turns the id of a rollback's fence into that of its migration's. It returns any other id unchanged.
func WithoutRollback(id string) string { return strings.TrimSuffix(id, rollbackSuffix) }

// BelongsTo reports whether a migration or its rollback engaged the fence.
func BelongsTo(id, migrationID string) bool { return WithoutRollback(id) == Of(migrationID) }
