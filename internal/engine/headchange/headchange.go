// Package headchange plans and commits the transactions of upgrade-head and rebind, which bind a head to its store.
package headchange

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"path/filepath"
	"slices"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/canonical"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/format/coordination"
	"github.com/loopx-project/loopx-migrate/internal/goal/history"
	"github.com/loopx-project/loopx-migrate/internal/goal/request"
	"github.com/loopx-project/loopx-migrate/internal/goal/storeops"
	"github.com/loopx-project/loopx-migrate/internal/status/observe"
	"github.com/loopx-project/loopx-migrate/internal/store/driver"
	"github.com/loopx-project/loopx-migrate/internal/system/atomicfile"
	"github.com/loopx-project/loopx-migrate/internal/system/lockfile"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// headChangeActor is the actor in the receipts of upgrade-head and rebind. The real user is named only in the
// outcome, because receipts are part of the history and are copied and exported with it.
var headChangeActor = coordination.Actor{AgentID: "loopx-migrate", DeviceID: "operator"}

// Apply commits a change under LoopX's maintenance lock, which keeps agents from writing, and returns its facts.
// It takes the change from replan, because the head may have changed while it waited for the lock. A journal takes
// its own file lock itself.
func Apply(
	ctx context.Context,
	env *observe.Env,
	operation string,
	replan func() (Change, error),
) (facts map[string]string, err error) {
	if err := atomicfile.MkdirAll(filepath.Dir(env.Place.MaintenanceLock()), 0o700); err != nil {
		return nil, err
	}
	lock, err := lockfile.AcquireMarker(ctx, env.Place.MaintenanceLock(), env.LockWait)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, lock.Release()) }()
	c, err := replan()
	if err != nil {
		return nil, err
	}
	receipt, err := commitHeadChange(ctx, env, c, operation)
	return factsFromReceipt(receipt), err
}

// Change is a planned upgrade-head or rebind transaction.
type Change struct {
	Store       manifest.Binding // the authority and its head
	MigrationID string           // the migration that a rebind names
	Manifest    authority.Digest // of that migration
	Effects     []string

	ref   driver.Ref // the authority, with write access
	apply func(context.Context, *coordination.Authority, string) coordination.Result
}

// Plan plans upgrade-head or rebind. It verifies the authority, records its head, and checks that package
// coordination would accept the change. It writes nothing.
func Plan(ctx context.Context, env *observe.Env, seen observe.State, r request.Request) (Change, error) {
	switch v := seen.Verdict; {
	case v.Blocked:
		refusal := failure.Refuse(failure.KindUnproved, v.Reason, "no store is the authority now: %s", v.Detail)
		return Change{}, observe.PreferReadError(seen.Observation, refusal)
	case !env.InStore(seen):
		return Change{}, failure.Refuse(failure.KindRefused, "no_store_is_authority",
			"the Goal is in Markdown files; this command needs a journal or a database").
			WithRemedy("migrate the Goal with cutover first")
	}
	ref := env.Goal().Live(seen.Authority(), driver.AccessReadOnly)
	found, err := env.Goal().Verify(ctx, ref, nil, authority.Bookmark{})
	if err != nil {
		return Change{}, err
	}
	if found.End.Cursor == 0 {
		return Change{}, authority.Missing()
	}
	head := found.Newest()
	ref.Access = driver.AccessWrite
	c := Change{
		ref: ref,
		Store: manifest.Binding{
			Kind:          ref.Kind,
			Identity:      found.Identity,
			Tenant:        ref.Tenant,
			Cursor:        head.Cursor,
			Revision:      head.Revision,
			LogicalDigest: found.Logical,
		},
	}
	if r.Command == request.CommandUpgradeHead {
		return planUpgradeHead(env, c, head, r)
	}
	return planRebindHeadToStore(env, c, head, seen)
}

// planUpgradeHead plans the upgrade of a head from schema v0 to v1, which names its store. The
// operator must give that store's identity: it is never taken from whichever store happens to hold
// the head.
func planUpgradeHead(env *observe.Env, c Change, head authority.Head, r request.Request) (Change, error) {
	if r.Store != c.Store.Identity {
		return c, failure.Refuse(failure.KindRefused, string(coordination.ReasonLineage),
			"--store-identity names %s, and the authority is %s", r.Store, c.Store.Identity)
	}
	request := coordination.UpgradeRequest{Actor: headChangeActor, GoalID: env.Place.GoalID(), Store: r.Store}
	c.apply = func(ctx context.Context, a *coordination.Authority, operation string) coordination.Result {
		request.OperationID = operation
		return a.Upgrade(ctx, request)
	}
	request.OperationID = previewOperationID
	if _, err := coordination.UpgradeHead(head.Projection, request, env.Now()); err != nil {
		return c, classifyHeadChangeError(err)
	}
	c.Effects = []string{"rebuild the history of claims from the receipts and compare it with the current claims",
		"commit the head in schema v1, bound to " + string(r.Store) + ", as one transaction with its receipt"}
	return c, nil
}

