package gateway

import (
	"context"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/canonical"
	"github.com/loopx-project/loopx-migrate/internal/failure/hold"
	"github.com/loopx-project/loopx-migrate/internal/goal/storeops"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// If the whole serving machine was restored, only joined hosts know of the lost commits. So each names its seen commit
// in the calls that could overwrite its state file, which costs no round trip. Earlier services ignore these arguments.
const (
	argSeenCursor = "seen_cursor"
	argSeenMark   = "seen_mark"
)

var errServiceLacksCommits = failedCallError(hold.CommitsMissing,
	"the service lacks commits that this host has seen; see loopx-migrate status --all")

// addSeenCommit names this host's seen commit in a call. A record that cannot be read stops no agent.
func addSeenCommit(place authority.Place, call canonical.Map) {
	seen, err := manifest.Open(place).Seen()
	if err == nil && seen.Mark != "" && string(seen.Identity) == call.Text("store_identity") {
		call.SetText(argSeenCursor, seen.Cursor.String())
		call.SetText(argSeenMark, seen.Mark)
	}
}

// checkSeenCommit refuses a call whose host has seen a commit that the store is proven to lack. A store that does not
// answer proves nothing, and the call itself then fails.
func (g *servedGoal) checkSeenCommit(ctx context.Context, call canonical.Map) error {
	cursor, _ := authority.ParseCursor(call.Text(argSeenCursor)) // optional
	if cursor == 0 {
		return nil
	}
	if page, _ := g.Scan(ctx, cursor-1, 1); len(page.Transactions) > 0 {
		if OperationMark(page.Transactions[0].OperationID) != call.Text(argSeenMark) {
			return errServiceLacksCommits
		}
		return nil
	}
	// Unlike a scan, a load refuses a standby that is only behind.
	if head, err := g.Load(ctx); err == nil && head.Cursor < cursor {
		return errServiceLacksCommits
	}
	return nil
}

// saveStateFileAfterLoss keeps what may be the last copy of the lost Todos, if an answer reports a loss.
func (s *server) saveStateFileAfterLoss(place authority.Place, answer []byte) {
	const longestRefusal = 4096 // a head need not be parsed again
	if len(answer) <= longestRefusal && parseObject(answer).Text("reason_code") == hold.CommitsMissing {
		s.saveStateFile(place)
	}
}

func (s *server) saveStateFile(place authority.Place) {
	if err := storeops.SaveStateFile(place); err != nil && !s.throttleLog() {
		s.Log.Error("cannot save the state file, which may show lost commits", "goal", place.GoalID(), "error", err)
	}
}

// withSeenCommit returns the Goal with a client whose calls are refused after a loss, as those of agents are.
func (s *server) withSeenCommit(j joinedGoal) joinedGoal {
	guarded, send := *j.client, j.send
	guarded.send = func(ctx context.Context, request []byte) ([]byte, error) {
		call := parseObject(request)
		addSeenCommit(j.host.Place, call)
		answer, err := send(ctx, call.Spell())
		s.saveStateFileAfterLoss(j.host.Place, answer)
		return answer, err
	}
	return joinedGoal{&guarded, j.host}
}
