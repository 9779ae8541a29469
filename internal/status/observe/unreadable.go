package observe

import (
	"context"
	"errors"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/store/diagnosis"
	"github.com/loopx-project/loopx-migrate/internal/text/reason"
)

// A check of a store can find that it matches, that it differs, or that it could not be read. The functions
// in this file keep a store that could not be read from being reported as different.

// IsTransient reports whether err is an interruption or an unreachable store, which says nothing
// about the store's content.
func IsTransient(err error) bool {
	kind := failure.AsRefusal(err).Kind
	return kind == failure.KindUnreachable || kind == failure.KindInterrupted
}

// IsOtherDatabase reports whether the connection reached a database with another store identity than
// expected. Such an error says nothing about the content of the expected database.
func IsOtherDatabase(err error) bool {
	_, code := authority.ReasonOf(err)
	return code == reason.StoreIdentityMismatch
}

// PreferReadError chooses the error to report when the expected store does not seem to be the authority. It
// normally returns refusalErr, which says so. If the selector, the writer fence or the selected store could
// not be read, the authority is unknown, and it returns the error of that read instead.
func PreferReadError(o fence.Observation, refusalErr error) error {
	switch v := o.Authority(); {
	case errors.Is(o.SelectedErr, context.Canceled):
		return o.SelectedErr
	case v.Reason == reason.SelectedStoreUnreadable && diagnosis.IsUnread(o.SelectedErr):
		return failure.Unreachable(reason.SelectedStoreUnreadable, v.Detail, o.SelectedErr)
	case v.Reason == reason.SelectorUnreadable, v.Reason == reason.FenceUnreadable:
		return failure.Refuse(failure.KindUnproved, v.Reason, "the authority is unknown: %s", v.Detail)
	}
	return refusalErr
}
