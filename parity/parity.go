package parity

import (
	"context"
	"errors"
	"fmt"
	"sync"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/format/head"
)

// Arm is one store in a comparison. It has either a View or only a Head.
type Arm struct {
	Name string
	View authority.View
	// CheckCommit returns the error that the live store would give for a commit, without writing. It is
	// nil if there is no live store, which the report then notes.
	CheckCommit func(context.Context, authority.CommitRequest) error
	// Digest hashes the arm's stored data. It is called before and after the comparison, concurrently for
	// all arms. It is nil for an arm that is allowed to change.
	Digest func(context.Context) (authority.Digest, error)
	// Before is the arm's digest from when the view was opened. If it is zero, Compare computes it.
	Before authority.Digest

	// Watch, if set, is called periodically with the cursor that the comparison has reached.
	Watch func(authority.Cursor)

	// Head returns the head of an arm that has no history and therefore no View: the Markdown files.
	Head func(context.Context) (authority.Canonical, error)
	// Compatible reduces this arm's head to the fields that can be compared with an arm that has no
	// history. Projection names that reduction in the report. If Compatible is nil, the whole head is
	// compared.
	Compatible func(authority.Canonical) authority.Canonical
	Projection string
}

// Options set the range and depth of a comparison. The zero value compares everything.
type Options struct {
	// Through is the last cursor to compare, for a source that is still taking commits. Zero means no
	// limit.
	Through authority.Cursor
	// PageSizes are tested in addition to the large pages of the full scan; nil means 1, 2, 7 and 64.
	// Sizes that would not fit in memory are skipped, and the report notes it.
	PageSizes []int
	// Since restricts the coverage to commits after this cursor. Earlier commits are still compared.
	Since authority.Cursor
	// DiffAfter keeps the events and receipts of commits up to this cursor out of Report.Readable, for a caller that
	// expects them to differ. They are still compared and reported.
	DiffAfter authority.Cursor
	// MinimumOperations and RequireEventKinds are the coverage that the verdict Qualified requires.
	MinimumOperations uint64
	RequireEventKinds []string
}

// RequiresCoverage reports whether the options require a minimum coverage.
func (o Options) RequiresCoverage() bool {
	return o.MinimumOperations > 0 || len(o.RequireEventKinds) > 0
}

// maxListedDifferences is how many differences a report lists for each check. All are counted.
const maxListedDifferences = 20

// ErrArms reports invalid arms. A comparison needs two or three with different names, at least one with a
// View.
var ErrArms = errors.New("a comparison needs two or three arms with different names, each with a view or a head")

// Compare runs every check on the arms. Differences are in the report and are not errors; neither is an arm
// that reports damage, whose check is Failed. An error means that an arm was unreachable (the verdict is
// then Drifted too), that ctx ended, or that the arms are invalid.
func Compare(ctx context.Context, arms []Arm, options Options) (Report, error) {
	c, err := newComparison(arms, options)
	if err != nil {
		return Report{}, err
	}
	steps := []func(context.Context){
		c.recordArmDigests,
		c.loadHeads,
		c.compareHeads,
		c.compareAllRows,
		c.checkUnknownOperationIDs,
		c.checkPageSizes,
		c.checkInvalidScans,
		c.checkReusedOperationIDs,
		c.compareLineages,
		c.compareConsumerViews,
		c.diffFirstDifferingCommit,
		c.checkArmDigestsUnchanged,
	}
	for _, step := range steps {
		if ctx.Err() != nil {
			c.markInterrupted()
			break
		}
		step(ctx)
	}
	return c.report(), errors.Join(ctx.Err(), errors.Join(c.unreadable...))
}

// armState is an arm with the data that the comparison has gathered about it.
type armState struct {
	Arm
	latest           authority.Head // the newest state, regardless of Options.Through
	head             authority.Head // the state at Options.Through, or else the newest
	readModelMatches bool           // the head's read model matches its records
	lineage          authority.Lineage
	end              authority.Cursor // the cursor of latest
	digestBefore     authority.Digest
	operations       idListHash                   // hash of the operation ids in scan order
	outlineHash      *authority.LogicalHash       // hash of the scanned rows; nil if full states were read
	receipts         map[string]authority.Receipt // prefetched for the current page, by operation id
	reading          sync.WaitGroup               // a prefetch is running; a view takes one call at a time
}

func (s *armState) hasHistory() bool { return s.View != nil }

type comparison struct {
	options        Options
	sides          []*armState
	withHistory    []*armState // the arms that have a history
	checks         map[CheckName]*Check
	coverage       CoverageFacts
	readableDiff   string
	firstDiffering *differingCommit
	unreadable     []error
	incomplete     bool // an arm cannot be read, so later checks are skipped
	rowsEqual      bool // the full scan found no difference, so one in a small page is new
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
		c.sides = append(c.sides, s)
		if s.hasHistory() {
			c.withHistory = append(c.withHistory, s)
		}
	}
	isTwoOrThree := len(arms) == 2 || len(arms) == 3
	if !isTwoOrThree || len(names) != len(arms) || len(c.withHistory) == 0 {
		return nil, ErrArms
	}
	for _, name := range checkOrder {
		c.checks[name] = &Check{Name: name, Outcome: Equal}
	}
	c.coverage = CoverageFacts{
		Since:             options.Since,
		MinimumOperations: options.MinimumOperations,
		EventKinds:        map[string]uint64{},
	}
	return c, nil
}

