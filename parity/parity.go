package parity

import (
	"context"
	"errors"
	"fmt"
	"sync"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/authority/head"
)

// Arm is one side of a comparison: a View, or a Head alone.
type Arm struct {
	Name string
	View authority.View
	// CheckCommit asks the live store what a commit would be refused for, without
	// writing. Nil where there is no store to ask; the report says so.
	CheckCommit func(context.Context, authority.CommitRequest) error
	// Digest hashes what the arm keeps durably; it is taken before and after.
	// Nil for an arm that need not stay untouched. Arms are hashed side by side.
	Digest func(context.Context) (authority.Digest, error)
	// Before is the digest before, where it was taken when the view was made; zero
	// lets Compare take it.
	Before authority.Digest

	// Watch is told now and then how far the rows were compared. Nil where nobody waits.
	Watch func(authority.Cursor)

	// Head gives the head of an arm without a journal (View is nil): the legacy files.
	Head func(context.Context) (authority.Canonical, error)
	// Compatible makes of this arm's head what is compared, where an arm without a journal
	// is one of the others; Projection is its name. Nil compares the head itself.
	Compatible func(authority.Canonical) authority.Canonical
	Projection string
}

// Options bound and deepen a comparison. The zero value compares everything.
type Options struct {
	// Through restricts the rows to a beginning of the history: a verdict of a live source.
	// Zero means no bound.
	Through authority.Cursor
	// PageSizes are tried besides the large page of the walk; nil means 1, 2, 7 and 64.
	// Sizes that would not fit in memory are left out, and the report notes it.
	PageSizes []int
	// Since restricts the coverage to what was committed after it. Everything is compared all the same.
	Since authority.Cursor
	// MinimumOperations and RequireEventKinds are the coverage gate.
	MinimumOperations uint64
	RequireEventKinds []string
}

// Gated reports whether a coverage is asked for.
func (o Options) Gated() bool { return o.MinimumOperations > 0 || len(o.RequireEventKinds) > 0 }

// maxListedDifferences is how many differences of a check a report lists; all are counted.
const maxListedDifferences = 20

// ErrArms: a comparison needs two or three arms, at least one with a View, with different names.
var ErrArms = errors.New("a comparison needs two or three arms with different names, each with a view or a head")

// Compare proves that the arms say the same thing, check by check. Differences
// are in the report and are no error, and neither is an arm that refuses as broken
// (its check is Failed). The error tells that an arm could not be reached (the
// report is Drifted then, too), that the context ended, or that the arms make no
// comparison.
func Compare(ctx context.Context, arms []Arm, options Options) (Report, error) {
	c, err := newComparison(arms, options)
	if err != nil {
		return Report{}, err
	}
	for _, step := range []func(context.Context){
		c.hashBefore, c.loadHeads, c.compareHeads, c.compareAllRows, c.checkUnknownIDs,
		c.checkPageSizes, c.checkInvalidScans, c.checkReusedIDs, c.compareLineages, c.compareConsumers, c.hashAfter,
	} {
		if ctx.Err() != nil {
			c.markInterrupted()
			break
		}
		step(ctx)
	}
	return c.report(), errors.Join(ctx.Err(), errors.Join(c.unreadable...))
}

// armState is an arm and what was learnt of it.
type armState struct {
	Arm
	latest           authority.Head // of its history, whatever the window
	head             authority.Head // at the end of the window
	readModelMatches bool           // its read model is that of its records
	lineage          authority.Lineage
	end              authority.Cursor // the tip's
	digestBefore     authority.Digest
	operations       idListHash                   // ids as the walk met them
	outlineHash      *authority.LogicalHash       // over its rows, nil where the walk read their projections
	receipts         map[string]authority.Receipt // what the view said about the page at hand, by operation
	reading          sync.WaitGroup               // a page is being read ahead; a view is asked one thing at a time
}

func (s *armState) hasHistory() bool { return s.View != nil }

