package nokvstore

import (
	"errors"
	"io/fs"

	"github.com/loopx-project/loopx-migrate/authority"
)

// Reasons that are specific to this store. All but ReasonConfig are LoopX's own codes.
const (
	// ReasonConfig: the configuration file cannot be used.
	ReasonConfig authority.Reason = "nokv_config_invalid"
	// ReasonTransport: the child process has exited or does not answer.
	ReasonTransport authority.Reason = "nokv_transport_unavailable"
	// ReasonTransportLost: the child process exited during a publish.
	ReasonTransportLost authority.Reason = "nokv_transport_lost"
	// ReasonUnproved: a publish was reported as applied, but the document does not show it.
	ReasonUnproved authority.Reason = "nokv_applied_readback_unproved"
	// ReasonIdentityMismatch: the workbench's identity has changed.
	ReasonIdentityMismatch authority.Reason = "store_identity_mismatch"
)

// reasonUnfinished: the document is a placeholder of an export that did not finish.
const reasonUnfinished authority.Reason = "nokv_export_unfinished"

var refuse, violation = authority.Refuse, authority.Violation

// wrapError turns an error into the *authority.Error of the operation named verb. For a commit,
// unavailable becomes failed, since nothing was written.
func (s *Store) wrapError(verb string, err error) error {
	var d *authority.Draft
	if verb == "commit" && errors.As(err, &d) && d.Made.Class == authority.ClassUnavailable {
		failed := *d
		failed.Made.Class = authority.ClassFailed
		err = &failed
	}
	return authority.Speaker{Kind: authority.KindNoKV, Goal: s.GoalID()}.Answer(verb, err,
		authority.Error{Class: authority.ClassUnavailable, Reason: authority.ReasonReadUnavailable, Detail: "the time limit was reached"})
}

// withoutPath strips the path from a file error.
func withoutPath(err error) error {
	if path, is := errors.AsType[*fs.PathError](err); is {
		return path.Err
	}
	return err
}
