package export_test

import (
	"bytes"
	"context"
	"encoding/json"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
)

// fakeSource is a history in memory. Unlike a real store it verifies nothing, so
// that every refusal comes from package export.
type fakeSource struct {
	goal      string
	kind      authority.Kind
	identity  authority.Identity
	rows      []authority.Row
	afterLoad func() // runs once the head is read, before the rows are
}

func (s *fakeSource) Kind() authority.Kind { return s.kind }
func (s *fakeSource) GoalID() string       { return s.goal }

func (s *fakeSource) Identity(context.Context) (authority.Identity, error) {
	return s.identity, nil
}

func (s *fakeSource) Load(context.Context) (authority.Head, error) {
	if len(s.rows) == 0 {
		return authority.Head{}, &authority.Error{
			Verb: "load", Kind: s.kind, Goal: s.goal, Class: authority.ClassMissing,
		}
	}
	last := s.rows[len(s.rows)-1]
	if s.afterLoad != nil {
		s.afterLoad()
	}
	return authority.Head{
		Cursor: last.Cursor, Revision: last.Revision, Projection: last.Projection,
	}, nil
}

// Audit overwrites each row's buffers after the visit, as the contract allows.
func (s *fakeSource) Audit(
	ctx context.Context, _ *authority.Bookmark, visit func(authority.Row) error,
) (authority.Lineage, error) {
	for _, row := range s.rows {
		if err := ctx.Err(); err != nil {
			return authority.Lineage{}, err
		}
		row.Projection = slices.Clone(row.Projection)
		row.Events = slices.Clone(row.Events)
		if err := visit(row); err != nil {
			return authority.Lineage{}, err
		}
		clear(row.Projection)
		clear(row.Events)
	}
	return lineageOf(s.rows), nil
}

// lineageOf returns the logical digest of rows, and the bookmark of the last one.
func lineageOf(rows []authority.Row) authority.Lineage {
	hash := authority.NewLogicalHash()
	var end authority.Bookmark
	for _, row := range rows {
		hash.Add(row)
		end = authority.Bookmark{
			Cursor:      row.Cursor,
			Revision:    row.Revision,
			StateDigest: row.StateDigest,
			Logical:     hash.State(),
		}
	}
	return authority.Lineage{End: end, Logical: hash.Digest()}
}

// add appends a transaction at the next cursor.
func (s *fakeSource) add(tx authority.Transaction) {
	tx.Cursor = authority.Cursor(len(s.rows) + 1)
	row := authority.Row{Transaction: tx, StateDigest: authority.DigestOf(tx.Projection)}
	s.rows = append(s.rows, row)
}

func (s *fakeSource) row(cursor int) *authority.Row { return &s.rows[cursor-1] }

func (s *fakeSource) setState(cursor int, state string) {
	row := s.row(cursor)
	row.Projection = authority.Canonical(state)
	row.StateDigest = authority.DigestOf(row.Projection)
}

// sourcesOfFixtures has the history from which LoopX wrote each fixture's archive.
var sourcesOfFixtures = map[string]func(testing.TB) *fakeSource{
	"archive-tampered":     tinySource,
	"archive-traps-file":   fileSource,
	"archive-traps-sqlite": sqliteSource,
	"archive-goal-file-v1": goalSource,
}

// tinySource returns a journal's history of four commits.
func tinySource(t testing.TB) *fakeSource {
	return withRowsOf(t, "archive-tampered", fakeSource{
		goal:     "goal-tiny",
		kind:     authority.KindFile,
		identity: "file:964bd2d8438e4553b74f3bf6cffd2513",
	})
}

// fileSource returns a journal's history with values that are hard to encode.
func fileSource(t testing.TB) *fakeSource {
	return withRowsOf(t, "archive-traps-file", fakeSource{
		goal:     "goal-traps-～😀",
		kind:     authority.KindFile,
		identity: "file:99aa8302c78b4339b162253303119a61",
	})
}

// sqliteSource is like fileSource, for a SQLite store. It has 70 commits.
func sqliteSource(t testing.TB) *fakeSource {
	return withRowsOf(t, "archive-traps-sqlite", fakeSource{
		goal:     "goal-traps-～😀",
		kind:     authority.KindSQLite,
		identity: "sqlite:6c8276c4e5dc4980aca7ab8ed17fcd12",
	})
}

// withRowsOf fills s with a fixture's rows, as LoopX's own scan returned them.
func withRowsOf(t testing.TB, name string, s fakeSource) *fakeSource {
	t.Helper()
	for _, row := range fixture.Lines[fixture.Row](t, name, "rows.jsonl") {
		s.add(transactionOf(row))
	}
	return &s
}

func transactionOf(row fixture.Row) authority.Transaction {
	return authority.Transaction{
		Revision:    authority.Revision(row.ProviderRevision),
		OperationID: string(row.OperationID),
		Events:      authority.Canonical(row.Events),
		Receipts:    authority.Canonical(row.Receipts),
		Projection:  authority.Canonical(row.Projection),
	}
}

// goalSource returns the history of the fixture goal-file-v1. It applies the
// journal's deltas itself, so that it shares no code with the archive's reader.
func goalSource(t testing.TB) *fakeSource {
	t.Helper()
	const path = "goal-file-v1/runtime/authority/file-v0/authority-store-090edaf83a75669a.json"
	var journal struct {
		Goal      string             `json:"goal_id"`
		Identity  authority.Identity `json:"store_identity"`
		Committed []struct {
			fixture.Row
			State struct {
				Projection map[string]any
				Delta      struct{ Operations []deltaOperation }
			}
		}
	}
	decoder := json.NewDecoder(bytes.NewReader(fixture.Read(t, path)))
	decoder.UseNumber()
	require.NoError(t, decoder.Decode(&journal))

	s := &fakeSource{goal: journal.Goal, kind: authority.KindFile, identity: journal.Identity}
	state := map[string]any{}
	for _, commit := range journal.Committed {
		if commit.State.Projection != nil {
			state = commit.State.Projection
		}
		for _, operation := range commit.State.Delta.Operations {
			operation.apply(state)
		}
		commit.Projection = fixture.Canonical(state)
		s.add(transactionOf(commit.Row))
	}
	return s
}

type deltaOperation struct {
	Op            string
	Path          []string
	Value         any
	Index, Remove int
	Insert        []any
}

func (o deltaOperation) apply(state map[string]any) {
	for _, key := range o.Path[:len(o.Path)-1] {
		state = state[key].(map[string]any)
	}
	last := o.Path[len(o.Path)-1]
	switch o.Op {
	case "set":
		state[last] = o.Value
	case "remove":
		delete(state, last)
	case "splice":
		list := slices.Clone(state[last].([]any))
		state[last] = slices.Replace(list, o.Index, o.Index+o.Remove, o.Insert...)
	}
}
