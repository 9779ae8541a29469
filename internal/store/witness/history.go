package witness

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"hash"
	"slices"
	"strconv"
	"strings"

	"github.com/loopx-project/loopx-migrate/authority"
)

// Defect is an inconsistency within one history, found without comparing it with another.
type Defect struct {
	Check       string // chain, order, identity, head or format
	Cursor      authority.Cursor
	OperationID string
	Field       string
	Detail      string
}

// Error names check, cursor and field.
func (d *Defect) Error() string {
	s := "the witness found in check " + d.Check
	if d.Cursor != 0 {
		s += ", cursor " + strconv.FormatUint(uint64(d.Cursor), 10)
	}
	if d.Field != "" {
		s += ", field " + d.Field
	}
	return s + ": " + d.Detail
}

type row struct {
	cursor     uint64
	revision   string
	operation  string
	events     *value
	receipts   *value
	projection *value
}

func (r *row) newDefect(check, field, format string, args ...any) error {
	return &Defect{Check: check, Cursor: authority.Cursor(r.cursor), OperationID: r.operation, Field: field, Detail: fmt.Sprintf(format, args...)}
}

// History is a stored history together with the reader for its format. It is created by [FileJournal], [SQLite],
// [PostgreSQL] or [Archive] and read by [Read].
type History struct {
	Name string // the arm's name in reports
	// read visits all rows in cursor order and verifies each against the format's own chain of digests.
	read func(ctx context.Context, h *header, visit func(*row) error) error
	// makeCopy writes rows to a disposable history of the same format. If edited is not 0, it corrupts the digest
	// of that row.
	makeCopy func(ctx context.Context, h header, rows []*row, edited uint64) (*History, error)
	// close releases a copy's resources; nil if it has none.
	close func() error
}

// header is a store's metadata and head.
type header struct {
	format   authority.Format
	goal     string
	identity string
	cursor   uint64
	revision string
	head     *value
}

// rowDigests is the part of a row that is kept in memory for comparisons.
type rowDigests struct {
	cursor                       uint64
	operation                    string
	events, receipts, projection string
}

func (t rowDigests) newFinding(field, left, right string) Finding {
	return Finding{Cursor: authority.Cursor(t.cursor), OperationID: t.operation, Field: field, Left: left, Right: right}
}

// Reading is a history that was read to its end and verified against its own chain of digests.
type Reading struct {
	history  *History
	header   header
	rows     []rowDigests
	last     *row
	inMemory []*row // the first rows, while Prove compares its copies with them
	// Logical is the logical digest that package authority defines, computed independently.
	Logical string
}

// Name returns the name of the arm.
func (r *Reading) Name() string { return r.history.Name }

var errStop = errors.New("enough was read")

// Read reads and verifies a whole history. It reports an inconsistency as a *Defect.
func Read(ctx context.Context, h *History) (*Reading, error) {
	r := &Reading{history: h}
	ids := map[string]uint64{}
	logical := logicalHasher{sha256.New()}
	err := h.read(ctx, &r.header, func(t *row) error {
		if t.cursor != uint64(len(r.rows))+1 {
			return t.newDefect("order", "cursor", "it should be %d", len(r.rows)+1)
		}
		if before, twice := ids[t.operation]; twice {
			return t.newDefect("identity", "operation_id", "it stands at cursor %d as well", before)
		}
		ids[t.operation] = t.cursor
		if err := t.checkShape(); err != nil {
			return err
		}
		r.rows = append(r.rows, digestRow(t))
		logical.addRow(t, r.rows[len(r.rows)-1].projection)
		r.last = t
		return ctx.Err()
	})
	if err != nil {
		return nil, err
	}
	if r.last == nil {
		return nil, &Defect{Check: "format", Detail: "there is no transaction"}
	}
	r.Logical = logical.digest()
	return r, r.header.checkAgainstLastRow(r.last)
}

func digestRow(t *row) rowDigests {
	return rowDigests{cursor: t.cursor, operation: t.operation, events: t.events.digest(),
		receipts: t.receipts.digest(), projection: t.projection.digest()}
}

// checkShape rejects a row whose parts have the wrong JSON types, or whose ids are invalid.
func (r *row) checkShape() error {
	for _, part := range []struct {
		name string
		v    *value
		kind byte
	}{{"events", r.events, list}, {"receipts", r.receipts, list}, {"projection", r.projection, object}} {
		if part.v == nil || part.v.kind != part.kind {
			return r.newDefect("format", part.name, "it has another shape")
		}
		if slices.ContainsFunc(part.v.list, func(element *value) bool { return element.kind != object }) {
			return r.newDefect("format", part.name, "it holds what is no object")
		}
	}
	if !isID(r.operation) || !isID(r.revision) {
		return r.newDefect("format", "operation_id", "it or the revision is empty, or begins or ends with a blank")
	}
	return nil
}

// isID reports whether s is a valid id: not empty, and unchanged by JavaScript's trim.
func isID(s string) bool {
	const blanks = "\t\n\v\f\r \u00a0\u1680\u2000\u2001\u2002\u2003\u2004\u2005\u2006\u2007\u2008\u2009\u200a\u2028\u2029\u202f\u205f\u3000\ufeff"
	return s != "" && strings.Trim(s, blanks) == s
}

// checkAgainstLastRow checks that the head has the cursor, revision and state of the last row.
func (h *header) checkAgainstLastRow(last *row) error {
	switch {
	case h.cursor != last.cursor:
		return last.newDefect("head", "cursor", "the head is at %d", h.cursor)
	case h.revision != last.revision:
		return last.newDefect("head", "provider_revision", "the head has another")
	case h.head == nil || !h.head.equals(last.projection):
		return last.newDefect("head", "projection", "the head is not the last row's")
	}
	return nil
}

// rereadUntil reads the full rows again from the start, until enough returns true.
func (r *Reading) rereadUntil(ctx context.Context, enough func(*row) bool) error {
	err := r.history.read(ctx, new(header), func(t *row) error {
		if enough(t) {
			return errStop
		}
		return ctx.Err()
	})
	if errors.Is(err, errStop) {
		return nil
	}
	return err
}

func (r *Reading) rowAt(ctx context.Context, cursor uint64) (found *row, err error) {
	if 0 < cursor && cursor <= uint64(len(r.inMemory)) {
		return r.inMemory[cursor-1], nil
	}
	if cursor == r.last.cursor {
		return r.last, nil
	}
	err = r.rereadUntil(ctx, func(t *row) bool {
		if t.cursor == cursor {
			found = t
		}
		return found != nil
	})
	return found, err
}

// parseCursor parses a cursor: a decimal number from 1, without a leading zero.
func parseCursor(s string) (uint64, error) {
	n, err := strconv.ParseUint(s, 10, 64)
	if err != nil || n == 0 || strconv.FormatUint(n, 10) != s {
		return 0, fmt.Errorf("%q is no cursor", s)
	}
	return n, nil
}

// logicalHasher computes the logical digest: a SHA-256 over one line for each row, [cursor, events, operation_id,
// receipts, state_digest].
type logicalHasher struct{ sum hash.Hash }

func (l logicalHasher) addRow(t *row, state string) {
	line := newList([]*value{newText(strconv.FormatUint(t.cursor, 10)), t.events, newText(t.operation), t.receipts, newText(state)})
	l.sum.Write([]byte(line.canonical() + "\n"))
}

func (l logicalHasher) digest() string { return hex.EncodeToString(l.sum.Sum(nil)) }