type comparison struct {
	options      Options
	sides        []*armState
	withHistory  []*armState // those of them that have a history
	checks       map[CheckName]*Check
	coverage     CoverageFacts
	readableDiff string
	unreadable   []error
	incomplete   bool // an arm cannot be walked; later checks would only repeat it
	rowsEqual    bool // the walk met no difference, so that a row which differs in a small page is news
}

func newComparison(arms []Arm, options Options) (*comparison, error) {
	c := &comparison{options: options, checks: map[CheckName]*Check{}}
	names := map[string]bool{}
	for _, arm := range arms {
		if arm.View == nil && arm.Head == nil {
			return nil, fmt.Errorf("%w: %q has neither", ErrArms, arm.Name)
		}
		names[arm.Name] = true
		s := &armState{Arm: arm, digestBefore: arm.Before}
		if c.sides = append(c.sides, s); s.hasHistory() {
			c.withHistory = append(c.withHistory, s)
		}
	}
	if len(arms) < 2 || len(arms) > 3 || len(names) != len(arms) || len(c.withHistory) == 0 {
		return nil, ErrArms
	}
	for _, name := range checkOrder {
		c.checks[name] = &Check{Name: name, Outcome: Equal}
	}
	c.coverage = CoverageFacts{Since: options.Since, MinimumOperations: options.MinimumOperations, EventKinds: map[string]uint64{}}
	return c, nil
}

// loadHeads takes the head of every arm. An arm without one is a failure: an empty
// answer can stand for a tenant that was not set.
func (c *comparison) loadHeads(ctx context.Context) {
	for _, s := range c.sides {
		if !s.hasHistory() {
			projection, err := s.Head(ctx)
			s.head.Projection = projection
			if !c.recordReadError(CheckHead, s, err) {
				s.normalizeHead()
			}
			continue
		}
		s.lineage = s.View.Lineage()
		head, err := s.View.Load(ctx)
		s.latest, s.end = head, head.Cursor
		if errors.Is(err, authority.ErrMissing) {
			c.recordDifference(CheckHead, Difference{Code: "arm_empty", Arm: s.Name})
			c.incomplete = true
			continue
		}
		if err == nil && c.options.Through != 0 {
			head, err = headAt(ctx, s, c.options.Through)
		}
		s.head = head
		if !c.recordReadError(CheckHead, s, err) {
			s.normalizeHead()
		}
	}
}

// normalizeHead brings a head into the form in which it is compared. Its read model is judged
// before: what is compared through legacy files has fewer fields, and no read model.
func (s *armState) normalizeHead() {
	s.readModelMatches = head.Of(s.head.Projection).Described()
	if s.Compatible != nil {
		s.head.Projection = s.Compatible(s.head.Projection)
	}
}

// headAt is the state at the end of the window, which stands in for the head of
// a source that went on.
func headAt(ctx context.Context, s *armState, cursor authority.Cursor) (authority.Head, error) {
	s.reading.Wait()
	page, err := s.View.Scan(ctx, cursor-1, 1)
	if err != nil {
		return authority.Head{}, err
	}
	if len(page.Transactions) != 1 {
		return authority.Head{}, &authority.Error{Verb: "scan", Kind: s.View.Kind(), Goal: s.View.GoalID(), Cursor: cursor,
			Class: authority.ClassFailed, Reason: authority.ReasonScanRange, Detail: "the history ends before the window"}
	}
	row := page.Transactions[0]
	return authority.Head{Cursor: row.Cursor, Revision: row.Revision, Projection: row.Projection}, nil
}

// recordReadError records that an arm refused to be read for a check. It says whether it did.
func (c *comparison) recordReadError(name CheckName, s *armState, err error) bool {
	if err == nil {
		return false
	}
	c.recordFailure(name, s, Difference{Code: "arm_unreadable"}, err)
	c.incomplete = true
	return true
}

