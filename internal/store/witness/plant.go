package witness

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/loopx-project/loopx-migrate/authority"
)

// errNoDigest means that the format stores no digest that the self-test could corrupt.
var errNoDigest = errors.New("the format keeps no digest")

// Planted is a difference that the self-test made on purpose in a copy, and whether it was found.
type Planted struct {
	Name   string
	Cursor authority.Cursor // where it was made
	Found  bool
	// FoundBy, FoundAt and Field are the check that found it, and where.
	FoundBy string
	FoundAt authority.Cursor
	Field   string
}

// Unplanted is a difference that could not be made, and why. It does not count for or against the self-test.
type Unplanted struct{ Name, Why string }

// Proof is the result of the self-test.
type Proof struct {
	Arm string
	// Through is how many rows the copies hold.
	Through authority.Cursor
	// Clean says that an unmodified copy matched the original. Otherwise the findings in the corrupted copies
	// would mean nothing.
	Clean     bool
	Planted   []Planted
	Unplanted []Unplanted
}

// corruption is one way to corrupt a copy. corrupt may modify the rows. It returns them with the cursor that it
// changed, or 0 if they contain nothing to corrupt in this way.
type corruption struct {
	name    string
	check   string // the check that must find it
	field   string // the prefix that the finding's field must have
	corrupt func(rows []*row) ([]*row, uint64)
}

var corruptions = []corruption{
	{"dropped_transaction", CheckOrder, "", dropMiddleRow},
	{"swapped_transactions", CheckOrder, "", swapMiddleRows},
	{"altered_receipt", CheckReceipts, "receipts[0].", alterReceipt},
	{"repeated_operation_id", "identity", "", repeatOperationID},
	{"stale_projection", CheckHead, "projection", endWithStaleProjection},
	{"missing_lease", CheckHead, "projection.leases", dropLease},
	{"reordered_list", CheckHead, "projection.todos", swapLastTodos},
	{"edited_digest", "chain", "", nil},
}

// Limits of a copy: enough rows to cross checkpoints, and few enough bytes to fit in memory.
const (
	copiedRows  = 130
	copiedBytes = 24 << 20
)

// Prove runs the self-test. It copies the start of the history in its own format, plants a known difference in
// each copy, and checks that the normal comparison finds it. The history itself is only read.
func Prove(ctx context.Context, r *Reading) (Proof, error) {
	proof := Proof{Arm: r.Name()}
	if r.history.makeCopy == nil {
		return proof, errors.New("this history cannot be copied")
	}
	rows, err := r.firstRows(ctx)
	if err != nil {
		return proof, err
	}
	r = new(*r) // the caller's reading must not keep the rows
	r.inMemory = rows
	proof.Through = authority.Cursor(len(rows))
	found, err := r.checkCopy(ctx, rows, rows, 0)
	if err != nil {
		return proof, err
	}
	proof.Clean = len(found) == 0
	for _, p := range corruptions {
		if err := r.checkDetectsCorruption(ctx, p, rows, &proof); err != nil {
			return proof, fmt.Errorf("planting %s: %w", p.name, err)
		}
	}
	return proof, nil
}

// firstRows returns the first rows of the history, within the limits of a copy.
func (r *Reading) firstRows(ctx context.Context) ([]*row, error) {
	var rows []*row
	size := 0
	err := r.rereadUntil(ctx, func(t *row) bool {
		rows = append(rows, t)
		size += t.projection.sizeHint()
		return len(rows) == copiedRows || size > copiedBytes && len(rows) > 4
	})
	return rows, err
}

func (r *Reading) checkDetectsCorruption(ctx context.Context, p corruption, rows []*row, proof *Proof) error {
	found, at, err := r.checkCorruptedCopy(ctx, p, rows)
	switch {
	case errors.Is(err, errNoDigest):
		proof.Unplanted = append(proof.Unplanted, Unplanted{p.name, err.Error()})
	case err != nil:
		return err
	case at == 0:
		proof.Unplanted = append(proof.Unplanted, Unplanted{p.name, nothingToAlter})
	default:
		proof.Planted = append(proof.Planted, p.matchFinding(authority.Cursor(at), found))
	}
	return nil
}

// checkCorruptedCopy corrupts a copy and returns its findings, with the cursor that was corrupted. The cursor is 0
// if there was nothing to corrupt.
func (r *Reading) checkCorruptedCopy(ctx context.Context, p corruption, rows []*row) (found []Finding, at uint64, err error) {
	if p.corrupt == nil {
		at = uint64(middleIndex(rows)) + 1
		found, err = r.checkCopy(ctx, rows, rows, at)
		return found, at, err
	}
	spoilt, at := p.corrupt(cloneRows(rows))
	if at == 0 {
		return nil, 0, nil
	}
	through := rows
	if p.check == CheckHead {
		through = rows[:at] // the corrupted row is the copy's head
	}
	found, err = r.checkCopy(ctx, through, spoilt, 0)
	return found, at, err
}

