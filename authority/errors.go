package authority

import (
	"errors"
	"fmt"
	"strings"
)

// Class is the category of a store's error.
type Class string

// The classes, under LoopX's names. ClassMissing means that something definitely does not exist. It is never used
// for a lookup that failed, which is ClassUnavailable.
const (
	ClassMissing     Class = "missing"
	ClassConflict    Class = "conflict"
	ClassAmbiguous   Class = "ambiguous"
	ClassFailed      Class = "failed"
	ClassUnavailable Class = "unavailable"
)

// Sentinels for errors.Is: an *Error matches the sentinel of its class.
var (
	ErrMissing     = errors.New("missing")
	ErrConflict    = errors.New("conflict")
	ErrAmbiguous   = errors.New("ambiguous")
	ErrFailed      = errors.New("failed")
	ErrUnavailable = errors.New("unavailable")
)

var sentinels = map[Class]error{
	ClassMissing:     ErrMissing,
	ClassConflict:    ErrConflict,
	ClassAmbiguous:   ErrAmbiguous,
	ClassFailed:      ErrFailed,
	ClassUnavailable: ErrUnavailable,
}

// Reason is a stable code within a class.
type Reason string

// Reasons that any store may return. The codes and their meanings are LoopX's.
const (
	// ReasonNone goes with ClassMissing, which needs no reason.
	ReasonNone Reason = ""
	// ReasonProtocolViolation: the stored data breaks the store's own rules.
	ReasonProtocolViolation Reason = "provider_protocol_violation"
	// ReasonReadUnavailable: the store could not be read; its data may be intact.
	ReasonReadUnavailable Reason = "provider_read_unavailable"
	// ReasonWriteUnavailable: the store could not be written, and is unchanged.
	ReasonWriteUnavailable Reason = "provider_write_unavailable"
	// ReasonLockTimeout: another writer held the store's lock for too long.
	ReasonLockTimeout Reason = "provider_lock_timeout"
	// ReasonTransactionFailed: the database refused before COMMIT; nothing was written.
	ReasonTransactionFailed Reason = "provider_transaction_failed"
	// ReasonConnectionUnavailable: no connection to the server.
	ReasonConnectionUnavailable Reason = "provider_connection_unavailable"
	// ReasonInvalidCommit: the request breaks the rules of a commit.
	ReasonInvalidCommit Reason = "invalid_commit_request"
	// ReasonCapacity: the request is larger than the store accepts.
	ReasonCapacity Reason = "store_capacity_exhausted"
	// ReasonAuthorityMissing: the store was expected to exist, but does not.
	ReasonAuthorityMissing Reason = "existing_authority_missing"
	// ReasonOutcomeUnknown: the commit may or may not have happened; read the receipt.
	ReasonOutcomeUnknown Reason = "commit_outcome_unknown"
	// ReasonInvalidScan: the cursor or limit of a scan is invalid.
	ReasonInvalidScan Reason = "invalid_scan_request"
	// ReasonScanRange: the scan starts beyond the head.
	ReasonScanRange Reason = "scan_cursor_out_of_range"
	// ReasonInvalidOperationID: the operation id is not a trimmed non-empty string.
	ReasonInvalidOperationID Reason = "invalid_operation_id"
	// ReasonIdentityInvalid: the store's identity is malformed.
	ReasonIdentityInvalid Reason = "store_identity_invalid"
	// ReasonIdentityUnavailable: the store's identity could not be read.
	ReasonIdentityUnavailable Reason = "store_identity_unavailable"
	// ReasonRevisionMismatch: the head changed since the caller read it.
	ReasonRevisionMismatch Reason = "provider_revision_mismatch"
	// ReasonOperationExists: the operation id is already committed.
	ReasonOperationExists Reason = "operation_id_exists"
)

// Reasons that only this tool returns, for conditions that LoopX does not check or has no code for.
const (
	// ReasonDefect: a full audit found damage that LoopX's own reads do not detect.
	ReasonDefect Reason = "history_defect"
	// ReasonDepth: JSON nested deeper than LoopX can read back.
	ReasonDepth Reason = "nesting_too_deep"
	// ReasonRewritten: the history no longer matches a bookmark that was taken earlier.
	ReasonRewritten Reason = "history_rewritten"
	// ReasonFormatUnsupported: a physical format that must be upgraded by LoopX first, or is unknown.
	ReasonFormatUnsupported Reason = "format_unsupported"
	// ReasonFileSystem: the file system lacks what durability needs.
	ReasonFileSystem Reason = "file_system_unsuitable"
	// ReasonForeignStore: the location holds something other than this Goal's store.
	ReasonForeignStore Reason = "foreign_store"
)

// Error is the error type of all stores. Cursor, OperationID and Field locate the fault as far as it is known.
// None of them contains Todo text, and Detail contains no path.
type Error struct {
	Verb        string // load, receipt, scan, commit, identity, audit, bulk_load
	Kind        Kind
	Goal        string
	Class       Class
	Reason      Reason
	Detail      string // a short explanation for people
	Cursor      Cursor // the transaction at fault, or 0
	OperationID string
	Field       string   // JSON path or column at fault
	Current     Applied  // with ClassConflict: the store's current head
	Findings    Findings // with ReasonDefect: every defect found, worst first
	Err         error    // the underlying error, if any
}

// Error returns the verb, the store, the location of the fault and its cause in one line.
func (e *Error) Error() string {
	var b strings.Builder
	fmt.Fprintf(&b, "%s %s store of goal %q: %s", e.Verb, e.Kind, e.Goal, e.Class)
	if e.Reason != ReasonNone {
		fmt.Fprintf(&b, "/%s", e.Reason)
	}
	if e.Cursor != 0 {
		fmt.Fprintf(&b, " at cursor %s", e.Cursor)
	}
	if e.OperationID != "" {
		fmt.Fprintf(&b, " operation %q", e.OperationID)
	}
	if e.Field != "" {
		fmt.Fprintf(&b, " field %s", e.Field)
	}
	if e.Detail != "" {
		fmt.Fprintf(&b, ": %s", e.Detail)
	}
	if e.Err != nil {
		fmt.Fprintf(&b, ": %v", e.Err)
	}
	return b.String()
}

// Unwrap returns the cause.
func (e *Error) Unwrap() error { return e.Err }

// Is reports whether target is the sentinel of this error's class.
func (e *Error) Is(target error) bool { return sentinels[e.Class] == target }

// ReasonOf returns the class and reason of an *Error, or empty strings for any other error.
func ReasonOf(err error) (Class, Reason) {
	if e, is := errors.AsType[*Error](err); is {
		return e.Class, e.Reason
	}
	return "", ReasonNone
}
