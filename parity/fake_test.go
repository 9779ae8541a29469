package parity

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"slices"
	"sync"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/canonical"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
)

// rows is the length of most test histories. It spans two checkpoints.
const rows = 130

// fake is an authority.View in memory. Each kind of answer comes from its own
// field, so that a test can corrupt one and leave the others correct.
type fake struct {
	kind     authority.Kind
	identity authority.Identity
	rows     []authority.Transaction
	receipts map[string]authority.Receipt // by operation id
	head     *authority.Transaction       // nil means the last row
	lineage  authority.Lineage
	ids      []string
	loadErr  error
	onScan   func(*scanCall) // may change the result
}

// scanCall holds the arguments and the result of a Scan.
type scanCall struct {
	after authority.Cursor
	limit int
	page  authority.Page
	err   error
}

// history returns a view of a generated history of n commits. Views with the
// same n are equal, whatever their kind.
func history(kind authority.Kind, n int) *fake {
	f := &fake{
		kind:     kind,
		identity: authority.Identity(kind + ":0123456789abcdef0123456789abcdef"),
	}
	for _, step := range cachedSteps(n) {
		f.rows = append(f.rows, authority.Transaction{
			Cursor:      authority.Cursor(step.Cursor),
			Revision:    authority.Revision(fmt.Sprintf("%s:%d", kind, step.Cursor)),
			OperationID: step.OperationID,
			Events:      step.Events,
			Projection:  step.Projection,
			Receipts:    step.Receipts,
		})
	}
	f.computeLineage()
	return f
}

var (
	stepCache     = map[int][]fixture.Step{}
	stepCacheLock sync.Mutex
)

// cachedSteps generates each history once. Tests share its bytes, so they must
// not change them in place.
func cachedSteps(n int) []fixture.Step {
	stepCacheLock.Lock()
	defer stepCacheLock.Unlock()
	if _, ok := stepCache[n]; !ok {
		stepCache[n] = fixture.Steps(fixture.History(5, n, 17, 30))
	}
	return stepCache[n]
}

// computeLineage derives the lineage, receipts and ids from the rows, as an
// audit would. Call it after changing the rows.
func (f *fake) computeLineage() {
	f.receipts = map[string]authority.Receipt{}
	f.ids = nil
	f.lineage = authority.Lineage{
		Format:       authority.FormatFileV0,
		Identity:     f.identity,
		Transactions: uint64(len(f.rows)),
	}
	hash := authority.NewLogicalHash()
	for _, row := range f.rows {
		state := authority.DigestOf(row.Projection)
		hash.Add(authority.Row{Transaction: row, StateDigest: state})
		if _, repeated := f.receipts[row.OperationID]; !repeated {
			f.receipts[row.OperationID] = authority.Receipt{
				Cursor: row.Cursor, Revision: row.Revision, Receipts: row.Receipts,
			}
		}
		f.ids = append(f.ids, row.OperationID)
		f.lineage.Events += uint64(len(slices.Collect(canonical.Elements(row.Events))))
		f.lineage.Receipts += uint64(len(slices.Collect(canonical.Elements(row.Receipts))))
		f.lineage.End = authority.Bookmark{
			Cursor: row.Cursor, Revision: row.Revision, StateDigest: state,
		}
	}
	f.lineage.Logical = hash.Digest()
}

// rowField selects one of the JSON values of a row.
type rowField func(*authority.Transaction) *authority.Canonical

func projection(t *authority.Transaction) *authority.Canonical { return &t.Projection }
func receipts(t *authority.Transaction) *authority.Canonical   { return &t.Receipts }
func events(t *authority.Transaction) *authority.Canonical     { return &t.Events }

// edit replaces the first occurrence of from in one field of a row.
func (f *fake) edit(cursor int, field rowField, from, to string) {
	value := field(&f.rows[cursor-1])
	if !bytes.Contains(*value, []byte(from)) {
		panic(fmt.Sprintf("cursor %d has no %q", cursor, from))
	}
	*value = bytes.Replace(*value, []byte(from), []byte(to), 1)
}

// rebuild applies change to a list in the projection of a row, such as "todos".
func (f *fake) rebuild(cursor int, key string, change func([][]byte) [][]byte) {
	list := canonical.Member(f.rows[cursor-1].Projection, key)
	changed := change(slices.Collect(canonical.Elements(list)))
	from := fmt.Sprintf("%q:%s", key, list)
	to := fmt.Sprintf("%q:[%s]", key, bytes.Join(changed, []byte(",")))
	f.edit(cursor, projection, from, to)
}

