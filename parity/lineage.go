package parity

import (
	"context"
	"crypto/sha256"
	"slices"
	"strconv"

	"github.com/loopx-project/loopx-migrate/authority"
)

// compareLineages checks each view's answers against the lineage from its audit, and then compares the
// lineages with each other.
func (c *comparison) compareLineages(ctx context.Context) {
	if c.incomplete {
		c.skip(CheckLineage, "an arm could not be read to its end")
		return
	}
	for _, s := range c.withHistory {
		c.verifyLineage(ctx, s)
	}
	if len(c.withHistory) < 2 {
		c.addNote(CheckLineage, "one journal; there is no other to compare it with")
		return
	}
	if !c.comparedWholeHistories() {
		c.addNote(CheckLineage,
			"a store has more rows than were compared: counts and logical digests of whole histories are not compared")
		return
	}
	for _, fact := range lineageFacts {
		c.checks[CheckLineage].Compared++
		c.compareAnswers(CheckLineage, Difference{Code: "lineage_differs", Field: fact.field}, c.withHistory,
			func(i int) string { return fact.of(c.withHistory[i]) })
	}
	for _, s := range c.withHistory {
		c.verifyOperationList(ctx, s)
	}
}

// lineageFacts are the totals by which whole histories are compared.
var lineageFacts = []struct {
	field string
	of    func(*armState) string
}{
	{"cursor", func(s *armState) string { return s.end.String() }},
	{"transactions", func(s *armState) string { return strconv.FormatUint(s.lineage.Transactions, 10) }},
	{"events", func(s *armState) string { return strconv.FormatUint(s.lineage.Events, 10) }},
	{"receipts", func(s *armState) string { return strconv.FormatUint(s.lineage.Receipts, 10) }},
	{"logical_sha256", func(s *armState) string { return s.lineage.Logical.String() }},
}

// comparedWholeHistories reports whether the scan covered every arm from its first row to its head.
func (c *comparison) comparedWholeHistories() bool {
	return c.options.Through == 0 || !slices.ContainsFunc(c.withHistory, func(s *armState) bool {
		return s.end != c.options.Through
	})
}

// verifyLineage checks that an arm still has the audited store identity, and that its head is the last
// audited commit.
func (c *comparison) verifyLineage(ctx context.Context, s *armState) {
	c.checks[CheckLineage].Compared++
	identity, err := s.View.Identity(ctx)
	if c.recordReadError(CheckLineage, s, err) {
		return
	}
	proved := s.lineage.End
	var code, field string
	switch {
	case identity != s.lineage.Identity || !identity.Valid(s.View.Kind()):
		code, field = "identity_differs", "store_identity"
	case proved.Cursor != s.latest.Cursor || uint64(proved.Cursor) != s.lineage.Transactions:
		code, field = "head_not_the_end", "cursor"
	case proved.Revision != s.latest.Revision:
		code, field = "head_not_the_end", "provider_revision"
	case proved.StateDigest != authority.DigestOf(s.latest.Projection):
		code, field = "head_not_the_end", "projection"
	default:
		return
	}
	c.recordDifference(CheckLineage, Difference{Code: code, Arm: s.Name, Cursor: s.latest.Cursor, Field: field})
}

// verifyOperationList checks that the view lists exactly the operations of its rows. If rows were compared
// by their state digests, it also checks that they are the rows that the audit verified.
func (c *comparison) verifyOperationList(ctx context.Context, s *armState) {
	c.checks[CheckLineage].Compared++
	ids, err := s.View.Operations(ctx)
	if c.recordReadError(CheckLineage, s, err) {
		return
	}
	listed := idListHash{sum: sha256.New()}
	for _, id := range ids {
		listed.add(id)
	}
	if listed.String() != s.operations.String() {
		c.recordDifference(CheckLineage, Difference{
			Code:   "operations_differ",
			Arm:    s.Name,
			Field:  "operation_id",
			Values: map[string]string{"listed": listed.String(), "rows": s.operations.String()},
		})
	}
	if s.outlineHash != nil && s.outlineHash.Digest() != s.lineage.Logical {
		c.recordDifference(CheckLineage, Difference{Code: "rows_not_as_proved", Arm: s.Name, Field: "logical_sha256"})
	}
}

// compareAnswers compares a short answer across the arms that have one. If the answers differ, it records d
// with their values.
func (c *comparison) compareAnswers(name CheckName, d Difference, sides []*armState, of func(i int) string) {
	values := make([][]byte, len(sides))
	for i := range sides {
		if answer := of(i); answer != "" {
			values[i] = []byte(answer)
		}
	}
	if left, _ := findDifferingPair(values); left < 0 {
		return
	}
	d.Arm = findOutlier(sides, values)
	d.Values = map[string]string{}
	for i, s := range sides {
		if values[i] != nil {
			d.Values[s.Name] = string(values[i])
		}
	}
	c.recordDifference(name, d)
}
