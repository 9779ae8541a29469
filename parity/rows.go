package parity

import (
	"bytes"
	"context"
	"encoding/binary"
	"hash"
	"strconv"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/canonical"
	"github.com/loopx-project/loopx-migrate/internal/format/jsondiff"
)

// rowSet holds each arm's row at one cursor, or nil for an arm that has no row there.
type rowSet struct {
	cursor authority.Cursor
	sides  []*armState
	rows   []*authority.Transaction
	states []authority.Digest // digests of states that were not read; zero for those that were
}

// compareAllRows scans all histories once, in lockstep, and compares the rows at each cursor.
func (c *comparison) compareAllRows(ctx context.Context) {
	if c.incomplete || len(c.withHistory) < 2 {
		for _, name := range []CheckName{CheckReceipts, CheckScans} {
			c.skip(name, "fewer than two journals that can be read")
		}
		return
	}
	streams := c.openStreams()
	for _, s := range streams {
		defer s.reading.Wait()
	}
	previous := make([]authority.Transaction, len(streams))
	for {
		fetchNextPages(ctx, streams)
		if c.recordStreamErrors(streams) {
			return
		}
		cursor, found := lowestCursor(streams)
		if !found {
			return
		}
		m := takeRows(streams, cursor)
		m.reportProgress()
		c.checkRowContinuity(m, previous)
		c.compareRow(ctx, m)
		if c.incomplete {
			return
		}
	}
}

// reportProgress calls each arm's Watch at every 256th cursor.
func (m rowSet) reportProgress() {
	const everyRows = 256
	for _, s := range m.sides {
		if s.Watch != nil && m.cursor%everyRows == 0 {
			s.Watch(m.cursor)
		}
	}
}

// recordStreamErrors records what ended a stream early, and reports whether a read error stops the scan.
func (c *comparison) recordStreamErrors(streams []*rowStream) bool {
	for _, s := range streams {
		if s.violation != "" {
			c.recordDifference(CheckScans, Difference{Code: s.violation, Arm: s.Name, Cursor: s.after})
			s.violation = ""
		}
		if c.recordReadError(CheckScans, s.armState, s.err) {
			return true
		}
	}
	return false
}

func takeRows(streams []*rowStream, cursor authority.Cursor) rowSet {
	n := len(streams)
	m := rowSet{cursor, make([]*armState, 0, n), make([]*authority.Transaction, 0, n), make([]authority.Digest, 0, n)}
	for _, s := range streams {
		row, state := s.takeRow(cursor)
		m.sides = append(m.sides, s.armState)
		m.rows = append(m.rows, row)
		m.states = append(m.states, state)
	}
	return m
}

// checkRowContinuity checks that each row follows the previous row of its arm, with the next cursor and a
// new revision.
func (c *comparison) checkRowContinuity(m rowSet, previous []authority.Transaction) {
	for i, row := range m.rows {
		if row == nil {
			continue
		}
		code := ""
		switch {
		case row.Cursor != previous[i].Cursor+1:
			code = "cursor_not_contiguous"
		case row.Revision == "" || row.Revision == previous[i].Revision:
			code = "revision_not_new"
		}
		if code != "" {
			c.recordDifference(CheckLineage, Difference{
				Code:        code,
				Arm:         m.sides[i].Name,
				Cursor:      row.Cursor,
				OperationID: row.OperationID,
				Values: map[string]string{
					m.sides[i].Name: previous[i].Cursor.String() + " then " + row.Cursor.String(),
				},
			})
		}
		previous[i] = authority.Transaction{Cursor: row.Cursor, Revision: row.Revision}
	}
	c.checks[CheckLineage].Compared++
}

// compareRow compares the rows at one cursor across all arms, and then their receipts.
func (c *comparison) compareRow(ctx context.Context, m rowSet) {
	c.checks[CheckScans].Compared++
	if !c.readDifferingStates(ctx, m) {
		return
	}
	alike := c.compareRowFields(m)
	known := true
	asked := map[string]bool{}
	for i, row := range m.rows {
		if row == nil || asked[row.OperationID] {
			continue
		}
		asked[row.OperationID] = true
		if !c.compareReceipts(ctx, m, row.OperationID) {
			known = false
		}
		if i == 0 && alike && known {
			c.countCoverage(row)
		}
	}
}

// readDifferingStates reads the full states of rows whose state digests differ. Once the report lists no
// more differences, the digests are compared instead, which is enough to count them. It reports whether the
// arms could be read.
func (c *comparison) readDifferingStates(ctx context.Context, m rowSet) bool {
	digests := make([][]byte, len(m.rows))
	for i, row := range m.rows {
		if row != nil {
			digests[i] = m.states[i][:]
		}
	}
	if left, _ := findDifferingPair(digests); left < 0 {
		return true
	}
	for i, row := range m.rows {
		switch {
		case row == nil:
		case c.hasRoomForDifference(CheckScans):
			state, err := headAt(ctx, m.sides[i], m.cursor)
			if c.recordReadError(CheckScans, m.sides[i], err) {
				return false
			}
			row.Projection = state.Projection
		default:
			row.Projection = digests[i]
		}
	}
	return true
}

