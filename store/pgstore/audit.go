package pgstore

import (
	"bytes"
	"cmp"
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"strings"

	"github.com/loopx-project/loopx-migrate/authority"
)

// Audit proves the history on one snapshot: cursors without a gap, every row and column
// against its seal, every seal against the one before, the head against the last row, and
// that no seal or row stands outside of all that. What only seals show is ReasonDefect, a
// row without one ReasonUnsealed, nesting beyond what LoopX reads back ReasonDepth.
//
// What this proves is that nobody edited a row after it was committed who could not also
// rewrite the seals. Against a superuser, who can, only an anchor outside of the database
// helps: the Bookmark carries the last seal in Position, and an audit from it demands
// that row, state and seal still stand there (else ReasonRewritten).
//
// From a bookmark, Bytes and Findings speak of the rows read.
func (s *Store) Audit(ctx context.Context, from *authority.Bookmark, visit func(authority.Row) error) (authority.Lineage, error) {
	a, err := newAudit(from, visit)
	if err == nil {
		err = s.link.reading(ctx, streaming, func(in *session) error {
			in.how.once = true
			return a.run(ctx, in)
		})
	}
	return a.Lineage, s.answer("audit", err, unreadable)
}

// Codes of findings of this store that change no answer.
const (
	// FindingAdopted: rows were sealed after the fact, as they stood then.
	FindingAdopted = "adopted_seals"
	// FindingBypass: the connection's role passes row-level security.
	FindingBypass = "row_security_bypassed"
)

// audit is one audit and how far it has come.
type audit struct {
	authority.Trail
	from    *authority.Bookmark // until its row was recognised
	behind  authority.Cursor    // where it began
	seal    []byte              // the last one proved
	deltas  bool                // the last row was one of v1
	moved   []byte              // updated_at of the head when it moved to the last row
	states  projections
	adopted uint64
	head    *headRow
	policy  string // a foreign one that can hide rows, which then only seem to be missing
}

func newAudit(from *authority.Bookmark, visit func(authority.Row) error) (*audit, error) {
	if from != nil && from.Cursor == 0 {
		from = nil
	}
	trail, err := authority.NewTrail(from, visit)
	if from != nil {
		_, counts, _ := strings.Cut(from.Position, " ")
		_, _ = fmt.Sscanf(counts, countsForm, &trail.Lineage.Events, &trail.Lineage.Receipts) // an earlier release counted none
	}
	return &audit{Trail: trail, from: from, behind: trail.Last.Cursor}, err
}

// countsForm is what a bookmark's position says, behind the seal, of the rows up to it.
const countsForm = "%d events, %d receipts"

func (l *line) defect(field, detail string) *refusal {
	return defect(field, detail).At(uint64(l.cursor)).Operation(l.operation)
}

func defect(field, detail string) *refusal {
	return refuse(authority.ClassFailed, authority.ReasonDefect, detail).Field(field)
}

func unsealed(l *line) *refusal {
	return refuse(authority.ClassFailed, ReasonUnsealed, "the row has no seal, so nothing proves that it is what was committed").
		Field("loopx_migrate_seals").At(uint64(l.cursor)).Operation(l.operation)
}

// run audits what the session shows, from the bookmark to the head, in one round trip.
func (a *audit) run(ctx context.Context, s *session) error {
	a.Lineage.Format, a.head = s.format, s.queueHead()
	s.check(func() error {
		a.Lineage.Identity = s.identity
		return a.atStart(s, *a.head)
	})
	var bypass bool
	s.queueScan([]any{&bypass}, "SELECT rolsuper OR rolbypassrls FROM pg_catalog.pg_roles WHERE rolname = current_user")
	prove := a.sealed
	if !s.installed {
		prove = a.bare
	}
	if err := prove(ctx, s); err != nil {
		if _, ours := errors.AsType[*refusal](err); ours && a.policy != "" && !bypass {
			return refuse(authority.ClassFailed, authority.ReasonReadUnavailable, "the "+a.policy+" may hide rows from this role; "+
				"drop it, or connect as a role with BYPASSRLS")
		}
		return err
	}
	a.finish(bypass)
	return nil
}

