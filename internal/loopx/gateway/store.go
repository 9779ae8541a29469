package gateway

import (
	"cmp"
	"context"
	"errors"
	"io"
	"path/filepath"
	"strconv"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/internal/canonical"
	"github.com/loopx-project/loopx-migrate/internal/format/fenceid"
	"github.com/loopx-project/loopx-migrate/internal/goal/storeops"
	"github.com/loopx-project/loopx-migrate/internal/goal/writable"
	"github.com/loopx-project/loopx-migrate/internal/store/driver"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// scanBatch is how many transactions of a page are in memory at once. Each holds a whole state.
const scanBatch = 16

func (s *server) answerLocalCall(ctx context.Context, out io.Writer, r request) error {
	place, ref, err := s.authorize(r)
	if err != nil {
		return s.sendError(out, r, err)
	}
	if ref.Tenant == ServiceTenant {
		return s.relayToService(ctx, out, place, r)
	}
	store, err := s.Stores.Open(ctx, ref)
	if err != nil {
		return s.sendError(out, r, err)
	}
	defer func() { _ = store.Close() }() // must not turn an applied commit into a failure
	var answer object
	switch r.method {
	case "identity":
		var identity authority.Identity
		identity, err = s.identity(ctx, ref)
		answer = identityReply(identity)
	case "load":
		var head authority.Head
		if head, err = s.loadGuarded(ctx, place, ref, store); err == nil {
			answer = headReply(ctx, store, head, r.arguments)
		}
	case "receipt":
		answer, err = answerReceipt(ctx, store, r.arguments)
	case "commit":
		var applied authority.Applied
		applied, err = s.commitDirectly(ctx, place, ref, store, parseCommit(r.arguments))
		answer = newReply("applied").withPosition(applied.Cursor, applied.Revision)
	case "describe":
		answer, err = s.describeStore(ctx, store, ref, r)
	case "check":
		answer, err = replyWithReport(s.checkDirectCommit(ctx, place, ref))
	case "scan":
		return s.answerScan(ctx, out, store, r)
	}
	if err != nil {
		return s.sendError(out, r, s.explainIfCausedByMigration(ctx, ref, r, err))
	}
	return send(out, answer)
}

// authorize returns the store of a request if the selector names exactly that one. The selector
// is read for each call, so that a migration takes effect at once.
func (s *server) authorize(r request) (authority.Place, driver.Ref, error) {
	const notServed = "gateway_goal_not_served"
	root := cmp.Or(s.Root, filepath.Clean(r.root))
	place, err := authority.NewPlace(root, r.goal)
	if err != nil {
		return place, driver.Ref{}, failedCallError("gateway_request_invalid", "the request needs an absolute runtime root and a valid Goal id")
	}
	switch selector := fence.ReadSelector(place); {
	case selector.State == fence.SelectorFrozen:
		return place, driver.Ref{}, errFrozen
	case selector.State == fence.SelectorUnreadable:
		return place, driver.Ref{}, failedCallError(notServed, "the gateway cannot use its selector of this Goal: %s", selector.Problem)
	case selector.Selection == nil:
		return place, driver.Ref{}, failedCallError(notServed, "the gateway's runtime root has no selector for this Goal")
	case selector.Selection.Provider != authority.KindPostgreSQL:
		return place, driver.Ref{}, failedCallError("goal_left_server", "the Goal has moved to %s", selector.Selection.Provider.Called())
	case selector.Selection.TenantID != r.tenant || selector.Selection.StoreIdentity != r.identity:
		return place, driver.Ref{}, failedCallError(notServed, "the gateway's selector of this Goal names another tenant or store identity")
	}
	ref := driver.Ref{Kind: authority.KindPostgreSQL, Goal: r.goal, Tenant: r.tenant, Identity: r.identity, Server: s.Server, Access: driver.AccessWrite}
	if ref.Server != "" {
		return place, ref, nil
	}
	host, err := manifest.Open(place).LoadHost()
	ref.Server = host.Postgres
	return place, ref, err
}

// identity returns the store's identity, or an error if the Goal is being migrated. LoopX asks for the identity
// whenever it opens the store, and shows the error's reason to the user.
func (s *server) identity(ctx context.Context, ref driver.Ref) (authority.Identity, error) {
	seen, err := s.Stores.Glance(ctx, ref)
	if err != nil {
		return "", err
	}
	return seen.Identity, checkNotMigrating(seen)
}

func identityReply(id authority.Identity) object {
	return newReply("available").text("store_identity", string(id))
}

// describeStore answers describe, which is not one of LoopX's methods: status asks it on a host
// that has no database credential.
func (s *server) describeStore(ctx context.Context, store authority.Store, ref driver.Ref, r request) (object, error) {
	ref.Marked, _ = authority.ParseCursor(r.arguments.Text("marked")) // optional
	seen, err := s.Stores.Glance(ctx, ref)
	if err != nil {
		return nil, err
	}
	d := Description{Glance: seen, Store: ref.Kind}
	if clock, has := store.(driver.ClockSkewReader); has {
		d.Skew, _ = clock.ClockSkew(ctx) // only for a warning
	}
	return describeReply(d, nil)
}

// checkCanCommit tests whether this gateway's own credential could commit.
func (s *server) checkCanCommit(ctx context.Context, place authority.Place, ref driver.Ref, head authority.Head) (writable.Report, error) {
	g := &storeops.Goal{Place: place, Folder: manifest.Open(place), Stores: s.Stores, Server: ref.Server}
	live := manifest.Binding{Kind: ref.Kind, Identity: ref.Identity, Tenant: ref.Tenant}
	if ref.Tenant != "" { // skip the local files: the gateway's runtime root may be a read-only copy
		return writable.ServerWithHead(ctx, g, live, head)
	}
	return writable.Check(ctx, g, live, head)
}

// checkNotMigrating refuses a Goal whose rows in PostgreSQL may not be its current state. A cutover out of PostgreSQL
// leaves the rows behind a fence, and the agents' database role cannot see whether the cutover has finished.
func checkNotMigrating(seen authority.Glance) error {
	switch {
	case seen.Fence != "" && (seen.End.Cursor == 0 || seen.Went != ""):
		return failedCallError("goal_left_server", "the Goal was moved out of PostgreSQL%s; see loopx-migrate status --all", byOwnerSuffix(seen))
	case seen.Candidate != "" || fenceid.IsOurs(seen.Fence):
		return frozenError(seen)
	}
	return nil
}

func frozenError(seen authority.Glance) error {
	return failedCallError("goal_frozen", "the Goal was frozen in PostgreSQL%s and may have moved; see loopx-migrate status --all", byOwnerSuffix(seen))
}

func byOwnerSuffix(seen authority.Glance) string {
	if seen.LeadName == "" {
		return ""
	}
	return " by " + seen.LeadName
}

// explainIfCausedByMigration replaces a store error by a clearer one if a migration caused it. In particular, a
// receipt that moved with its Goal must not be reported as missing.
func (s *server) explainIfCausedByMigration(ctx context.Context, ref driver.Ref, r request, err error) error {
	class, reason := authority.ReasonOf(err)
	if class != authority.ClassMissing && class != authority.ClassConflict && reason != authority.ReasonTransactionFailed {
		return err
	}
	seen, unknown := s.Stores.Glance(ctx, ref)
	switch {
	case unknown != nil && errors.Is(err, authority.ErrMissing):
		return unknown
	case unknown != nil:
		return err
	case checkNotMigrating(seen) != nil:
		return checkNotMigrating(seen)
	case r.method == "commit" && seen.Fence != "" && class == authority.ClassFailed:
		return frozenError(seen)
	}
	return err
}

// storeReader has the read methods that a store and a servedGoal share.
type storeReader interface {
	Load(context.Context) (authority.Head, error)
	Receipt(ctx context.Context, operation string) (authority.Receipt, error)
	Scan(ctx context.Context, after authority.Cursor, limit int) (authority.Page, error)
}

func answerLoad(ctx context.Context, store storeReader, arguments canonical.Map) (object, error) {
	head, err := store.Load(ctx)
	if err != nil {
		return nil, err
	}
	return headReply(ctx, store, head, arguments), nil
}

func headReply(ctx context.Context, store storeReader, head authority.Head, arguments canonical.Map) object {
	if arguments[argBase] != nil {
		return headPatchReply(ctx, store, head, arguments)
	}
	return newReply("loaded").withPosition(head.Cursor, head.Revision).raw("head", head.Projection)
}

func answerReceipt(ctx context.Context, store storeReader, arguments canonical.Map) (object, error) {
	found, err := store.Receipt(ctx, arguments.Text("operation_id"))
	return newReply("found").withPosition(found.Cursor, found.Revision).raw("receipts", found.Receipts), err
}

func parseCommit(arguments canonical.Map) authority.CommitRequest {
	return authority.CommitRequest{
		Expected: authority.Revision(arguments.Text("expected_provider_revision")), OperationID: arguments.Text("operation_id"),
		Events: arguments["events"], Projection: arguments["next_projection"], Receipts: arguments["receipts"]}
}

// answerScan streams a page in batches, which fit together because a history only grows. A failure
// after the first batch cuts the answer off, and the hook reports the store as unavailable.
func (s *server) answerScan(ctx context.Context, out io.Writer, store storeReader, r request) (err error) {
	var after authority.Cursor
	if text := r.arguments.Text("after_cursor"); text != "" {
		if after, err = authority.ParseCursor(text); err != nil {
			return s.sendError(out, r, failedCallError(authority.ReasonInvalidScan, "provider cursor is invalid"))
		}
	}
	left, err := strconv.Atoi(string(r.arguments["limit"]))
	if err != nil {
		return s.sendError(out, r, failedCallError(authority.ReasonInvalidScan, "scan limit must be a positive integer"))
	}
	page, err := store.Scan(ctx, after, min(left, scanBatch))
	if err != nil {
		return s.sendError(out, r, err)
	}
	answer, separator := newReply("page").raw("transactions", []byte("[")), ""
	for {
		for _, t := range page.Transactions {
			row := object("{").withPosition(t.Cursor, t.Revision).text("operation_id", t.OperationID).
				raw("events", t.Events).raw("receipts", t.Receipts)
			if string(r.arguments["without_state"]) != "true" {
				row = row.raw("projection", t.Projection)
			}
			answer, separator = append(append(append(answer, separator...), row...), '}'), ","
		}
		if left -= len(page.Transactions); left == 0 || !page.HasMore {
			return send(out, append(answer, ']').cursor("next_cursor", page.Next).raw("has_more", strconv.AppendBool(nil, page.HasMore)))
		}
		if _, err := out.Write(answer); err != nil {
			return err
		}
		answer = answer[:0]
		if page, err = store.Scan(ctx, page.Next, min(left, scanBatch)); err != nil {
			s.Log.Warn("scan cut off", "goal", r.goal, "error", err)
			return err
		}
	}
}
