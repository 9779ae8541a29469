package states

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
	RowNotMigrated          = "not_migrated"
	RowAuthorityUnreachable = "authority_unreachable"
	RowSourceUnavailable    = "source_unavailable"
	RowTargetUnreachable    = "target_unreachable"
	RowStoreDamaged         = "store_damaged"
	RowStoreTruncated       = "store_truncated"
	RowAdoptInterrupted     = "adopt_interrupted"
	RowRestoreInterrupted   = "restore_interrupted"
	RowHandOverInterrupted  = "hand_over_interrupted"
)
