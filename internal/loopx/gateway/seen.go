package gateway

import (
	"cmp"
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/canonical"
	"github.com/loopx-project/loopx-migrate/internal/format/fenceid"
	"github.com/loopx-project/loopx-migrate/internal/store/driver"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// The serving host and each joined host record the newest commit in seen.json, where status, adopt and restore look
// for it. Neither overwrites the entry of a commit that the store has lost: only adopt and restore do, after a person
// has accepted the loss.

// RecordOldTrail adds to seen.json the last commit of a service of release 0.4.0, which wrote only the audit trail.
// identity is the selected store's identity, if known. A commit that is older than seen.json is skipped: either the
// file covers it, or its loss was accepted.
func RecordOldTrail(place authority.Place, identity authority.Identity) error {
	trail, err := os.Stat(recordPath(place, trailName))
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	} else if err != nil {
		return err
	}
	folder := manifest.Open(place)
	written, absent := os.Stat(filepath.Join(folder.Dir(), "seen.json"))
	if absent == nil && trail.ModTime().Before(written.ModTime()) {
		return nil
	}
	commits, err := commitsInAuditTrail(place)
	if err != nil || len(commits) == 0 {
		return err
	}
	last := commits[len(commits)-1]
	seen, err := folder.Seen()
	if err != nil || last.Versioned || last.Cursor <= seen.Cursor || absent == nil && !last.At.After(written.ModTime()) {
		return err
	}
	identity = cmp.Or(identity, seen.Identity)
	return folder.AdvanceSeen(manifest.Seen{Identity: identity, Cursor: last.Cursor, Epochs: seen.Epochs})
}

// OperationMark identifies a commit on a joined host. Unlike a store's own digests, it outlasts
// every migration and restore behind the service.
func OperationMark(operationID string) string {
	return "operation:" + authority.DigestOf([]byte(operationID)).String()
}

// operationMarkAt is the OperationMark of the service's commit at a cursor.
func (c *client) operationMarkAt(ctx context.Context, cursor authority.Cursor) (string, error) {
	// A service of 0.4.0 ignores without_state, and sends the state too.
	answer, err := c.call(ctx, c.newRequest("scan").cursor("after_cursor", cursor-1).raw("limit", []byte("1")).raw("without_state", []byte("true")), "page")
	if err != nil {
		return "", err
	}
	for row := range canonical.Elements(answer["transactions"]) {
		return OperationMark(textField(row, "operation_id")), nil
	}
	return "", nil
}

// recordSeenCursor records on a joined host that the service has reached a cursor.
func recordSeenCursor(ctx context.Context, place authority.Place, c *client, cursor authority.Cursor) {
	if seen, err := manifest.Open(place).Seen(); err != nil || seen.Identity == c.identity && seen.Cursor >= cursor {
		return
	}
	if mark, err := c.operationMarkAt(ctx, cursor); err == nil && mark != "" {
		recordSeenCommit(ctx, place, c, manifest.Seen{Identity: c.identity, Cursor: cursor, Mark: mark})
	}
}

// recordSeenCommit records a commit on a joined host, if the service still has the previous one. If the service
// does not answer, only the commit's lease epochs are added, and the next commit tries again.
func recordSeenCommit(ctx context.Context, place authority.Place, c *client, newest manifest.Seen) {
	seen, err := manifest.Open(place).Seen()
	if err != nil {
		return
	}
	if seen.Identity == newest.Identity && seen.Mark != "" {
		switch mark, err := c.operationMarkAt(ctx, seen.Cursor); {
		case err != nil:
			newest.Cursor, newest.Mark = 0, ""
		case mark != seen.Mark:
			return
		}
	}
	_ = mergeSeenCommit(place, newest)
}

// mergeSeenCommit keeps the later commit and the higher lease epochs in seen.json. The background poll and relayCommit
// record an agent's commit at the same time, possibly in two gateways, and only relayCommit knows its lease epochs.
func mergeSeenCommit(place authority.Place, newest manifest.Seen) error {
	return manifest.Open(place).UpdateSeen(func(seen manifest.Seen) manifest.Seen {
		switch {
		case seen.Identity != newest.Identity:
			return newest
		case seen.Covers(newest):
			return seen.WithEpochs(newest.Epochs)
		}
		return newest.WithEpochs(seen.Epochs)
	})
}

// linkedStores read a joined Goal from its service.
type linkedStores struct{ *routedStores }

// Glance also fetches the OperationMark of the newest and of the marked commit, so that a replaced commit is detected.
func (l linkedStores) Glance(ctx context.Context, ref driver.Ref) (authority.Glance, error) {
	now, err := l.routedStores.Glance(ctx, ref)
	if err != nil || !l.usesGateway(ctx, ref) || now.End.Cursor == 0 {
		return now, err
	}
	now.Mark, err = l.client.operationMarkAt(ctx, now.End.Cursor)
	switch {
	case ref.Marked == now.End.Cursor:
		now.Marked = now.Mark
	case err == nil && ref.Marked != 0 && ref.Marked < now.End.Cursor:
		now.Marked, err = l.client.operationMarkAt(ctx, ref.Marked)
	}
	return now, err
}

// Open returns the service's Goal as a store that adopt can raise lease epochs in.
func (l linkedStores) Open(ctx context.Context, ref driver.Ref) (authority.History, error) {
	if !l.usesGateway(ctx, ref) {
		return l.routedStores.Open(ctx, ref)
	}
	return linkedStore{l.client}, nil
}

type linkedStore struct{ *client }

// Commit accepts only the commit with which adopt raises lease epochs above those of lost commits, and refuses all others.
func (l linkedStore) Commit(ctx context.Context, r authority.CommitRequest) (applied authority.Applied, err error) {
	if !strings.HasPrefix(r.OperationID, fenceid.LeaseEpochsPrefix) {
		return l.client.Commit(ctx, r)
	}
	answer, err := l.call(ctx, l.newRequest("commit").text("expected_provider_revision", string(r.Expected)).text("operation_id", r.OperationID).
		raw("events", r.Events).raw("next_projection", r.Projection).raw("receipts", r.Receipts), "applied")
	applied.Cursor, applied.Revision = cursorAndRevision(answer)
	return applied, err
}
