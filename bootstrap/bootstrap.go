// Package bootstrap copies the history of a source store, commit by commit, into a candidate: the copy in
// the target that is not yet the authority.
package bootstrap

import (
	"context"
	"errors"
	"fmt"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/system/faultio"
)

// DivergedError reports that a candidate's history differs from the source's.
type DivergedError struct {
	Cursor authority.Cursor
	Detail string
}

// Error returns a message with the cursor at which the histories differ.
func (e *DivergedError) Error() string {
	return fmt.Sprintf("the candidate holds another history at cursor %s: %s", e.Cursor, e.Detail)
}

// Watch is called for each row that Copy reads, including rows that the candidate already has.
type Watch func(row authority.Row)

// Copy copies the source's remaining rows to the candidate and seals it. Rows that the candidate already
// has are not rewritten, so an interrupted copy continues where it stopped. Of those, Copy compares only the
// last state; [CheckEqual] compares the whole histories.
// from is the bookmark of an earlier copy; it is used only if the candidate has reached it. from and watch
// may be nil.
//
// If ctx ends, Copy makes the rows appended so far durable and returns ctx's error.
func Copy(
	ctx context.Context,
	source authority.Auditor,
	from *authority.Bookmark,
	to authority.Candidate,
	watch Watch,
) (authority.Lineage, error) {
	if source == nil || to == nil {
		return authority.Lineage{}, errors.New("bootstrap.Copy needs a source and a candidate")
	}
	source = faultio.Substitute(source)
	have, digest, err := to.Head(ctx)
	if err != nil {
		return authority.Lineage{}, err
	}
	if from != nil && from.Cursor > have {
		from = nil
	}
	if from != nil && from.Cursor == have && from.StateDigest != digest {
		return authority.Lineage{}, &DivergedError{Cursor: have, Detail: "its head is not the source's state there"}
	}
	lineage, err := source.Audit(ctx, from, func(row authority.Row) error {
		if watch != nil {
			watch(row)
		}
		switch {
		case row.Cursor < have:
			return nil
		case row.Cursor == have && row.StateDigest != digest:
			return &DivergedError{Cursor: have, Detail: "its head is not the source's state there"}
		case row.Cursor == have:
			return nil
		}
		return to.Append(ctx, row)
	})
	if err != nil {
		if ctx.Err() != nil {
			return lineage, errors.Join(ctx.Err(), to.Flush(context.WithoutCancel(ctx)))
		}
		return lineage, err
	}
	if lineage.End.Cursor < have {
		return lineage, &DivergedError{Cursor: have, Detail: "the source ends before it"}
	}
	return lineage, to.Seal(ctx)
}

// CheckEqual returns a *DivergedError unless a fully audited candidate has exactly the source's history.
func CheckEqual(source, candidate authority.Lineage) error {
	if candidate.End.Cursor != source.End.Cursor {
		return &DivergedError{
			Cursor: candidate.End.Cursor,
			Detail: fmt.Sprintf("it ends there, the source at %s", source.End.Cursor),
		}
	}
	if candidate.Logical != source.Logical {
		return &DivergedError{Cursor: candidate.End.Cursor, Detail: "the logical digests differ"}
	}
	return nil
}
