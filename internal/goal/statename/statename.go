// Package statename names the states of package position that the health checks tell apart.
package statename

// States in one word, as status prints them.
const (
	Unfinished       = "unfinished"
	HandedOver       = "handed_over"
	FenceLost        = "fence_lost"
	RecordMissing    = "record_missing"
	RecordUnreadable = "record_unreadable"
	RecordOutdated   = "record_outdated"
)

// IDs of rows in the table of states.
const (
	NotMigrated          = "not_migrated"
	AuthorityUnreachable = "authority_unreachable"
	SourceUnavailable    = "source_unavailable"
	TargetUnreachable    = "target_unreachable"
	StoreDamaged         = "store_damaged"
	StoreTruncated       = "store_truncated"
	AdoptInterrupted     = "adopt_interrupted"
	RestoreInterrupted   = "restore_interrupted"
	HandOverInterrupted  = "hand_over_interrupted"
)
