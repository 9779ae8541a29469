package diagnosis

import (
	"context"
	"errors"
	"io/fs"
	"slices"
	"syscall"

	"github.com/loopx-project/loopx-migrate/authority"
)

// nonHistoryFields are the values of authority.Error.Field that concern a store's format or identity. Errors about
// them do not mean that the history is damaged.
var nonHistoryFields = []string{
	"schema_version", "metadata.schema_version", "user_version", "sqlite_master", "store-identity", FieldOfArchivedGoal,
}

// FieldOfArchivedGoal is the field that an archive needs in every state, and a store does not.
const FieldOfArchivedGoal = "projection.goal_id"

// IsDamaged reports whether a store's error means that the store is damaged.
func IsDamaged(err error) bool {
	storeErr, is := errors.AsType[*authority.Error](err)
	if !is {
		return false
	}
	if Of(err).Condition == Corrupt {
		return true
	}
	// LoopX reports a corrupt database as unavailable, and so does the SQLite store.
	const missingColumn, corrupt, notADatabase = 1, 11, 26
	if driver, is := errors.AsType[sqliteError](err); is && storeErr.Kind == authority.KindSQLite {
		return storeErr.Reason == authority.ReasonReadUnavailable && driver.Code() == missingColumn ||
			slices.Contains([]int{corrupt, notADatabase}, driver.Code()&0xff)
	}
	return storeErr.Class == authority.ClassFailed && !slices.Contains(nonHistoryFields, storeErr.Field) &&
		(storeErr.Reason == authority.ReasonProtocolViolation || storeErr.Reason == authority.ReasonDefect)
}

// IsDamagedWhileFrozen is like IsDamaged, for a local store behind a frozen selector. That store was read successfully
// before, and LoopX cannot have changed it since, so an unknown format or a malformed fence counts as damage too.
func IsDamagedWhileFrozen(err error) bool {
	storeErr, is := errors.AsType[*authority.Error](err)
	return IsDamaged(err) || is && storeErr.Kind != authority.KindPostgreSQL && storeErr.Class == authority.ClassFailed && storeErr.Field != "store-identity" &&
		(storeErr.Reason == authority.ReasonProtocolViolation || storeErr.Reason == authority.ReasonDefect)
}

// IsUnread reports whether an error only prevented a store or a file from being read, so that its content is
// unknown. It is false if the store or file is missing or damaged, unless a server refuses to return the damaged rows.
func IsUnread(err error) bool {
	if Of(err).Condition == Corrupt {
		return true
	}
	storeErr, ofStore := errors.AsType[*authority.Error](err)
	ofServer := ofStore && storeErr.Kind == authority.KindPostgreSQL // a stopped server's socket gives ErrNotExist too
	if err == nil || IsDamaged(err) || errors.Is(err, fs.ErrNotExist) && !ofServer {
		return false
	}
	if errors.Is(err, context.Canceled) || errors.Is(err, context.DeadlineExceeded) {
		return true
	}
	if ofStore {
		return storeErr.Class == authority.ClassUnavailable || storeErr.Class == authority.ClassAmbiguous || slices.Contains(unreadReasons, storeErr.Reason)
	}
	_, ofSystem := errors.AsType[syscall.Errno](err)
	return ofSystem
}

// ErrOtherFormat is the cause of a local store's error if the store names a format of another LoopX release.
var ErrOtherFormat = errors.New("the format is that of another LoopX release")

// ShowsContent reports whether an error is evidence of what a store contains: that the store or the Goal is missing,
// that it is another store, or that its data is malformed.
func ShowsContent(err error) bool {
	storeErr, ofStore := errors.AsType[*authority.Error](err)
	switch {
	case errors.Is(err, authority.ErrMissing):
		return true
	case !ofStore:
		return errors.Is(err, fs.ErrNotExist)
	}
	return slices.Contains(contentReasons, storeErr.Reason) && !errors.Is(err, ErrOtherFormat)
}

var contentReasons = []authority.Reason{
	authority.ReasonProtocolViolation, authority.ReasonDefect, authority.ReasonRewritten, authority.ReasonFenceHeld,
	authority.ReasonIdentityInvalid, "store_identity_mismatch",
}

var unreadReasons = []authority.Reason{authority.ReasonReadUnavailable, authority.ReasonConnectionUnavailable, authority.ReasonLockTimeout}
