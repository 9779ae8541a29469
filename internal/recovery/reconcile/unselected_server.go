package reconcile

import (
	"context"
	"errors"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/failure/diagnosis"
	"github.com/loopx-project/loopx-migrate/internal/postgres/pgurl"
	"github.com/loopx-project/loopx-migrate/manifest"
	"github.com/loopx-project/loopx-migrate/side"
)

// lookAtUnselectedServer takes the second look at a database that the Goal has left or is moving into. Such a database
// may well be gone, and its password with it, so only an input that differs from the record is blamed.
func lookAtUnselectedServer(
	ctx context.Context,
	g *side.Goal,
	m *manifest.Manifest,
	store manifest.Binding,
	symptom Symptom,
) SecondLook {
	var leftAt authority.Cursor
	for _, former := range ListFormerServers(g, m) {
		if former.Tenant == store.Tenant && (store.Identity == "" || store.Identity == former.Identity) {
			store.Identity = former.Identity
			leftAt = former.Cursor
		}
	}
	if store.Identity == "" {
		return SecondLook{}
	}
	used := readServerBriefly(ctx, g, g.Live(store, side.AccessReadOnly))
	isSilent := used.cause.Condition.Gone() || errors.Is(used.err, ErrLate)
	if isSilent && isRecordedConnection(g, used) {
		return SecondLook{} // a search at other addresses would delay every status
	}
	l := SecondLook{g: g, store: store, isUnselected: true}
	l.examine(ctx, used, symptom)
	hasStalePassword := l.found.hasStore() && used.cause.IsWrongPassword() && hasOwnPassword(used.url)
	switch {
	case l.hasSeenLaterWork(leftAt):
		return SecondLook{Origin: l.Origin}
	case l.inputs.isEmpty() && !hasStalePassword:
		return SecondLook{}
	}
	return SecondLook{Err: l.Err}
}

func readServerBriefly(ctx context.Context, g *side.Goal, ref side.Ref) (reply serverReply) {
	err := AskBriefly(ctx, ref.Server, func(ctx context.Context) error {
		reply = readServer(ctx, g, ref)
		return reply.err
	})
	reply.err = err
	reply.cause = diagnosis.Of(err)
	return reply
}

func isRecordedConnection(g *side.Goal, reply serverReply) bool {
	host, _ := g.Folder.LoadHost() // status reports an unreadable record
	isRecordedURL := g.Server == "" || pgurl.Effective(g.Server) == pgurl.Effective(host.Postgres)
	return isRecordedURL && len(listRelevantVariables(reply, host.Postgres)) == 0
}

// hasSeenLaterWork reports whether the command's own login has found more than the records know of. The runtime root
// may have been restored, so that they are outdated, and the shell is right.
func (l *SecondLook) hasSeenLaterWork(leftAt authority.Cursor) bool {
	seen := l.used.now
	if l.used.err != nil || seen.End.Cursor == 0 || l.inputs.url == "" {
		return false
	}
	if !l.used.hasStore() {
		root, isCopied, _ := l.g.Folder.Root() // without an id, any owner may be this root
		return isCopied || root.ID == "" || root.ID == seen.Lead
	}
	return seen.LeadEpoch > l.found.now.LeadEpoch || seen.End.Cursor > max(leftAt, l.found.now.End.Cursor)
}
