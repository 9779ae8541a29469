package nokvstore

import (
	"bytes"
	"context"
	"errors"
	"slices"
	"strings"
	"sync"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/canonical"
)

// Options selects a Goal's document.
type Options struct {
	Config    Config
	Workbench string
	Tenant    string
	GoalID    string
	// Identity is the identity that the workbench must have. If it is empty, the first one read is accepted.
	Identity authority.Identity
	// Write allows commits.
	Write bool
}

// Store is one Goal's document. It is safe for concurrent use, but the child process handles one request at a time.
type Store struct {
	authority.Named
	options Options
	path    string
	client  *client

	mu       sync.Mutex
	identity authority.Identity // the identity that the workbench must have
	cached   *history           // the last verified document
}

// Open returns a Store without starting the child process. An invalid id is ReasonConfig.
func Open(options Options) (*Store, error) {
	for name, id := range map[string]string{"tenant": options.Tenant, "workbench": options.Workbench, "goal": options.GoalID} {
		if !canonical.ValidID(id) {
			return nil, &authority.Error{Verb: "open", Kind: authority.KindNoKV, Goal: options.GoalID, Class: authority.ClassFailed,
				Reason: ReasonConfig, Field: name, Detail: "must be a non-empty trimmed string"}
		}
	}
	return &Store{Named: authority.Name(authority.KindNoKV, options.GoalID), options: options, identity: options.Identity,
		path: Path(options.Tenant, options.GoalID), client: newClient(options.Config)}, nil
}

// Close stops the child process.
func (s *Store) Close() error {
	s.client.close()
	return nil
}

// Identity asks the server for the workbench's identity.
func (s *Store) Identity(ctx context.Context) (authority.Identity, error) {
	identity, err := s.checkIdentity(ctx)
	return identity, s.wrapError("identity", err)
}

// checkIdentity returns the workbench's identity, and fails if it has changed. Otherwise a document that
// is missing from a recreated workbench would look like a new Goal.
func (s *Store) checkIdentity(ctx context.Context) (authority.Identity, error) {
	r, err := s.call(ctx, request{Operation: "store_identity", Workbench: s.options.Workbench})
	if err != nil {
		return "", err
	}
	identity := authority.Identity(r.Identity)
	digits, ours := strings.CutPrefix(r.Identity, "nokv:"+s.options.Workbench+":")
	if r.Status != "available" || !ours || len(digits) != 32 || !identity.Valid(authority.KindNoKV) {
		return "", refuse(authority.ClassFailed, authority.ReasonIdentityInvalid, "NoKV store identity does not match the bound workbench incarnation")
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.identity == "" {
		s.identity = identity
	}
	if identity != s.identity {
		return "", refuse(authority.ClassFailed, ReasonIdentityMismatch,
			"the workbench was restored or made again: it is not the one that this Goal was in")
	}
	return identity, nil
}

// call sends a request to the child, and turns a failure reply into an *authority.Draft. A child that
// does not reply is ClassUnavailable.
func (s *Store) call(ctx context.Context, r request) (reply, error) {
	answer, err := s.client.call(ctx, r)
	if refused, is := errors.AsType[notReadyError](err); is {
		answer, err = refused.reply, nil
		if class := authority.Class(answer.Status); class != authority.ClassFailed && class != authority.ClassUnavailable {
			return answer, violation("the program of the NoKV configuration gave no valid answer to open")
		}
	}
	if err != nil {
		return answer, refuse(authority.ClassUnavailable, ReasonTransport, "").Because(err)
	}
	switch class := authority.Class(answer.Status); class {
	case authority.ClassFailed, authority.ClassUnavailable, authority.ClassAmbiguous:
		return answer, refuse(class, authority.Reason(answer.ReasonCode), answer.Reason)
	}
	return answer, nil
}

// blob is the content at the document's path. Generation 0 means that there is none.
type blob struct {
	text       []byte
	generation int64
}

func (s *Store) readBlob(ctx context.Context) (blob, error) {
	r, err := s.call(ctx, request{Operation: "read_blob", Workbench: s.options.Workbench, Path: s.path})
	switch {
	case err != nil || r.Status == "missing":
		return blob{}, err
	case r.Status != "loaded":
		return blob{}, violation("the NoKV program gave no valid answer to read_blob")
	case r.Generation < 1:
		return blob{}, violation("NoKV read generation must be a positive safe integer")
	}
	return blob{r.Bytes, r.Generation}, nil
}

// loadHistory reads and verifies the current document. Before the first commit it returns an empty history.
func (s *Store) loadHistory(ctx context.Context) (*history, error) {
	identity, err := s.checkIdentity(ctx)
	if err != nil {
		return nil, err
	}
	found, err := s.readBlob(ctx)
	if err != nil {
		return nil, err
	}
	return s.verifyCached(s.documentKey(identity), found)
}

func (s *Store) documentKey(identity authority.Identity) documentKey {
	return documentKey{tenant: s.options.Tenant, goal: s.options.GoalID, identity: identity}
}

// verifyCached verifies a document, unless it is the one that was verified last.
func (s *Store) verifyCached(o documentKey, found blob) (*history, error) {
	if found.generation == 0 {
		return &history{documentKey: o}, nil
	}
	s.mu.Lock()
	known := s.cached
	s.mu.Unlock()
	if known != nil && int64(len(known.rows)) == found.generation && bytes.Equal(known.text, found.text) {
		return known, nil
	}
	h, err := o.verifyDocument(found.text, found.generation)
	if err == nil {
		s.cacheHistory(h)
	}
	return h, err
}

func (s *Store) cacheHistory(h *history) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.cached = h
}

