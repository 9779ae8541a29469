package reconcile

import (
	"context"
	"errors"

	"github.com/loopx-project/loopx-migrate/internal/goal/storeops"
	"github.com/loopx-project/loopx-migrate/internal/postgres/pgurl"
	"github.com/loopx-project/loopx-migrate/internal/store/diagnosis"
	"github.com/loopx-project/loopx-migrate/internal/store/driver"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// examineUnselectedServer checks a database that the Goal has left or is moving into. Such a database may well be gone,
// and its password with it, so only an input that differs from the record is a cause.
func (d *DatabaseCheck) examineUnselectedServer(ctx context.Context, m *manifest.Manifest) {
	if d.store.Identity == "" {
		d.store.Identity = d.findFormerServer(m).Identity
	}
	if d.store.Identity == "" {
		return
	}
	used := readServerBriefly(ctx, d.g, d.g.Live(d.store, driver.AccessReadOnly))
	isSilent := used.cause.Condition.Gone() || errors.Is(used.err, ErrLate)
	if isSilent && isRecordedConnection(d.g, used) {
		d.Finding = Unread
		return // a search at other addresses would delay every status
	}
	d.isUnselected = true
	d.examine(ctx, used)
	d.MovedTo = ""
	hasLaterWork := d.hasSeenLaterWork(m)
	if !hasLaterWork {
		d.Origin = ""
	}
	hasStalePassword := d.found.hasStore() && used.cause.IsWrongPassword() && hasOwnPassword(used.url)
	isAsRecorded := d.inputs.isEmpty() && !hasStalePassword
	if d.Err != nil && (hasLaterWork || isAsRecorded) {
		d.Finding = Unread
		d.Err = nil
	}
}

// findFormerServer returns what the records say of the database. It reads all earlier migrations, so it is slow.
func (d *DatabaseCheck) findFormerServer(m *manifest.Manifest) FormerServer {
	var found FormerServer
	found.Identity = d.store.Identity
	for _, former := range ListFormerServers(d.g, m) {
		if former.Tenant == d.store.Tenant && (found.Identity == "" || found.Identity == former.Identity) {
			found = former
		}
	}
	return found
}

func readServerBriefly(ctx context.Context, g *storeops.Goal, ref driver.Ref) (reply serverReply) {
	err := AskBriefly(ctx, ref.Server, func(ctx context.Context) error {
		reply = readServer(ctx, g, ref)
		return reply.err
	})
	reply.err = err
	reply.cause = diagnosis.Of(err)
	return reply
}

func isRecordedConnection(g *storeops.Goal, reply serverReply) bool {
	host, _ := g.Folder.LoadHost() // status reports an unreadable record
	isRecordedURL := g.Server == "" || pgurl.Effective(g.Server) == pgurl.Effective(host.Postgres)
	return isRecordedURL && len(listRelevantVariables(reply, host.Postgres)) == 0
}

// hasSeenLaterWork reports whether the command's own login has found more than the records know of. The runtime root
// may have been restored, so that they are outdated, and the shell is right.
func (d *DatabaseCheck) hasSeenLaterWork(m *manifest.Manifest) bool {
	seen := d.used.now
	if d.used.err != nil || seen.End.Cursor == 0 || d.inputs.url == "" {
		return false
	}
	if !d.used.hasStore() {
		root, isCopied, _ := d.g.Folder.Root() // without an id, any owner may be this root
		return isCopied || root.ID == "" || root.ID == seen.Lead
	}
	leftAt := d.findFormerServer(m).Cursor
	return seen.LeadEpoch > d.found.now.LeadEpoch || seen.End.Cursor > max(leftAt, d.found.now.End.Cursor)
}
