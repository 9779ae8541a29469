package coordination

import (
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/canonical"
	"github.com/loopx-project/loopx-migrate/internal/format/head"
)

// view is the interface through which commands read and patch a head of either shape. A patched head keeps its shape.
type view interface {
	goal() string
	binding() authority.Identity // empty for a projection head
	mode() Mode
	todo(id string) (Todo, bool)
	unreleasedLeases() []Lease // including expired ones
	claimedTodoIDs() []string  // ids of open Todos that are claimed
	applyPatch(p patch) (Step, error)
}

// Todo is one Todo with its lease and everything else that a decision needs.
type Todo struct {
	ID        string
	Revision  int64
	Status    string // open or done; on a projection head also blocked, deferred, archived
	ClaimedBy string
	Watermark int64 // the epoch of its last lease
	Lease     Lease // its ID is empty if the Todo has no lease
	Tokens    map[string]authority.Canonical
	Scopes    []string // scopes a lease must have
	UserGate  bool

	permits         func(agent string) bool
	gated           bool // always false for a projection head
	dependenciesMet bool
}

func (t Todo) holder() string { return cmp.Or(t.ClaimedBy, t.Lease.Owner) }

// Lease is a lease that was not released. It may have expired.
type Lease struct {
	TodoID    string
	ID        string
	Owner     string
	Epoch     int64
	ExpiresAt Instant
	Scopes    []string
}

// isActive reports whether the lease exists and expires after now.
func (l Lease) isActive(now time.Time) bool {
	end, ok := l.ExpiresAt.Time()
	return l.ID != "" && ok && end.After(now)
}

// parseHeadView parses a head of either shape. It refuses a v0 head, which must be upgraded first.
func (a *Authority) parseHeadView(ctx context.Context, head authority.Head) (view, error) {
	switch canonical.MapOf(head.Projection).Text("schema_version") {
	case SchemaV1:
		h, err := ParseCoordinationHead(head.Projection)
		if err != nil {
			return nil, err
		}
		return h, nil
	case SchemaV0:
		return nil, &HeadError{Reason: ReasonHeadMigration, Path: "schema_version", Detail: "upgrade the head first; a v0 head is never read as current"}
	case ProjectionSchema:
		h, err := readProjection(head)
		if err != nil {
			return nil, err
		}
		h.revisions, err = a.revisionCounter.CountUpTo(ctx, a.Store, head)
		if errors.Is(err, ErrShortHistory) {
			return nil, &HeadError{Reason: ReasonHeadCorruption, Path: "cursor", Detail: err.Error()}
		}
		return h, err
	}
	return nil, &HeadError{Reason: ReasonHeadSchema, Path: "schema_version", Detail: "this tool does not know this kind of head"}
}

// Look reads one Todo with its lease, as a command would see it. An unknown Todo is a
// *Refusal with todo_unknown; other errors are *HeadError or the store's.
func (a *Authority) Look(ctx context.Context, id string) (Todo, error) {
	head, err := a.Store.Load(ctx)
	if err != nil {
		return Todo{}, err
	}
	v, err := a.parseHeadView(ctx, head)
	if err != nil {
		return Todo{}, err
	}
	todo, known := v.todo(id)
	if !known {
		return todo, todoExistenceRefusal(false)
	}
	return todo, nil
}

// observedRevision returns the authority revision of a head, or 0 if it is malformed.
func observedRevision(head authority.Head) int64 {
	if m := canonical.MapOf(head.Projection); m["authority_revision"] != nil {
		n, _ := canonical.Integer(m["authority_revision"])
		return n
	}
	return int64(head.Cursor)
}

// The values of Result.Authorization.
const (
	AuthorizationActive     = "active"
	AuthorizationExpired    = "expired"
	AuthorizationSuperseded = "superseded"
)

// receiptLeaseStatus returns the current status of a receipt's lease, or "" if it has none.
func receiptLeaseStatus(head authority.Head, r Receipt, now time.Time) string {
	if r.LeaseID == "" {
		return ""
	}
	lease := leaseIn(head.Projection, r.TodoID)
	switch {
	case lease.ID != r.LeaseID || lease.Epoch != r.LeaseEpoch:
		return AuthorizationSuperseded
	case lease.isActive(now):
		return AuthorizationActive
	}
	return AuthorizationExpired
}

// leaseIn returns a Todo's unreleased lease in a head of either shape.
func leaseIn(projection authority.Canonical, todo string) Lease {
	m := canonical.MapOf(projection)
	if m.Text("schema_version") == ProjectionSchema {
		return projectionLease(head.RecordsOf(m["leases"]).Of(todo))
	}
	o := canonical.MapOf(canonical.MapOf(canonical.MapOf(m["coordination"])["leases"])[todo])
	epoch, _ := canonical.Integer(o["lease_epoch"])
	return Lease{ID: o.Text("lease_id"), Epoch: epoch, ExpiresAt: Instant(o.Text("expires_at"))}
}
