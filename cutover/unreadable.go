package cutover

import (
	"context"
	"errors"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/hold"
	"github.com/loopx-project/loopx-migrate/internal/failure/diagnosis"
)

// A check of a store can find that it matches, that it differs, or that it could not be read. The functions
// in this file keep a store that could not be read from being reported as different.

// isTransient reports whether err is an interruption or an unreachable store, which says nothing
// about the store's content.
func isTransient(err error) bool {
	kind := hold.AsRefusal(err).Kind
	return kind == hold.KindUnreachable || kind == hold.KindInterrupted
}

// isOtherDatabase reports whether the connection reached a database with another store identity than
// expected. Such an error says nothing about the content of the expected database.
func isOtherDatabase(err error) bool {
	_, reason := authority.ReasonOf(err)
	return reason == "store_identity_mismatch"
}

// preferReadError chooses the error to report when the expected store does not seem to be the authority. It
// normally returns refusalErr, which says so. If the selector, the writer fence or the selected store could
// not be read, the authority is unknown, and it returns the error of that read instead.
func preferReadError(o fence.Observation, refusalErr error) error {
	switch v := o.Authority(); {
	case errors.Is(o.SelectedErr, context.Canceled):
		return o.SelectedErr
	case v.Reason == "selected_store_unreadable" && diagnosis.IsUnread(o.SelectedErr):
		return hold.Unreachable("selected_store_unreadable", v.Detail, o.SelectedErr)
	case v.Reason == "selector_unreadable", v.Reason == "fence_unreadable":
		return hold.Refuse(hold.KindUnproved, v.Reason, "the authority is unknown: %s", v.Detail)
	}
	return refusalErr
}
