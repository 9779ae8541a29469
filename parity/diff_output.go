package parity

import (
	"bytes"
	"context"
	"slices"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/format/commitdiff"
)

// differingCommit is the first commit in which two arms differ. Later differences usually follow from it.
type differingCommit struct {
	commitdiff.Diff
	holder    *armState // an arm that has the commit
	left      *armState // the other arm, if it has a commit there too
	isMissing bool      // the left arm lacks it
}

// keepMissingCommit keeps a commit that an arm lacks for the diff, unless an earlier one differs.
func (c *comparison) keepMissingCommit(m rowSet) {
	if c.firstDiffering != nil {
		return
	}
	lacking := m.sides[slices.Index(m.rows, nil)]
	holder := m.sides[slices.IndexFunc(m.rows, func(row *authority.Transaction) bool { return row != nil })]
	c.firstDiffering = &differingCommit{
		holder:    holder,
		isMissing: true,
		Diff: commitdiff.Diff{
			Left:        lacking.Name + " (lacks this commit)",
			Right:       holder.Name,
			Cursor:      m.cursor,
			OperationID: m.operationID(),
		},
	}
}

// keepDifferingField keeps a field of a commit for the diff, unless an earlier commit differs. Of several fields
// it keeps the state, which says most, or else the first.
func (c *comparison) keepDifferingField(m rowSet, name string, values [][]byte) {
	isState := name == "projection"
	if !isState && m.cursor <= c.options.DiffAfter {
		return
	}
	if first := c.firstDiffering; first != nil && (first.Cursor != m.cursor || !isState) {
		return
	}
	left, right := findDifferingPair(values)
	whole := commitdiff.Change{Path: name, Left: bytes.Clone(values[left]), Right: bytes.Clone(values[right])}
	d := commitdiff.Diff{
		Left:        m.sides[left].Name,
		Right:       m.sides[right].Name,
		Cursor:      m.cursor,
		OperationID: m.rows[right].OperationID,
		Changes:     []commitdiff.Change{whole},
	}
	if m.rows[left].OperationID != d.OperationID {
		d.LeftOperationID = m.rows[left].OperationID
	}
	if isState {
		d.Changes = commitdiff.BetweenStates(whole.Left, whole.Right)
	}
	c.firstDiffering = &differingCommit{Diff: d, holder: m.sides[right], left: m.sides[left]}
}

// diffFirstDifferingCommit replaces the diff of the heads with that of the commit at which the arms diverge.
func (c *comparison) diffFirstDifferingCommit(ctx context.Context) {
	first := c.firstDiffering
	if first == nil {
		return
	}
	commit, _ := commitdiff.Read(ctx, first.holder.View, first.Cursor) // without it, the diff only says less
	switch {
	case !first.isMissing:
		first.ChangedTodo = commit.TodoID()
	case len(commit.Changes) > 0:
		first.Changes = commit.Changes
	default:
		first.Changes = []commitdiff.Change{{Path: "receipts", Right: commit.Receipts}}
	}
	if first.LeftOperationID != "" {
		other, _ := commitdiff.Read(ctx, first.left.View, first.Cursor)
		first.LeftTodo = other.TodoID()
	}
	c.readableDiff = first.String()
}
