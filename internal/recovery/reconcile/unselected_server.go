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

// checkUnselectedServer takes the second look at a database that the Goal has left or is moving into. Such a database
// may well be gone, and its password with it, so only an input that differs from the record is blamed.
func checkUnselectedServer(
	ctx context.Context,
	g *side.Goal,
	m *manifest.Manifest,
	store manifest.Binding,
	symptom Symptom,
) DatabaseCheck {
	var leftAt authority.Cursor
	for _, former := range ListFormerServers(g, m) {
		if former.Tenant == store.Tenant && (store.Identity == "" || store.Identity == former.Identity) {
			store.Identity = former.Identity
			leftAt = former.Cursor
		}
	}
	if store.Identity == "" {
		return DatabaseCheck{}
	}
	used := readServerBriefly(ctx, g, g.Live(store, side.AccessReadOnly))
	isSilent := used.cause.Condition.Gone() || errors.Is(used.err, ErrLate)
	if isSilent && isRecordedConnection(g, used) {
		return DatabaseCheck{} // a search at other addresses would delay every status
	}
	d := DatabaseCheck{g: g, store: store, isUnselected: true}
	d.examine(ctx, used, symptom)
	hasStalePassword := d.found.hasStore() && used.cause.IsWrongPassword() && hasOwnPassword(used.url)
	switch {
	case d.hasSeenLaterWork(leftAt):
		return DatabaseCheck{Origin: d.Origin}
	case d.inputs.isEmpty() && !hasStalePassword:
		return DatabaseCheck{}
	}
	return DatabaseCheck{Err: d.Err}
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
func (d *DatabaseCheck) hasSeenLaterWork(leftAt authority.Cursor) bool {
	seen := d.used.now
	if d.used.err != nil || seen.End.Cursor == 0 || d.inputs.url == "" {
		return false
	}
	if !d.used.hasStore() {
		root, isCopied, _ := d.g.Folder.Root() // without an id, any owner may be this root
		return isCopied || root.ID == "" || root.ID == seen.Lead
	}
	return seen.LeadEpoch > d.found.now.LeadEpoch || seen.End.Cursor > max(leftAt, d.found.now.End.Cursor)
}