// rowFields are the fields of a row that must be equal in every store. Provider revisions are specific to a
// store, and are not compared.
var rowFields = []struct {
	name  string
	check CheckName
	of    func(*authority.Transaction) []byte
}{
	{"operation_id", CheckScans, func(t *authority.Transaction) []byte {
		return canonical.AppendString(make([]byte, 0, len(t.OperationID)+2), t.OperationID)
	}},
	{"events", CheckScans, func(t *authority.Transaction) []byte { return t.Events }},
	{"projection", CheckScans, func(t *authority.Transaction) []byte { return t.Projection }},
	{"receipts", CheckReceipts, func(t *authority.Transaction) []byte { return t.Receipts }},
}

func (c *comparison) compareRowFields(m rowSet) bool {
	alike := true
	if missing, odd := m.missingArms(); len(missing) > 0 {
		c.recordDifference(CheckScans, Difference{
			Code:        "row_missing",
			Arm:         odd,
			Cursor:      m.cursor,
			OperationID: m.operationID(),
			Values:      m.presenceByArm(),
		})
		c.keepMissingCommit(m)
		alike = false
	}
	for _, field := range rowFields {
		values := make([][]byte, len(m.rows))
		for i, row := range m.rows {
			if row != nil {
				values[i] = field.of(row)
			}
		}
		if !c.compareValues(m, field.name, field.check, "row_differs", values) {
			alike = false
		}
	}
	return alike
}

// compareValues compares a value across the arms that have it, and reports whether they agree. If not, it
// records the first field that differs.
func (c *comparison) compareValues(m rowSet, name string, check CheckName, code string, values [][]byte) bool {
	left, right := findDifferingPair(values)
	if left < 0 {
		return true
	}
	d := Difference{Code: code, Arm: findOutlier(m.sides, values), Cursor: m.cursor, OperationID: m.operationID()}
	if c.hasRoomForDifference(check) {
		where := jsondiff.First(values[left], values[right])
		d.Field = joinPath(name, where.Path)
		d.TodoID = where.Todo
		d.Values = map[string]string{}
		d.Values[m.sides[left].Name] = jsondiff.Digest(where.Left)
		d.Values[m.sides[right].Name] = jsondiff.Digest(where.Right)
		d.Readable = jsondiff.ReadableByName(m.sides[left].Name, m.sides[right].Name, where.Left, where.Right)
		c.keepDifferingField(m, name, values)
	}
	c.recordDifference(check, d)
	return false
}

func joinPath(name, path string) string {
	if path == "" || path[0] == '[' {
		return name + path
	}
	return name + "." + path
}

// findDifferingPair returns the indexes of two values that differ, or -1 and -1 if there are none. Nil
// values are ignored. If one of three values differs from the other two, right is its index.
func findDifferingPair(values [][]byte) (left, right int) {
	var there []int
	for i, value := range values {
		if value != nil {
			there = append(there, i)
		}
	}
	for n := 1; n < len(there); n++ {
		if bytes.Equal(values[there[0]], values[there[n]]) {
			continue
		}
		if len(there) == 3 && bytes.Equal(values[there[1]], values[there[2]]) {
			return there[1], there[0]
		}
		return there[0], there[n]
	}
	return -1, -1
}

// findOutlier returns the name of the one arm of three whose value differs from the other two, or "".
func findOutlier(sides []*armState, values [][]byte) string {
	if len(values) != 3 {
		return ""
	}
	for i := range values {
		j, k := (i+1)%3, (i+2)%3
		same := func(a, b int) bool {
			return (values[a] == nil) == (values[b] == nil) && bytes.Equal(values[a], values[b])
		}
		if same(j, k) && !same(i, j) {
			return sides[i].Name
		}
	}
	return ""
}

// missingArms lists the arms that have no row at this cursor, and names the arm at fault: the only one
// without the row or, of three, the only one with it.
func (m rowSet) missingArms() (lacking []string, odd string) {
	var having []string
	for i, row := range m.rows {
		if row == nil {
			lacking = append(lacking, m.sides[i].Name)
		} else {
			having = append(having, m.sides[i].Name)
		}
	}
	switch {
	case len(lacking) == 1:
		odd = lacking[0]
	case len(having) == 1:
		odd = having[0]
	}
	return lacking, odd
}

func (m rowSet) presenceByArm() map[string]string {
	values := map[string]string{}
	for i, row := range m.rows {
		values[m.sides[i].Name] = "present"
		if row == nil {
			values[m.sides[i].Name] = "absent"
		}
	}
	return values
}

func (m rowSet) operationID() string {
	for _, row := range m.rows {
		if row != nil {
			return row.OperationID
		}
	}
	return ""
}

// idListHash hashes operation ids in order, so that two lists can be compared without keeping them in
// memory.
type idListHash struct {
	sum   hash.Hash
	count uint64
}

func (ids *idListHash) add(id string) {
	var size [8]byte
	binary.BigEndian.PutUint64(size[:], uint64(len(id)))
	ids.sum.Write(size[:])
	ids.sum.Write([]byte(id))
	ids.count++
}

// String returns the number of ids and a prefix of their digest.
func (ids *idListHash) String() string {
	return strconv.FormatUint(ids.count, 10) + " ids, chained " + authority.Digest(ids.sum.Sum(nil)).String()[:16]
}