// sealed proves the rows, and then what surrounds them.
func (a *audit) sealed(ctx context.Context, s *session) error {
	around := s.queueSurroundings(a.behind)
	s.queueForeignObjects(func(name string, _ bool) {
		if a.note("extra_object", "pg_catalog", name); strings.HasPrefix(name, restrictivePolicy) {
			a.policy = name
		}
	})
	if err := a.stream(ctx, s); err != nil {
		return err
	}
	if a.from != nil {
		return authority.Rewritten("the remembered row is gone").At(uint64(a.from.Cursor)).
			Field("authority_commits.cursor")
	}
	return cmp.Or(around.noSealBeyond(*a.head), a.meetsHead(*a.head, around.moved), around.noStrayRows())
}

// atStart refuses a bookmark that cannot stand in this history.
func (a *audit) atStart(s *session, h headRow) error {
	a.seal = firstLink(s.tenant, s.goal)
	if a.from == nil {
		return nil
	}
	if a.from.Cursor > authority.Cursor(h.cursor) {
		return authority.Rewritten(fmt.Sprintf(
			"the database was restored or rewound: its head is at cursor %d, it had been seen at cursor %s",
			h.cursor, a.from.Cursor)).At(uint64(a.from.Cursor)).Field("authority_heads.cursor")
	}
	return nil
}

// bare is a database without seals: empty it is fine, else nothing in it is proved.
func (a *audit) bare(ctx context.Context, s *session) error {
	if err := s.flush(ctx); err != nil || a.head.cursor == 0 {
		return err
	}
	return refuse(authority.ClassFailed, ReasonUnsealed, "the database has no seals; run pg install").Field("loopx_migrate_seals")
}

// proved is a line on its way to the visitor.
type proved struct {
	line   *line
	buffer []byte
	err    error
}

// inFlight is how many rows may be on their way; it bounds the memory.
const inFlight = 3

// stream reads and proves the rows. One goroutine reads them off the wire and hashes what
// the server printed, the caller's brings them into canonical form and shows them.
func (a *audit) stream(ctx context.Context, s *session) error {
	reading, stop := context.WithCancel(ctx)
	defer stop()
	rows, free := make(chan proved, inFlight), make(chan []byte, inFlight+2)
	finished := make(chan struct{})
	go func() {
		defer close(finished)
		defer close(rows)
		if err := s.lines(reading, a.first(), rows, free); err != nil {
			select {
			case rows <- proved{err: err}:
			case <-reading.Done():
			}
		}
	}()
	err := a.take(rows, free)
	if err != nil {
		stop() // breaks the connection: nobody wants the rest
	}
	<-finished
	if err == nil {
		err = ctx.Err()
	}
	return err
}

// first is where reading begins: at the bookmark's row, or at the last one before it with a whole state.
func (a *audit) first() int64 {
	from := int64(a.Last.Cursor)
	if a.Lineage.Format == FormatV1 && from > 0 {
		from -= (from - 1) % grid
	}
	return from
}

func (a *audit) take(rows <-chan proved, free chan<- []byte) error {
	for row := range rows {
		if row.err != nil {
			return row.err
		}
		if err := a.follow(row.line); err != nil {
			return err
		}
		select {
		case free <- row.buffer:
		default:
		}
	}
	return nil
}

// lines sends the rows from a cursor on.
func (s *session) lines(ctx context.Context, from int64, to chan<- proved, free <-chan []byte) error {
	s.queueEach(func(values [][]byte) error {
		p := proved{line: &line{}}
		select {
		case p.buffer = <-free:
		default:
		}
		var raw [][]byte
		raw, p.buffer = keep(values, p.buffer)
		if err := p.line.scan(raw); err != nil {
			return err
		}
		select {
		case to <- p:
			return nil
		case <-ctx.Done():
			return ctx.Err()
		}
	}, lineQuery, s.tenant, s.goal, from)
	return s.flush(ctx)
}