// matchFinding looks for the finding that reports this corruption at the given cursor.
func (p corruption) matchFinding(at authority.Cursor, found []Finding) Planted {
	return Planted{Name: p.name, Cursor: at}.markFound(found, func(f Finding) bool {
		return f.Cursor == at && f.Check == p.check && strings.HasPrefix(f.Field, p.field)
	})
}

// markFound returns p marked as found by the first finding that matches, or unchanged if none does.
func (p Planted) markFound(found []Finding, names func(Finding) bool) Planted {
	if i := slices.IndexFunc(found, names); i >= 0 {
		p.Found, p.FoundBy, p.FoundAt, p.Field = true, found[i].Check, found[i].Cursor, found[i].Field
	}
	return p
}

// checkCopy writes copyRows to a copy and reads it back. It returns the copy's defect, or its differences from the
// first len(through) rows of the original.
func (r *Reading) checkCopy(ctx context.Context, through, copyRows []*row, edited uint64) (_ []Finding, err error) {
	copied, err := r.history.makeCopy(ctx, r.header, copyRows, edited)
	if err != nil {
		return nil, err
	}
	if copied.close != nil {
		defer func() { err = errors.Join(err, copied.close()) }()
	}
	reading, err := Read(ctx, copied)
	if err != nil {
		return defectAsFindings(err)
	}
	comparison, err := Compare(ctx, r, reading, uint64(len(through)))
	return allFindings(comparison.Checks), err
}

// defectAsFindings converts the *Defect of an unreadable copy to a finding. It returns any other error unchanged.
func defectAsFindings(err error) ([]Finding, error) {
	d, is := errors.AsType[*Defect](err)
	if !is {
		return nil, err
	}
	return []Finding{{Check: d.Check, Cursor: d.Cursor, OperationID: d.OperationID, Field: d.Field}}, nil
}

func allFindings(checks []Check) (all []Finding) {
	for _, check := range checks {
		all = append(all, check.Findings...)
	}
	return all
}

func cloneRows(rows []*row) []*row {
	copies := make([]*row, len(rows))
	for i, t := range rows {
		c := *t
		copies[i] = &c
	}
	return copies
}

func middleIndex(rows []*row) int { return len(rows) / 2 }

func dropMiddleRow(rows []*row) ([]*row, uint64) {
	if len(rows) < 2 {
		return rows, 0
	}
	i := middleIndex(rows)
	return append(rows[:i:i], rows[i+1:]...), uint64(i) + 1
}

func swapMiddleRows(rows []*row) ([]*row, uint64) {
	if len(rows) < 2 {
		return rows, 0
	}
	i := middleIndex(rows)
	rows[i-1], rows[i] = rows[i], rows[i-1]
	return rows, uint64(i)
}

// alterReceipt changes the last member of the first receipt that has one.
func alterReceipt(rows []*row) ([]*row, uint64) {
	for n := range rows {
		t := rows[(middleIndex(rows)+n)%len(rows)]
		if len(t.receipts.list) == 0 {
			continue
		}
		first := t.receipts.list[0]
		keys := first.keys()
		if len(keys) == 0 {
			continue
		}
		altered := first.withMember(keys[len(keys)-1], newText("altered"))
		t.receipts = newList(append([]*value{altered}, t.receipts.list[1:]...))
		return rows, t.cursor
	}
	return rows, 0
}

func repeatOperationID(rows []*row) ([]*row, uint64) {
	if len(rows) < 2 {
		return rows, 0
	}
	i := middleIndex(rows)
	rows[i].operation = rows[i-1].operation
	return rows, uint64(i) + 1
}

// endWithStaleProjection ends the copy at a row whose state is replaced by that of the previous row.
func endWithStaleProjection(rows []*row) ([]*row, uint64) {
	for i := len(rows) - 1; i > 0; i-- {
		if !rows[i].projection.equals(rows[i-1].projection) {
			rows[i].projection = rows[i-1].projection
			return rows[:i+1], uint64(i) + 1
		}
	}
	return rows, 0
}

// dropLease ends the copy at a row that has leases, and takes the first of them away.
func dropLease(rows []*row) ([]*row, uint64) {
	for i := len(rows) - 1; i >= 0; i-- {
		if leases := rows[i].projection.listMember("leases"); len(leases) > 0 {
			rows[i].projection = rows[i].projection.withMember("leases", newList(leases[1:]))
			return rows[:i+1], uint64(i) + 1
		}
	}
	return rows, 0
}

// swapLastTodos ends the copy at a row with two Todos, and swaps the last two of them.
func swapLastTodos(rows []*row) ([]*row, uint64) {
	for i := len(rows) - 1; i >= 0; i-- {
		todos := rows[i].projection.listMember("todos")
		n := len(todos)
		if n < 2 || todos[n-1].canonical() == todos[n-2].canonical() {
			continue
		}
		swapped := slices.Concat(todos[:n-2], []*value{todos[n-1], todos[n-2]})
		rows[i].projection = rows[i].projection.withMember("todos", newList(swapped))
		return rows[:i+1], uint64(i) + 1
	}
	return rows, 0
}

const nothingToAlter = "a self-test alters one kind of data on purpose, and the copy has no data of that kind"