// queryHistory runs ask on the current document, and wraps its error.
func queryHistory[T any](ctx context.Context, s *Store, verb string, ask func(*history) (T, error)) (answer T, err error) {
	h, err := s.loadHistory(ctx)
	if err == nil {
		answer, err = ask(h)
	}
	return answer, s.wrapError(verb, err)
}

// Load returns the head.
func (s *Store) Load(ctx context.Context) (authority.Head, error) {
	return queryHistory(ctx, s, "load", (*history).head)
}

// Receipt returns an operation's receipts.
func (s *Store) Receipt(ctx context.Context, operationID string) (authority.Receipt, error) {
	if !canonical.ValidID(operationID) {
		return authority.Receipt{}, s.wrapError("receipt", invalidOperationIDError(operationID))
	}
	return queryHistory(ctx, s, "receipt", func(h *history) (authority.Receipt, error) { return h.receipt(operationID) })
}

func invalidOperationIDError(operationID string) error {
	return refuse(authority.ClassFailed, authority.ReasonInvalidOperationID, "operation id must be a non-empty trimmed string").Operation(operationID)
}

// Scan returns up to limit transactions after a cursor.
func (s *Store) Scan(ctx context.Context, after authority.Cursor, limit int) (authority.Page, error) {
	if err := authority.CheckLimit(limit); err != nil {
		return authority.Page{}, s.wrapError("scan", err)
	}
	return queryHistory(ctx, s, "scan", func(h *history) (authority.Page, error) { return h.scan(after, limit) })
}

// Audit verifies the document, as every read does, and passes its rows to visit.
func (s *Store) Audit(ctx context.Context, from *authority.Bookmark, visit func(authority.Row) error) (authority.Lineage, error) {
	return queryHistory(ctx, s, "audit", func(h *history) (authority.Lineage, error) { return h.audit(ctx, from, visit) })
}

// Glance reads the whole document, because nothing smaller records the last commit.
func (s *Store) Glance(ctx context.Context) (authority.Glance, error) {
	return queryHistory(ctx, s, "glance", func(h *history) (authority.Glance, error) {
		return authority.Glance{Identity: h.identity, End: h.lastApplied(), Open: true}, nil
	})
}

// View audits the document and keeps it in memory.
func (s *Store) View(ctx context.Context) (authority.View, error) {
	v, err := queryHistory(ctx, s, "audit", func(h *history) (*view, error) {
		lineage, err := h.audit(ctx, nil, nil)
		return &view{s.Named, s, h, lineage}, err
	})
	if err != nil {
		return nil, err
	}
	return v, nil
}

type view struct {
	authority.Named
	store   *Store
	history *history
	lineage authority.Lineage
}

// Lineage returns the result of the audit.
func (v *view) Lineage() authority.Lineage { return v.lineage }

// Close does nothing.
func (v *view) Close() error { return nil }