// follow proves one row and shows it. The bookmark's own row comes first and is only
// recognised.
func (a *audit) follow(l *line) error {
	if a.from != nil && l.cursor < int64(a.from.Cursor) {
		_, err := a.states.next(&l.record) // it was proved before, and leads to the state of the bookmark
		return placed(err, l.cursor, l.operation)
	}
	if a.from != nil {
		return a.recognise(l)
	}
	if uint64(l.cursor) != uint64(a.Last.Cursor)+1 {
		return gap(uint64(a.Last.Cursor) + 1)
	}
	if err := l.prove(a.seal); err != nil {
		return err
	}
	if a.deltas && l.projection != nil {
		return l.defect("authority_commits.projection", "the row has the form of an earlier release of LoopX, and rows before it have not")
	}
	row, err := l.row(a.Lineage.Identity, &a.states)
	if err != nil {
		return err
	}
	if err := a.Show(row); err != nil {
		return err
	}
	a.remember(l)
	if l.seal.maker == adopted {
		a.adopted++
	}
	return nil
}

func gap(cursor uint64) *refusal {
	return defect("authority_commits.cursor", "the row is missing").At(cursor)
}

func (a *audit) remember(l *line) {
	a.seal = append(a.seal[:0], l.seal.seal...)
	a.deltas = l.projection == nil
	a.moved = append(a.moved[:0], l.seal.movedAt...)
	a.Lineage.Bytes += int64(len(l.projection) + len(l.delta))
	for _, value := range append(l.events[:len(l.events):len(l.events)], l.receipts...) {
		a.Lineage.Bytes += int64(len(value))
	}
}

// row is the row in canonical form.
func (l *line) row(id authority.Identity, states *projections) (authority.Row, error) {
	t, err := l.transaction(id, states)
	return authority.Row{Transaction: t, StateDigest: authority.DigestOf(t.Projection)}, err
}

const (
	adopted    = "adopted"
	sealPrefix = "seal:"
)

// recognise finds the bookmark's row as it was: revision, state, and the seal over all
// that stood before.
func (a *audit) recognise(l *line) error {
	at := func(detail, field string) error {
		return authority.Rewritten(detail).At(uint64(l.cursor)).Operation(l.operation).Field(field)
	}
	if uint64(a.from.Cursor) != uint64(l.cursor) {
		return authority.Rewritten("the remembered row is gone").At(uint64(a.from.Cursor)).
			Field("authority_commits.cursor")
	}
	if a.from.Revision != revisionOf(a.Lineage.Identity, l.revision) {
		return at("the remembered row is not in this history", "authority_commits.provider_revision")
	}
	row, err := l.row(a.Lineage.Identity, &a.states)
	if err != nil {
		return err
	}
	if row.StateDigest != a.from.StateDigest {
		return at("the remembered state is not the one that is there", "authority_commits.projection")
	}
	if !l.seal.there {
		return unsealed(l)
	}
	position, _, _ := strings.Cut(a.from.Position, " ")
	if anchor, found := strings.CutPrefix(position, sealPrefix); found && anchor != hex.EncodeToString(l.seal.seal) {
		return at("the remembered seal is not the one that stands there: rows or seals before it were rewritten", "loopx_migrate_seals.seal")
	}
	a.remember(l)
	a.from = nil
	return nil
}

// surroundings is what an audit reads besides the rows. Each pointer is nil in a sound history.
type surroundings struct {
	moved      []byte    // updated_at of the head
	sealBeyond *int64    // the first seal behind the last row: there was a row once
	strays     [2]*int64 // in each of listTables, the first row that belongs to no commit
}

