//go:build faultinject

package main

import (
	"bytes"
	"context"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/canonical"
	"github.com/loopx-project/loopx-migrate/internal/system/faultio"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture/clitest"
	"github.com/loopx-project/loopx-migrate/parity"
)

// brokenImports names, for each defect, a check that has to find it.
var brokenImports = map[string]parity.CheckName{
	"drops_a_row":          parity.CheckScans,
	"stops_early":          parity.CheckHead,
	"swaps_two_rows":       parity.CheckScans,
	"repeats_a_row":        parity.CheckReceipts,
	"renames_an_operation": parity.CheckReceipts,
	"alters_a_receipt":     parity.CheckReceipts,
	"loses_a_receipt":      parity.CheckReceipts,
	"alters_an_event":      parity.CheckScans,
	"keeps_an_old_state":   parity.CheckScans,
	"turns_a_list_round":   parity.CheckScans,
}

// An import that errs and believes itself ends well each time, and compare finds it each
// time. The same program without a defect is found in order.
func TestCompareFindsABrokenImport(t *testing.T) {
	t.Parallel()
	root := filepath.Join(fixture.ShortCopy(t, "goal-file-v1"), "runtime")
	for defect, check := range brokenImports {
		t.Run(defect, func(t *testing.T) {
			checks := brokenImport(t, root, defect, 4)
			if !slices.Contains(checks, string(check)) {
				t.Errorf("found by %v, and not by %s", checks, check)
			}
		})
	}
	if checks := brokenImport(t, root, "", 0); len(checks) != 0 {
		t.Errorf("without a defect: %v", checks)
	}
}

// brokenImport copies a journal with a defect, which has to end well, and returns the
// checks of the comparison that differ.
func brokenImport(t *testing.T, root, defect string, exit int) (differing []string) {
	t.Helper()
	target := "sqlite:" + filepath.Join(t.TempDir(), "copy.sqlite")
	run := func(want int, words ...string) (answer struct {
		Facts struct {
			Report parity.Report `json:"report"`
		} `json:"facts"`
		Next struct {
			Argv []string `json:"argv"`
		} `json:"next"`
	}) {
		t.Helper()
		clitest.Local(t).With(defectVariable+"="+defect).RunCLI("", words...).Want(t, want).Decode(t, &answer)
		return answer
	}
	globals := []string{"--runtime-root", root, "--goal-id", "harbour-crane", "--output", "json"}
	preview := run(0, append(globals, "import", "--from", "file:", "--to", target)...)
	run(0, preview.Next.Argv[1:]...)
	compared := run(exit, append(globals, "compare", "--left", "file:", "--right", target)...)
	for _, c := range compared.Facts.Report.Checks {
		if c.Outcome == parity.Differs || c.Outcome == parity.Failed {
			differing = append(differing, string(c.Name))
		}
	}
	return differing
}

// defectVariable selects a defect in the test binary, when that runs as the program.
const defectVariable = "LM_BROKEN_IMPORT"

// The import's own verification still passes; only a comparison with the real source can detect the defect.
func init() {
	if defect, known := defects[os.Getenv(defectVariable)]; known {
		faultio.Replace = func(source any) any { return &brokenSource{source.(authority.Auditor), defect} }
	}
}

// defectCursor is the cursor of the row that a defect affects.
const defectCursor = 7

// defects are the deliberate import errors, by name. Each is called with the rows in order and returns the
// rows that the import sees instead. It may hold a row back for a later call.
var defects = map[string]func(b *defectState, row authority.Row) []authority.Row{
	"drops_a_row": func(b *defectState, row authority.Row) []authority.Row {
		return dropRowIf(row.Cursor == defectCursor, row)
	},
	"stops_early": func(b *defectState, row authority.Row) []authority.Row {
		return dropRowIf(row.Cursor > defectCursor, row)
	},
	"swaps_two_rows": swapRows,
	"repeats_a_row":  repeatRow,
	"renames_an_operation": func(b *defectState, row authority.Row) []authority.Row {
		return corruptAtDefectCursor(row, func(r *authority.Row) { r.OperationID += "-again" })
	},
	"alters_a_receipt": func(b *defectState, row authority.Row) []authority.Row {
		return corruptAtDefectCursor(row, func(r *authority.Row) { r.Receipts = addMarkerField(r.Receipts) })
	},
	"loses_a_receipt": func(b *defectState, row authority.Row) []authority.Row {
		return corruptAtDefectCursor(row, func(r *authority.Row) { r.Receipts = []byte("[]") })
	},
	"alters_an_event": func(b *defectState, row authority.Row) []authority.Row {
		return corruptAtDefectCursor(row, func(r *authority.Row) { r.Events = addMarkerField(r.Events) })
	},
	"keeps_an_old_state": keepPreviousState,
	"turns_a_list_round": func(b *defectState, row authority.Row) []authority.Row {
		return corruptAtDefectCursor(row, func(r *authority.Row) { r.Projection = reverseTodos(r.Projection) })
	},
}