// loadHeads loads the head of every arm. An empty arm fails the check, because a store can appear empty
// when its tenant was not set.
func (c *comparison) loadHeads(ctx context.Context) {
	for _, s := range c.sides {
		if !s.hasHistory() {
			projection, err := s.Head(ctx)
			s.head.Projection = projection
			if !c.recordReadError(CheckHead, s, err) {
				c.normalizeHead(s)
			}
			continue
		}
		s.lineage = s.View.Lineage()
		head, err := s.View.Load(ctx)
		s.latest = head
		s.end = head.Cursor
		if errors.Is(err, authority.ErrMissing) {
			c.recordEmptyArm(s)
			continue
		}
		if err == nil && c.options.Through != 0 {
			head, err = headAt(ctx, s, c.options.Through)
		}
		s.head = head
		if !c.recordReadError(CheckHead, s, err) {
			c.normalizeHead(s)
		}
	}
}

// normalizeHead converts the head to the form in which it is compared. It checks the read model first,
// because the form for comparison with Markdown files has fewer fields and no read model.
func (c *comparison) normalizeHead(s *armState) {
	s.readModelMatches = head.Of(s.head.Projection).Described()
	if s.Compatible != nil {
		s.head.Projection = s.Compatible(s.head.Projection)
	}
	if len(s.head.Projection) == 0 { // the comparison would skip it
		c.recordEmptyArm(s)
	}
}

func (c *comparison) recordEmptyArm(s *armState) {
	c.recordDifference(CheckHead, Difference{Code: "arm_empty", Arm: s.Name})
	c.incomplete = true
}

// headAt returns the state at a cursor. It stands in for the head of a source that has taken later commits.
func headAt(ctx context.Context, s *armState, cursor authority.Cursor) (authority.Head, error) {
	s.reading.Wait()
	page, err := s.View.Scan(ctx, cursor-1, 1)
	if err != nil {
		return authority.Head{}, err
	}
	if len(page.Transactions) != 1 {
		return authority.Head{}, &authority.Error{
			Verb:   "scan",
			Kind:   s.View.Kind(),
			Goal:   s.View.GoalID(),
			Cursor: cursor,
			Class:  authority.ClassFailed,
			Reason: authority.ReasonScanRange,
			Detail: "the history ends before the window",
		}
	}
	row := page.Transactions[0]
	return authority.Head{Cursor: row.Cursor, Revision: row.Revision, Projection: row.Projection}, nil
}

// recordReadError records a failure to read an arm if err is not nil, and reports whether it did.
func (c *comparison) recordReadError(name CheckName, s *armState, err error) bool {
	if err == nil {
		return false
	}
	c.recordFailure(name, s, Difference{Code: "arm_unreadable"}, err)
	c.incomplete = true
	return true
}

// recordFailure marks a check as failed because an arm returned an error.
func (c *comparison) recordFailure(name CheckName, s *armState, d Difference, err error) {
	d.Arm = s.Name
	d.Values = map[string]string{s.Name: errorCode(err)}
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

// addDifferenceOnce adds a difference unless it is already listed. Pages of several sizes can contain the
// same row.
func (c *comparison) addDifferenceOnce(check *Check, d Difference) {
	for _, known := range check.Differences {
		isSamePlace := known.Cursor == d.Cursor && known.Field == d.Field && known.OperationID == d.OperationID
		if known.Code == d.Code && known.Arm == d.Arm && isSamePlace {
			return
		}
	}
	check.Total++
	if len(check.Differences) < maxListedDifferences {
		check.Differences = append(check.Differences, d)
	}
}

// hasRoomForDifference reports whether the check would list another difference, so that callers can skip
// computing its details otherwise.
func (c *comparison) hasRoomForDifference(name CheckName) bool {
	return len(c.checks[name].Differences) < maxListedDifferences
}

func (c *comparison) addNote(name CheckName, text string) {
	check := c.checks[name]
	check.Notes = append(check.Notes, text)
}

// skip notes why a check was not made, and marks it NotCompared unless it has already found a problem.
func (c *comparison) skip(name CheckName, why string) {
	c.addNote(name, why)
	if c.checks[name].Outcome == Equal {
		c.checks[name].Outcome = NotCompared
	}
}

// markInterrupted marks every check as skipped, so that an interrupted comparison reports none as equal.
func (c *comparison) markInterrupted() {
	for name := range c.checks {
		c.skip(name, "the comparison was interrupted")
	}
	c.incomplete = true
}

// errorCode returns an error's class and reason without its message, which may contain a path.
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
	r := Report{
		SchemaVersion: ReportSchema,
		Through:       c.options.Through,
		Verdict:       Qualified,
		Coverage:      c.coverageResult(),
		Readable:      c.readableDiff,
	}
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
	facts.Kind = s.View.Kind()
	facts.Format = s.lineage.Format
	facts.Identity = s.lineage.Identity
	facts.Cursor = s.head.Cursor
	facts.Revision = s.head.Revision
	facts.Transactions = s.lineage.Transactions
	facts.Logical = &s.lineage.Logical
	return facts
}