// Identity returns the document's store identity.
func (v *view) Identity(context.Context) (authority.Identity, error) { return v.history.identity, nil }

// Load returns the head.
func (v *view) Load(context.Context) (authority.Head, error) {
	head, err := v.history.head()
	return head, v.store.wrapError("load", err)
}

// Receipt returns an operation's receipts.
func (v *view) Receipt(_ context.Context, operationID string) (authority.Receipt, error) {
	receipt, err := v.history.receipt(operationID)
	return receipt, v.store.wrapError("receipt", err)
}

// Scan returns up to limit transactions after a cursor.
func (v *view) Scan(_ context.Context, after authority.Cursor, limit int) (authority.Page, error) {
	page, err := v.history.scan(after, limit)
	return page, v.store.wrapError("scan", err)
}

// Operations returns every operation id in cursor order.
func (v *view) Operations(context.Context) (ids []string, err error) {
	for _, row := range v.history.rows {
		ids = append(ids, row.OperationID)
	}
	return ids, nil
}

// CheckCommit makes the same checks as Commit against this document.
func (v *view) CheckCommit(_ context.Context, request authority.CommitRequest) error {
	_, err := v.history.withRequestAppended(request)
	return v.store.wrapError("commit", err)
}

func (h *history) head() (authority.Head, error) {
	if len(h.rows) == 0 {
		return authority.Head{}, authority.Missing()
	}
	end := h.lastApplied()
	return authority.Head{Cursor: end.Cursor, Revision: end.Revision, Projection: slices.Clone(h.rows[len(h.rows)-1].Projection)}, nil
}

func (h *history) receipt(operationID string) (authority.Receipt, error) {
	if !canonical.ValidID(operationID) {
		return authority.Receipt{}, invalidOperationIDError(operationID)
	}
	cursor, known := h.operations[operationID]
	if !known {
		return authority.Receipt{}, authority.Missing().Operation(operationID)
	}
	row := h.rows[cursor-1]
	return authority.Receipt{Cursor: cursor, Revision: row.Revision, Receipts: slices.Clone(row.Receipts)}, nil
}

func (h *history) scan(after authority.Cursor, limit int) (authority.Page, error) {
	b, err := authority.BoundsOf(after, limit, authority.Cursor(len(h.rows)))
	if err != nil {
		return authority.Page{}, err
	}
	var rows []authority.Transaction
	for _, row := range h.rows[b.First-1 : b.Last] {
		t := row.Transaction
		t.Events, t.Projection, t.Receipts = slices.Clone(t.Events), slices.Clone(t.Projection), slices.Clone(t.Receipts)
		rows = append(rows, t)
	}
	return b.Page(rows), nil
}

// audit passes the rows after a bookmark to visit. The bookmark's own row must be unchanged.
func (h *history) audit(ctx context.Context, from *authority.Bookmark, visit func(authority.Row) error) (authority.Lineage, error) {
	trail, err := authority.NewTrail(from, visit)
	if err != nil {
		return authority.Lineage{}, err
	}
	begin := trail.Last.Cursor
	if begin > authority.Cursor(len(h.rows)) {
		return authority.Lineage{}, authority.Rewritten("the history is shorter than it was")
	}
	if begin > 0 {
		if row := h.rows[begin-1]; row.Revision != from.Revision || row.StateDigest != from.StateDigest {
			return authority.Lineage{}, authority.Rewritten("the commit that was verified last is not in this history").At(uint64(begin))
		}
	}
	for _, row := range h.rows[begin:] {
		if err := ctx.Err(); err != nil {
			return authority.Lineage{}, err
		}
		if err := trail.Show(row); err != nil {
			return authority.Lineage{}, err
		}
	}
	trail.Finish("")
	l := trail.Lineage
	l.Format, l.Identity, l.Bytes, l.Findings = authority.FormatNoKV, h.identity, int64(len(h.text)), h.findings()
	return l, nil
}

func (h *history) findings() (found authority.Findings) {
	for _, oddity := range []struct {
		is   bool
		code string
	}{{h.oddities.Respelled, authority.FindingSpelling}, {h.oddities.DuplicateKey, authority.FindingDuplicateKey}, {h.oddities.InexactInteger, authority.FindingInexactInteger}} {
		if oddity.is {
			found = append(found, authority.Finding{Code: oddity.code})
		}
	}
	return found
}
