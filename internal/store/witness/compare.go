package witness

import (
	"context"
	"slices"
	"strconv"

	"github.com/loopx-project/loopx-migrate/authority"
)

// Checks of a comparison, in the order of a report.
const (
	CheckHead     = "head"     // the newest state
	CheckReceipts = "receipts" // the receipts of every operation id on either side
	CheckOrder    = "order"    // which operation is at which cursor
	CheckScans    = "scans"    // events and projection of every row
)

// Finding is one place where two histories differ.
type Finding struct {
	Check       string
	Cursor      authority.Cursor
	OperationID string
	// Field is the JSON path of the first difference. A key that is not a plain identifier is shown as the start
	// of its SHA-256.
	Field string
	// Left and Right are the SHA-256 of each side's value, or "absent".
	Left, Right string
	// LeftJSON and RightJSON are the values themselves, if they were read and are present. They may contain Todo text.
	LeftJSON, RightJSON string `json:"-"`
}

// setValues sets both sides' values, which are nil if absent.
func (f *Finding) setValues(left, right *value) {
	f.Left = digestOrAbsent(left)
	f.Right = digestOrAbsent(right)
	if left != nil {
		f.LeftJSON = left.canonical()
	}
	if right != nil {
		f.RightJSON = right.canonical()
	}
}

// Check is what one check found.
type Check struct {
	Name     string
	Compared uint64
	Total    uint64    // number of findings
	Findings []Finding // the first few findings
}

// addFinding counts a finding, and lists it unless maxListedFindings are already listed.
func (c *Check) addFinding(f Finding) {
	f.Check = c.Name
	c.Total++
	if len(c.Findings) < maxListedFindings {
		c.Findings = append(c.Findings, f)
	}
}

// Comparison is the result of comparing two histories.
type Comparison struct {
	Left, Right string // names of the arms
	Checks      []Check
}

// Alike reports whether every check compared something and found no difference.
func (c Comparison) Alike() bool {
	for _, check := range c.Checks {
		if check.Total > 0 || check.Compared == 0 {
			return false
		}
	}
	return len(c.Checks) > 0
}

// maxListedFindings is how many findings of a check are listed; all are counted.
const maxListedFindings = 20

// Compare compares rows 1 to through of the left history with all rows of the right one. If through is 0, it
// compares both in full. Provider revisions are specific to a store and are not compared.
func Compare(ctx context.Context, left, right *Reading, through uint64) (Comparison, error) {
	rows := left.rows
	if through > 0 && through < uint64(len(rows)) {
		rows = rows[:through]
	}
	p := historyComparer{ctx: ctx, left: left, right: right, l: rows, r: right.rows, checks: map[string]*Check{}}
	c := Comparison{Left: left.Name(), Right: right.Name(),
		Checks: []Check{{Name: CheckHead}, {Name: CheckReceipts}, {Name: CheckOrder}, {Name: CheckScans}}}
	for i := range c.Checks {
		p.checks[c.Checks[i].Name] = &c.Checks[i]
	}
	p.compareHeads()
	p.compareReceipts()
	p.compareRows()
	return c, p.err
}

type historyComparer struct {
	ctx         context.Context
	left, right *Reading
	l, r        []rowDigests
	checks      map[string]*Check
	err         error
}

func (p *historyComparer) compareHeads() {
	l, r := p.l[len(p.l)-1], p.r[len(p.r)-1]
	p.compareDigests(CheckHead, "projection", l, r, l.projection, r.projection, func(t *row) *value { return t.projection })
}

// compareReceipts compares the receipts of every operation id that either side has.
func (p *historyComparer) compareReceipts() {
	byID := func(rows []rowDigests) map[string]rowDigests {
		of := map[string]rowDigests{}
		for _, t := range rows {
			of[t.operation] = t
		}
		return of
	}
	l, r := byID(p.l), byID(p.r)
	for _, t := range p.l {
		other, there := r[t.operation]
		if !there {
			p.checks[CheckReceipts].addFinding(t.newFinding("", "present", "absent"))
			continue
		}
		p.compareDigests(CheckReceipts, "receipts", t, other, t.receipts, other.receipts, func(t *row) *value { return t.receipts })
	}
	for _, t := range p.r {
		if _, there := l[t.operation]; !there {
			p.checks[CheckReceipts].addFinding(t.newFinding("", "absent", "present"))
		}
	}
}