// planRebindHeadToStore plans the transaction that makes a migrated head name the store that now holds it.
func planRebindHeadToStore(env *observe.Env, c Change, head authority.Head, seen observe.State) (Change, error) {
	m := seen.Snapshot.Manifest
	identity := c.Store.Identity
	switch {
	case m == nil:
		return c, history.ManifestMissing(env.Folder)
	case m.Phase == manifest.PhasePromoted && m.Target.Identity == identity,
		m.Phase == manifest.PhaseRolledBack && m.Source.Identity == identity:
	default:
		return c, failure.Refuse(failure.KindRefused, "wrong_phase",
			"the phase is %s, and migration %s has not made %s the authority", m.Phase, m.MigrationID, identity).
			WithRemedy("finish that migration first")
	}
	request := coordination.RebindRequest{
		Actor:          headChangeActor,
		GoalID:         env.Place.GoalID(),
		Store:          identity,
		MigrationID:    m.MigrationID,
		ManifestDigest: seen.Snapshot.Digest,
	}
	c.apply = func(ctx context.Context, a *coordination.Authority, operation string) coordination.Result {
		request.OperationID = operation
		return a.Rebind(ctx, request)
	}
	request.OperationID = previewOperationID
	if _, err := coordination.Rebind(head.Projection, request, env.Now()); err != nil {
		return c, classifyHeadChangeError(err)
	}
	c.MigrationID = m.MigrationID
	c.Manifest = seen.Snapshot.Digest
	c.Effects = []string{
		"commit the head bound to " + string(identity) +
			" as one transaction, with a receipt that names migration " + m.MigrationID + " and its manifest",
		"from then on agents may work on this Goal in this store",
	}
	return c, nil
}

// previewOperationID is a placeholder for the operation id while a head change is only planned.
const previewOperationID = "loopx-migrate:preview"

// OperationID returns the operation id under which a head change is committed to the store. A store
// has no fields for the user or the request's fingerprint, so both are hashed into the id.
func OperationID(op manifest.Command, fingerprint authority.Digest) string {
	var text []byte
	for _, part := range []string{op.Principal, op.GoalID, op.OperationID, fingerprint.String()} {
		text = fmt.Appendf(text, "%d:%s", len(part), part)
	}
	return "loopx-migrate:" + op.Kind + ":" + authority.DigestOf(text).String()[:32]
}

// Find looks in the authority for the receipt of an earlier attempt. It returns its facts, or nil.
func Find(ctx context.Context, env *observe.Env, operation string) (facts map[string]string, err error) {
	seen, err := env.ReadAuthority(ctx)
	if err != nil || !env.InStore(seen) {
		return nil, err // planning will report why there is no store
	}
	store, err := env.Stores.Open(ctx, env.Goal().Live(seen.Authority(), driver.AccessReadOnly))
	if err != nil {
		return nil, err
	}
	defer storeops.Closing(store, &err)
	stored, err := store.Receipt(ctx, operation)
	if errors.Is(err, authority.ErrMissing) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	receipts := slices.Collect(canonical.Elements(stored.Receipts))
	if len(receipts) != 1 {
		return nil, failure.Refuse(failure.KindUnproved, "receipt_malformed",
			"the transaction of this operation has %d receipts", len(receipts))
	}
	receipt, err := coordination.ParseReceipt(receipts[0])
	if err != nil {
		return nil, err
	}
	return factsFromReceipt(receipt), nil
}

func commitHeadChange(
	ctx context.Context,
	env *observe.Env,
	c Change,
	operation string,
) (receipt coordination.Receipt, err error) {
	store, err := env.Stores.Open(ctx, c.ref)
	if err != nil {
		return receipt, err
	}
	defer storeops.Closing(store, &err)
	applied := c.apply(ctx, &coordination.Authority{Store: store, Clock: env.Clock}, operation)
	if applied.Refusal == nil {
		return applied.Receipt, nil
	}
	return receipt, classifyHeadChangeError(errors.Join(applied.Refusal, applied.Err))
}

// classifyHeadChangeError converts an error of package coordination. A rejected head or request
// becomes a final refusal. An unreachable store or an unknown result does not, so the command can
// be retried.
func classifyHeadChangeError(err error) error {
	var refusal *coordination.Refusal
	var head *coordination.HeadError
	switch {
	case errors.As(err, &head):
		return &failure.Refusal{
			Kind:     failure.KindRefused,
			Reason:   string(head.Reason),
			Sentence: "the Goal's newest state (its head) does not allow this change",
			Err:      err,
		}
	case !errors.As(err, &refusal):
		return err
	}
	result := &failure.Refusal{Reason: string(refusal.Reason), Sentence: "the command is refused", Err: err}
	switch refusal.Outcome {
	case coordination.Rejected:
		result.Kind = failure.KindRefused
		result.Sentence = cmp.Or(refusal.Detail, result.Sentence)
	case coordination.Conflict:
		result.Kind = failure.KindConflict
	default:
		return classifyHeadCommitFailure(result, refusal)
	}
	return result
}

// classifyHeadCommitFailure classifies a failure that is neither a rejection nor a conflict: as a
// store's error, an invalid head, or a commit whose result is unknown.
func classifyHeadCommitFailure(result *failure.Refusal, refusal *coordination.Refusal) error {
	var store *authority.Error
	invalidHead := []coordination.Reason{
		coordination.ReasonHeadCorruption,
		coordination.ReasonHeadSchema,
		coordination.ReasonHeadMigration,
	}
	switch {
	case errors.As(result.Err, &store) && refusal.Reason != coordination.ReasonUnproved:
		return store
	case slices.Contains(invalidHead, refusal.Reason):
		result.Kind = failure.KindRefused
	default:
		result.Kind = failure.KindUnproved
		result.Sentence = "it is not known whether the transaction was committed; run the same command again to find out"
	}
	return result
}

func factsFromReceipt(r coordination.Receipt) map[string]string {
	facts := map[string]string{
		"transaction_operation_id":    r.OperationID,
		"accepted_authority_revision": fmt.Sprint(r.AuthorityRevision),
		"store_binding":               string(r.Binding),
		"previous_store_binding":      string(r.PreviousBinding),
		"previous_schema_version":     r.PreviousSchema,
		"migration_id":                r.MigrationID,
		"manifest_digest":             r.ManifestDigest,
		"receipt_sha256":              authority.DigestOf(r.Canonical()).String(),
	}
	maps.DeleteFunc(facts, func(_, value string) bool { return value == "" })
	return facts
}