// failed: a check got no answer from an arm.
func (c *comparison) recordFailure(name CheckName, s *armState, d Difference, err error) {
	d.Arm, d.Values = s.Name, map[string]string{s.Name: errorCode(err)}
	c.checks[name].Outcome = Failed
	c.addDifferenceOnce(c.checks[name], d)
	if !errors.Is(err, authority.ErrFailed) {
		c.unreadable = append(c.unreadable, fmt.Errorf("arm %s: %w", s.Name, err))
	}
}

func (c *comparison) recordDifference(name CheckName, d Difference) {
	check := c.checks[name]
	if check.Outcome != Failed {
		check.Outcome = Differs
	}
	c.addDifferenceOnce(check, d)
}

// addDifferenceOnce counts a difference once: several small pages meet the same row.
func (c *comparison) addDifferenceOnce(check *Check, d Difference) {
	for _, known := range check.Differences {
		if known.Code == d.Code && known.Arm == d.Arm && known.Cursor == d.Cursor && known.Field == d.Field && known.OperationID == d.OperationID {
			return
		}
	}
	check.Total++
	if len(check.Differences) < maxListedDifferences {
		check.Differences = append(check.Differences, d)
	}
}

// listsMoreDifferences says whether another difference of the check would still be listed, so
// that the costly parts of one are not worked out for nothing.
func (c *comparison) listsMoreDifferences(name CheckName) bool {
	return len(c.checks[name].Differences) < maxListedDifferences
}

func (c *comparison) addNote(name CheckName, text string) {
	check := c.checks[name]
	check.Notes = append(check.Notes, text)
}

// skip says that a check was not made, unless it found something already.
func (c *comparison) skip(name CheckName, why string) {
	c.addNote(name, why)
	if c.checks[name].Outcome == Equal {
		c.checks[name].Outcome = NotCompared
	}
}

// markInterrupted takes back every verdict that a comparison which did not end would give.
func (c *comparison) markInterrupted() {
	for name := range c.checks {
		c.skip(name, "the comparison was interrupted")
	}
	c.incomplete = true
}

// errorCode names a refusal without its text, which may hold a path.
func errorCode(err error) string {
	if err == nil {
		return "ok"
	}
	class, reason := authority.ReasonOf(err)
	switch {
	case class == "":
		return "error"
	case reason == authority.ReasonNone:
		return string(class)
	}
	return string(class) + "/" + string(reason)
}

func (c *comparison) report() Report {
	r := Report{SchemaVersion: ReportSchema, Through: c.options.Through,
		Verdict: Qualified, Coverage: c.coverageResult(), Readable: c.readableDiff}
	for _, s := range c.sides {
		r.Arms = append(r.Arms, s.facts())
	}
	if c.coverage.Operations < c.options.MinimumOperations || len(r.Coverage.MissingEventKinds) > 0 {
		r.Verdict = InsufficientEvidence
	}
	for _, name := range checkOrder {
		check := *c.checks[name]
		if check.Outcome == Differs || check.Outcome == Failed {
			r.Verdict = Drifted
		}
		if c.incomplete && r.Verdict == Qualified {
			r.Verdict = InsufficientEvidence
		}
		r.Checks = append(r.Checks, check)
	}
	return r
}

func (s *armState) facts() ArmFacts {
	facts := ArmFacts{Name: s.Name, Kind: authority.KindLegacy, Projection: s.Projection}
	if len(s.head.Projection) > 0 {
		facts.Head = new(authority.DigestOf(s.head.Projection))
	}
	if !s.hasHistory() {
		return facts
	}
	facts.Kind, facts.Format, facts.Identity = s.View.Kind(), s.lineage.Format, s.lineage.Identity
	facts.Cursor, facts.Revision = s.head.Cursor, s.head.Revision
	facts.Transactions = s.lineage.Transactions
	facts.Logical = &s.lineage.Logical
	return facts
}
