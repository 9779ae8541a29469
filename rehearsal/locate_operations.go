package rehearsal

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/evidence/findings"
	"github.com/loopx-project/loopx-migrate/internal/format/head"
	"github.com/loopx-project/loopx-migrate/internal/format/markdown"
	"github.com/loopx-project/loopx-migrate/internal/goal/storeops"
	"github.com/loopx-project/loopx-migrate/internal/store/driver"
	"github.com/loopx-project/loopx-migrate/parity"
)

// locateMarkdownDifferences finds the operation behind each difference between Markdown files and a store. Those are
// compared only at their end, so the difference itself has none.
func (r *run) locateMarkdownDifferences(ctx context.Context) error {
	markdown := putMarkdownFirst(r.arms)[0]
	if markdown.files == nil {
		return nil
	}
	for _, v := range r.report.Verdicts {
		for i := range v.Differences {
			if d := &v.Differences[i]; d.OperationID == "" && d.Values[markdown.name] != "" {
				r.locateDifference(ctx, markdown.files, d)
			}
		}
	}
	return ctx.Err()
}

// locateDifference sets the first commit after which the difference's Todo differs between the files and its store.
// If there is none, only the Todo's spelling in the files differs, and it sets the last commit that changed it.
func (r *run) locateDifference(ctx context.Context, files *filesStore, d *parity.Difference) {
	at := slices.IndexFunc(r.arms, func(a *arm) bool { return a.files == nil && d.Values[a.name] != "" })
	if at < 0 {
		return
	}
	ref := r.storeRef(r.arms[at].goalCopy, r.arms[at].kind, driver.AccessReadOnly)
	retained := r.arms[at].base - 1
	// If either side cannot be read, the difference only says less.
	_ = (&storeops.Goal{Stores: r.Stores}).With(ctx, ref, func(store authority.History) error {
		var before []byte
		for i := range files.rows {
			page, err := store.Scan(ctx, retained+authority.Cursor(i), 1)
			if err != nil || len(page.Transactions) == 0 {
				return err
			}
			inFiles, err := headAsWritten(files.filesAfter(i))
			if err != nil {
				return err
			}
			commit := page.Transactions[0]
			now := markdownPartOf(inFiles, d.TodoID)
			differs := !bytes.Equal(now, markdownPartOf(r.fit.apply(commit.Projection), d.TodoID))
			if differs || !bytes.Equal(now, before) {
				d.Cursor = commit.Cursor
				d.OperationID = commit.OperationID
			}
			if differs {
				return nil
			}
			before = now
		}
		return nil
	})
}

// markdownPartOf returns what Markdown can hold of one Todo and its lease, or of the whole head if todo is "".
func markdownPartOf(projection authority.Canonical, todo string) []byte {
	compatible := markdown.Compatible(projection)
	if todo == "" {
		return compatible
	}
	state := head.Of(compatible)
	return slices.Concat(state.Todos.Text(todo), state.Leases.Text(todo))
}

// describeOperations adds to each difference what its operation of the workload did.
func (r *run) describeOperations() {
	for _, v := range r.report.Verdicts {
		for i := range v.Differences {
			r.workload.describeOperationOf(&v.Differences[i])
		}
	}
}

func (w Workload) describeOperationOf(d *parity.Difference) {
	index := slices.IndexFunc(w.Operations, func(o Operation) bool { return o.ID == d.OperationID })
	if index < 0 {
		return
	}
	o := w.Operations[index]
	d.TodoID = cmp.Or(d.TodoID, o.TodoID)
	text := string(o.Verb)
	if index < len(w.lines) {
		text += fmt.Sprintf(", line %d of the workload", w.lines[index])
	}
	if d.Readable == nil {
		d.Readable = map[string]string{}
	}
	d.Readable[findings.OperationKey] = text
}
