package gateway

import (
	"context"
	"errors"
	"io"
	"strconv"
	"time"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/loopx/decisions"
	"github.com/loopx-project/loopx-migrate/internal/system/pathname"
)

// argTurn is the argument of describe with which the hook asks whether an agent may start a turn. Its value is when
// LoopX read the registry, in Unix milliseconds. An older gateway forwards it to the service, which ignores it.
const argTurn = "registry_read_at_ms"

// DecisionsPending is the reason code of a joined host on which the owner's decisions are not in force.
const DecisionsPending = "decisions_pending"

// confirmAgentTurn allows an agent's turn, by answering "described", only if the owner's current decisions were already
// installed when LoopX read the registry.
func (s *server) confirmAgentTurn(ctx context.Context, out io.Writer, place authority.Place, r request) error {
	if s.Root != "" && !pathname.Same(s.Root, r.root) { // another user's gateway installs nothing for the agents
		return send(out, newReply("described"))
	}
	ms, _ := strconv.ParseInt(string(r.arguments[argTurn]), 10, 64) // an invalid time is older than any installation
	err := withDecisions(ctx, place, joinedGoal.registerAndFetchDecisions, func(h decisions.Host, u decisions.Update) error {
		h.OnUndo = s.OnUndo
		return h.ConfirmInForce(ctx, u, time.UnixMilli(ms))
	})
	if err != nil && !errors.Is(err, ErrServiceOutdated) {
		return s.sendError(out, r, err)
	}
	return send(out, newReply("described"))
}

// withDecisions fetches the owner's decisions and passes them to use. It retries if another process installed newer
// ones meanwhile. A failure on this host has the reason DecisionsPending.
func withDecisions(ctx context.Context, place authority.Place, fetch func(joinedGoal, context.Context, bool) (fetchResult, error),
	use func(decisions.Host, decisions.Update) error) error {
	if isJoiningOrLeaving(place) {
		return failedCallError(errBusy.Reason, "this host is joining or leaving the Goal")
	}
	j, err := openJoinedGoal(place)
	if err != nil {
		return err
	}
	limited, cancel := context.WithTimeout(ctx, fetchLimit)
	defer cancel()
	for range 3 {
		var f fetchResult
		if f, err = fetch(j, limited, false); err != nil {
			return err
		}
		if f.update.Digest == "" {
			return ErrServiceOutdated
		}
		if err = use(j.host, f.update); !errors.Is(err, decisions.ErrSuperseded) {
			break
		}
	}
	if err != nil {
		return failure.Refuse(failure.KindUnproved, DecisionsPending, "%s", Explain(err))
	}
	return nil
}

// EnforceDecisions installs the owner's decisions, as an agent's next command would. It fails with
// DecisionsPending if that command would get no turn.
func EnforceDecisions(ctx context.Context, place authority.Place) error {
	return withDecisions(ctx, place, joinedGoal.registerAndFetchDecisions, func(h decisions.Host, u decisions.Update) error { return h.Enforce(ctx, u) })
}

// IsDecisionsPending reports whether an error has the reason DecisionsPending.
func IsDecisionsPending(err error) bool {
	refusal, is := errors.AsType[*failure.Refusal](err)
	return is && refusal.Reason == DecisionsPending
}

// awaitNextSecond sleeps until the next full second after the last installation. LoopX reports only in whole seconds
// when it read the registry, so a command that starts earlier would be refused its turn.
func awaitNextSecond(h decisions.Host) {
	if wait := time.Until(h.InstalledAt().Truncate(time.Second).Add(time.Second)); wait <= time.Second {
		time.Sleep(wait)
	}
}