// defectState is what a defect remembers between rows.
type defectState struct{ held, before *authority.Row }

func dropRowIf(drop bool, row authority.Row) []authority.Row {
	if drop {
		return nil
	}
	return []authority.Row{row}
}

func corruptAtDefectCursor(row authority.Row, spoil func(*authority.Row)) []authority.Row {
	if row.Cursor == defectCursor {
		spoil(&row)
	}
	return []authority.Row{row}
}

func swapRows(b *defectState, row authority.Row) []authority.Row {
	switch row.Cursor {
	case defectCursor:
		b.held = cloneRow(row)
		return nil
	case defectCursor + 1:
		return []authority.Row{row, *b.held}
	}
	return []authority.Row{row}
}

func repeatRow(_ *defectState, row authority.Row) []authority.Row {
	if row.Cursor != defectCursor {
		return []authority.Row{row}
	}
	again := *cloneRow(row)
	again.OperationID += "-repeated"
	return []authority.Row{row, again}
}

func keepPreviousState(b *defectState, row authority.Row) []authority.Row {
	before := b.before
	b.before = cloneRow(row)
	if row.Cursor == defectCursor {
		row.Projection = before.Projection
	}
	return []authority.Row{row}
}

func cloneRow(row authority.Row) *authority.Row {
	row.Events = slices.Clone(row.Events)
	row.Projection = slices.Clone(row.Projection)
	row.Receipts = slices.Clone(row.Receipts)
	return &row
}

// addMarkerField adds a field to the first object of a JSON list.
func addMarkerField(list authority.Canonical) authority.Canonical {
	text, err := canonical.Append(nil, bytes.Replace(list, []byte("[{"), []byte(`[{"zz_broken":true,`), 1))
	if err != nil {
		panic(err) // the list has no object, which is true of no fixture
	}
	return text
}

// reverseTodos reverses the order of the Todos in a projection.
func reverseTodos(projection authority.Canonical) authority.Canonical {
	for key, value := range canonical.Members(projection) {
		if key != "todos" {
			continue
		}
		todos := slices.Collect(canonical.Elements(value))
		slices.Reverse(todos)
		return bytes.Replace(projection, value, append(append([]byte{'['}, bytes.Join(todos, []byte{','})...), ']'), 1)
	}
	return projection
}

// brokenSource is a source whose rows pass through a defect.
type brokenSource struct {
	authority.Auditor
	defect func(*defectState, authority.Row) []authority.Row
}

// Audit visits the corrupted rows with new cursors, and computes the lineage from them as if they were the
// source's.
func (b *brokenSource) Audit(
	ctx context.Context,
	from *authority.Bookmark,
	visit func(authority.Row) error,
) (authority.Lineage, error) {
	sum := authority.NewLogicalHash()
	var cursor authority.Cursor
	var last authority.Row
	state := &defectState{}
	lineage, err := b.Auditor.Audit(ctx, nil, func(row authority.Row) error {
		for _, spoilt := range b.defect(state, row) {
			cursor++
			spoilt.Cursor = cursor
			spoilt.StateDigest = authority.DigestOf(spoilt.Projection)
			sum.Add(spoilt)
			last = spoilt
			if err := visit(spoilt); err != nil {
				return err
			}
		}
		return nil
	})
	lineage.Logical = sum.Digest()
	lineage.Transactions = uint64(cursor)
	lineage.End = authority.Bookmark{
		Cursor:      cursor,
		Revision:    last.Revision,
		StateDigest: last.StateDigest,
		Logical:     sum.State(),
	}
	return lineage, err
}