// editReceiptIndex changes what Receipt returns for a row, but not the row.
func (f *fake) editReceiptIndex(cursor int, change func(*authority.Receipt)) {
	id := f.rows[cursor-1].OperationID
	receipt := f.receipts[id]
	change(&receipt)
	f.receipts[id] = receipt
}

func (f *fake) Kind() authority.Kind { return f.kind }
func (f *fake) GoalID() string       { return fixture.HistoryGoal }
func (f *fake) Close() error         { return nil }

func (f *fake) Identity(context.Context) (authority.Identity, error) { return f.identity, nil }
func (f *fake) Lineage() authority.Lineage                           { return f.lineage }
func (f *fake) Operations(context.Context) ([]string, error)         { return f.ids, nil }

// refuse returns a store's error, with a path that must stay out of reports.
func (f *fake) refuse(class authority.Class, reason authority.Reason) error {
	return &authority.Error{
		Verb: "test", Kind: f.kind, Class: class, Reason: reason, Detail: "/a/path",
	}
}

func (f *fake) Load(context.Context) (authority.Head, error) {
	if f.loadErr != nil {
		return authority.Head{}, f.loadErr
	}
	if len(f.rows) == 0 {
		return authority.Head{}, f.refuse(authority.ClassMissing, "")
	}
	last := cmp.Or(f.head, &f.rows[len(f.rows)-1])
	return authority.Head{
		Cursor: last.Cursor, Revision: last.Revision, Projection: last.Projection,
	}, nil
}

func (f *fake) Receipt(_ context.Context, id string) (authority.Receipt, error) {
	receipt, known := f.receipts[id]
	if !known {
		return receipt, f.refuse(authority.ClassMissing, "")
	}
	return receipt, nil
}

func (f *fake) Scan(_ context.Context, after authority.Cursor, limit int) (authority.Page, error) {
	call := scanCall{after: after, limit: limit}
	call.page, call.err = f.page(after, limit)
	if f.onScan != nil {
		f.onScan(&call)
	}
	return call.page, call.err
}

// page returns the correct result of a scan.
func (f *fake) page(after authority.Cursor, limit int) (authority.Page, error) {
	end := authority.Cursor(0)
	if len(f.rows) > 0 {
		end = f.rows[len(f.rows)-1].Cursor
	}
	switch {
	case limit < 1:
		return authority.Page{}, f.refuse(authority.ClassFailed, authority.ReasonInvalidScan)
	case after > end:
		return authority.Page{}, f.refuse(authority.ClassFailed, authority.ReasonScanRange)
	}
	page := authority.Page{Next: after}
	for _, row := range f.rows {
		if row.Cursor <= after {
			continue
		}
		if len(page.Transactions) == limit {
			page.HasMore = true
			break
		}
		page.Transactions, page.Next = append(page.Transactions, row), row.Cursor
	}
	return page, nil
}

// checkCommit refuses a stale revision or a reused operation id, as a store does.
func (f *fake) checkCommit(_ context.Context, request authority.CommitRequest) error {
	last := f.rows[len(f.rows)-1]
	conflict := func(reason authority.Reason) error {
		current := authority.Applied{Cursor: last.Cursor, Revision: last.Revision}
		return &authority.Error{Class: authority.ClassConflict, Reason: reason, Current: current}
	}
	if request.Expected != last.Revision {
		return conflict(authority.ReasonRevisionMismatch)
	}
	if _, reused := f.receipts[request.OperationID]; reused {
		return conflict(authority.ReasonOperationExists)
	}
	return nil
}

func (f *fake) digest(context.Context) (authority.Digest, error) {
	var all bytes.Buffer
	for _, row := range f.rows {
		all.WriteString(row.OperationID)
		all.Write(row.Events)
		all.Write(row.Projection)
		all.Write(row.Receipts)
	}
	return authority.DigestOf(all.Bytes()), nil
}

func (f *fake) arm(name string) Arm {
	return Arm{Name: name, View: f, CheckCommit: f.checkCommit, Digest: f.digest}
}

// headOnlyArm returns an arm that has no history, like Markdown files.
func (f *fake) headOnlyArm(name string) Arm {
	last := f.rows[len(f.rows)-1].Projection
	return Arm{
		Name: name,
		Head: func(context.Context) (authority.Canonical, error) { return last, nil },
	}
}