var listTables = [2]string{"authority_events", "authority_receipts"}

// queueSurroundings looks for strays only behind a cursor: what was proved before is not read again.
func (s *session) queueSurroundings(behind authority.Cursor) *surroundings {
	found := &surroundings{}
	s.queueScan([]any{&found.moved}, `SELECT timestamptz_send(updated_at) FROM loopx_control_plane.authority_heads AS h
		WHERE tenant_id = $1 AND goal_id = $2`, s.tenant, s.goal)
	s.queueScan([]any{&found.sealBeyond}, `SELECT min(s.cursor) FROM loopx_control_plane.loopx_migrate_seals AS s
		WHERE s.tenant_id = $1 AND s.goal_id = $2 AND s.cursor > coalesce((SELECT c.cursor FROM loopx_control_plane.authority_commits AS c
			WHERE c.tenant_id = $1 AND c.goal_id = $2 ORDER BY c.cursor DESC LIMIT 1), 0)`, s.tenant, s.goal)
	for i, table := range listTables {
		s.queueScan([]any{&found.strays[i]}, `SELECT min(x.cursor) FROM loopx_control_plane.`+table+` AS x WHERE x.tenant_id = $1 AND x.goal_id = $2 AND x.cursor > $3
			AND (SELECT TRUE FROM loopx_control_plane.authority_commits AS c WHERE c.tenant_id = $1 AND c.goal_id = $2 AND c.cursor = x.cursor LIMIT 1) IS NULL`,
			s.tenant, s.goal, int64(behind))
	}
	return found
}

func (s *surroundings) noSealBeyond(h headRow) error {
	switch {
	case s.sealBeyond == nil:
		return nil
	case *s.sealBeyond <= h.cursor:
		return gap(uint64(*s.sealBeyond))
	}
	return defect("authority_heads.cursor", "the database was restored or rewound: this cursor was sealed once").At(uint64(*s.sealBeyond))
}

// noStrayRows refuses events and receipts that belong to no commit.
func (s *surroundings) noStrayRows() error {
	for i, cursor := range s.strays {
		if cursor != nil {
			return defect(listTables[i], "the row belongs to no commit").At(uint64(*cursor))
		}
	}
	return nil
}

// meetsHead holds the head row against the last row.
func (a *audit) meetsHead(h headRow, moved []byte) error {
	last := uint64(a.Last.Cursor)
	switch {
	case uint64(h.cursor) > last:
		return gap(last + 1)
	case uint64(h.cursor) < last:
		return defect("authority_heads.cursor", "the head stands before the last row").At(last)
	case h.cursor == 0:
		return nil
	case revisionOf(a.Lineage.Identity, h.revision) != a.Last.Revision:
		return defect("authority_heads.provider_revision", "it is not the last row's").At(last)
	}
	if authority.DigestOf(h.projection) != a.Last.StateDigest {
		return defect("authority_heads.head", "it is not the last row's projection").At(last)
	}
	if !bytes.Equal(moved, a.moved) {
		return defect("authority_heads.updated_at", "it is not what was sealed when the head moved").At(last)
	}
	return nil
}

// finish closes the lineage.
func (a *audit) finish(bypass bool) {
	a.Finish(sealPrefix + hex.EncodeToString(a.seal) + " " + fmt.Sprintf(countsForm, a.Lineage.Events, a.Lineage.Receipts))
	if a.adopted > 0 {
		a.note(FindingAdopted, "loopx_migrate_seals.made_by", fmt.Sprintf(
			"%d rows were sealed after the fact; nothing proves what they were before", a.adopted))
	}
	if bypass {
		a.note(FindingBypass, "pg_roles",
			"this connection's role bypasses row-level security; use one that does not")
	}
}

func (a *audit) note(code, field, detail string) {
	found := authority.Finding{Code: code, Field: field, Detail: detail}
	a.Lineage.Findings = append(a.Lineage.Findings, found)
}
