package cutover

import (
	"context"
	"errors"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/hold"
	"github.com/loopx-project/loopx-migrate/internal/damage"
)

// A comparison has three results: same, differs, and could not be read. The functions in this file
// keep the third from being reported as the second.

// isTransient reports whether err is an interruption or an unreachable store, which says nothing
// about the store's content.
func isTransient(err error) bool {
	kind := hold.AsRefusal(err).Kind
	return kind == hold.KindUnreachable || kind == hold.KindInterrupted
}

// isOtherDatabase reports whether a server answered from another database than the recorded one.
// That says nothing about the content of the recorded one.
func isOtherDatabase(err error) bool {
	_, reason := authority.ReasonOf(err)
	return reason == "store_identity_mismatch"
}

// preferReadError returns verdict, a refusal that says which store is not the authority. If the
// selector, the writer fence or the selected store could not be read, that is unknown, and it
// returns the cause instead.
func preferReadError(o fence.Observation, refusalErr error) error {
	switch v := o.Authority(); {
	case errors.Is(o.SelectedErr, context.Canceled):
		return o.SelectedErr
	case v.Reason == "selected_store_unreadable" && damage.Unread(o.SelectedErr):
		return hold.Unreachable("selected_store_unreadable", v.Detail, o.SelectedErr)
	case v.Reason == "selector_unreadable", v.Reason == "fence_unreadable":
		return hold.Refuse(hold.KindUnproved, v.Reason, "the authority is unknown: %s", v.Detail)
	}
	return refusalErr
}