// outlineArm returns an arm that is compared by the digests of its states.
func (f *fake) outlineArm(name string) Arm {
	arm := f.arm(name)
	arm.View = outlineView{fake: f, digestsOf: f}
	return arm
}

// outlineView adds authority.Outliner to a fake.
type outlineView struct {
	*fake
	digestsOf *fake // in a correct view, the same fake
}

func (v outlineView) Outline(
	_ context.Context, after authority.Cursor, limit int,
) (authority.Page, []authority.Digest, error) {
	page, err := v.page(after, limit)
	digests := make([]authority.Digest, len(page.Transactions))
	for i := range page.Transactions {
		digests[i] = authority.DigestOf(v.digestsOf.rows[int(after)+i].Projection)
		page.Transactions[i].Projection = nil
	}
	return page, digests, err
}

// compare compares fakes as the arms "a", "b" and "c".
func compare(t *testing.T, options Options, fakes ...*fake) Report {
	t.Helper()
	var arms []Arm
	for i, f := range fakes {
		arms = append(arms, f.arm(string(rune('a'+i))))
	}
	report, err := Compare(t.Context(), arms, options)
	require.NoError(t, err)
	return report
}

// compareArms compares arms with the default options.
func compareArms(t *testing.T, arms ...Arm) Report {
	t.Helper()
	report, err := Compare(t.Context(), arms, Options{})
	require.NoError(t, err)
	return report
}

func assertVerdict(t *testing.T, report Report, want Verdict) {
	t.Helper()
	assert.Equal(t, want, report.Verdict, "wrong verdict for the checks %+v", report.Checks)
}

func assertOutcome(t *testing.T, report Report, name CheckName, want Outcome) {
	t.Helper()
	got := report.Check(name)
	assert.Equal(t, want, got.Outcome, "wrong outcome of the check %+v", got)
}

// requireDifference checks that the named check found a difference that has
// all the non-zero fields of want.
func requireDifference(t *testing.T, report Report, name CheckName, want Difference) {
	t.Helper()
	assertOutcome(t, report, name, Differs)
	found := report.Check(name).Differences
	matches := func(got Difference) bool {
		return got.Code == want.Code &&
			(want.Arm == "" || got.Arm == want.Arm) &&
			(want.Cursor == 0 || got.Cursor == want.Cursor) &&
			(want.Field == "" || got.Field == want.Field) &&
			(want.TodoID == "" || got.TodoID == want.TodoID) &&
			(want.OperationID == "" || got.OperationID == want.OperationID)
	}
	if !slices.ContainsFunc(found, matches) {
		t.Fatalf("check %s did not find %+v, only %+v", name, want, found)
	}
}

// requireFailure checks that the named check failed, and gives code as the cause.
func requireFailure(t *testing.T, report Report, name CheckName, code string) {
	t.Helper()
	assertVerdict(t, report, Drifted)
	assertOutcome(t, report, name, Failed)
	found := report.Check(name).Differences
	require.NotEmpty(t, found, "check %s gives no cause", name)
	require.Equal(t, code, found[0].Code, "check %s gives the wrong cause", name)
}

// requireCanonical checks a test's own edits: no real store returns a state
// that is not canonical JSON.
func requireCanonical(t *testing.T, f *fake) {
	t.Helper()
	for _, row := range f.rows {
		err := canonical.Check(row.Projection)
		require.NoError(t, err, "the state at cursor %d is not canonical", row.Cursor)
	}
}

// requireCorruptionFound compares corrupt, as arm "b", with intact arms in three
// ways. The named check must find the difference each time.
func requireCorruptionFound(t *testing.T, corrupt *fake, name CheckName, want Difference) {
	t.Helper()
	requireCanonical(t, corrupt)
	intact := history(authority.KindFile, rows)

	byRows := compare(t, Options{}, intact, corrupt)
	assertVerdict(t, byRows, Drifted)
	requireDifference(t, byRows, name, want)

	byDigests := compareArms(t, intact.outlineArm("a"), corrupt.outlineArm("b"))
	assert.Equal(t, byRows, byDigests, "comparing by digests gives another report")

	// A third arm shows which one is at fault.
	threeArms := compare(t, Options{}, intact, corrupt, history(authority.KindPostgreSQL, rows))
	want.Arm = "b"
	requireDifference(t, threeArms, name, want)
}