// compareRows compares the two histories cursor by cursor.
func (p *historyComparer) compareRows() {
	for i := range max(len(p.l), len(p.r)) {
		p.checks[CheckOrder].Compared++
		if i >= len(p.l) || i >= len(p.r) {
			p.checks[CheckOrder].addFinding(Finding{Cursor: authority.Cursor(i) + 1, Left: presentOrAbsent(p.l, i), Right: presentOrAbsent(p.r, i)})
			continue
		}
		l, r := p.l[i], p.r[i]
		if l.operation != r.operation {
			p.checks[CheckOrder].addFinding(l.newFinding("operation_id", digest(l.operation), digest(r.operation)))
			continue
		}
		p.compareDigests(CheckScans, "events", l, r, l.events, r.events, func(t *row) *value { return t.events })
		p.compareDigests(CheckScans, "projection", l, r, l.projection, r.projection, func(t *row) *value { return t.projection })
	}
}

func presentOrAbsent(rows []rowDigests, i int) string {
	if i < len(rows) {
		return "present"
	}
	return "absent"
}

// compareDigests compares two digests. For a check's first mismatch it also finds the field that differs.
func (p *historyComparer) compareDigests(check, part string, l, r rowDigests, a, b string, of func(*row) *value) {
	p.checks[check].Compared++
	if a == b {
		return
	}
	f := l.newFinding(part, a, b)
	if p.checks[check].Total == 0 && p.err == nil {
		p.err = p.locateDifference(&f, l.cursor, r.cursor, of)
	}
	p.checks[check].addFinding(f)
}

// locateDifference rereads both rows in full and sets the first differing field in f.
func (p *historyComparer) locateDifference(f *Finding, l, r uint64, of func(*row) *value) error {
	a, err := p.left.rowAt(p.ctx, l)
	if err != nil || a == nil {
		return err
	}
	b, err := p.right.rowAt(p.ctx, r)
	if err != nil || b == nil {
		return err
	}
	path, x, y := firstDifference(of(a), of(b))
	f.Field += path
	f.setValues(x, y)
	return nil
}

func digestOrAbsent(v *value) string {
	if v == nil {
		return "absent"
	}
	return v.digest()
}

// firstDifference returns the path to the first difference between two values, and each side's value there.
func firstDifference(a, b *value) (path string, x, y *value) {
	switch {
	case a.kind == object && b.kind == object:
		keys := append(a.keys(), b.keys()...)
		slices.SortFunc(keys, compareKeys)
		for _, key := range keys {
			x, y := a.members[key], b.members[key]
			if x == nil || y == nil {
				return "." + redactKey(key), x, y
			}
			if !x.equals(y) {
				path, x, y := firstDifference(x, y)
				return "." + redactKey(key) + path, x, y
			}
		}
	case a.kind == list && b.kind == list:
		for i := range max(len(a.list), len(b.list)) {
			if i >= len(a.list) || i >= len(b.list) {
				return "[" + strconv.Itoa(i) + "]", elementOrNil(a.list, i), elementOrNil(b.list, i)
			}
			if a.list[i].canonical() != b.list[i].canonical() {
				path, x, y := firstDifference(a.list[i], b.list[i])
				return "[" + strconv.Itoa(i) + "]" + path, x, y
			}
		}
	}
	return "", a, b
}

func elementOrNil(elements []*value, i int) *value {
	if i < len(elements) {
		return elements[i]
	}
	return nil
}

// redactKey returns a key that is a plain identifier unchanged. Any other key may be a user's text, and is
// replaced by the start of its digest.
func redactKey(key string) string {
	for _, r := range key {
		if !(r == '_' || r >= '0' && r <= '9' || r >= 'a' && r <= 'z') {
			return "#" + digest(key)[:8]
		}
	}
	return key
}
