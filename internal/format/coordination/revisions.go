package coordination

import (
	"bytes"
	"context"
	"errors"
	"maps"
	"strings"
	"sync"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/canonical"
	"github.com/loopx-project/loopx-migrate/internal/format/head"
)

// ErrShortHistory reports a store that has fewer transactions than its head claims.
var ErrShortHistory = errors.New("the history ends before its head")

// revisionCounter computes the Todo revisions of a projection head, by counting the transactions that
// changed each Todo. A record has no field for a revision, but every transaction names its targets, and
// the history survives every migration byte for byte. The counts are cached, so that only a process's
// first command reads the whole history.
type revisionCounter struct {
	mu     sync.Mutex
	cursor authority.Cursor
	state  authority.Canonical // the projection at cursor
	count  map[string]int64
}

// scanPageSize returns how many transactions are read at once. Each has a whole state. The size is a power of two, so
// that pages begin at the stores' checkpoints as often as possible.
func scanPageSize(stateBytes int) authority.Cursor {
	const pageBytes = 96 << 20
	rows := 256
	for rows > 1 && stateBytes > pageBytes/rows {
		rows /= 2
	}
	return authority.Cursor(rows)
}

// CountUpTo counts the transactions up to a head, and returns a lookup in a snapshot of the counts.
func (x *revisionCounter) CountUpTo(
	ctx context.Context,
	store authority.Reader,
	head authority.Head,
) (func(id string) int64, error) {
	x.mu.Lock()
	defer x.mu.Unlock()
	if x.count == nil {
		x.count = map[string]int64{}
	}
	// The head may be older than the counts, if others have committed since. The command's commit then
	// conflicts, and it is decided again.
	for x.cursor < head.Cursor {
		limit := min(scanPageSize(len(head.Projection)), head.Cursor-x.cursor)
		page, err := store.Scan(ctx, x.cursor, int(limit))
		if err != nil {
			return nil, err
		}
		for _, row := range page.Transactions {
			x.add(row)
		}
		if len(page.Transactions) == 0 {
			return nil, ErrShortHistory
		}
	}
	counted := maps.Clone(x.count)
	return func(id string) int64 { return counted[id] }, nil
}

// add counts one transaction. The transaction that creates a Todo leaves it at revision 0.
func (x *revisionCounter) add(row authority.Transaction) {
	touched, told := eventTargets(row.Events)
	if !told || row.Cursor == 1 {
		touched = changedTodoIDs(x.state, row.Projection)
	}
	for id := range touched {
		if n, known := x.count[id]; known {
			x.count[id] = n + 1
		} else {
			x.count[id] = 0
		}
	}
	x.cursor, x.state = row.Cursor, row.Projection
}

// eventTargets returns the Todos that a transaction's events name. told is false if there is no event, or
// if one has no list of targets, as in LoopX's imports and promotions.
func eventTargets(events authority.Canonical) (touched map[string]bool, told bool) {
	touched = map[string]bool{}
	for event := range canonical.Elements(events) {
		named := canonical.MapOf(event)["targets"]
		if canonical.Kind(named) != canonical.Array {
			return nil, false
		}
		told = true
		for _, target := range canonical.Texts(named) {
			if _, id, found := strings.Cut(target, ":"); found {
				touched[id] = true
			}
		}
	}
	return touched, told
}

// changedTodoIDs returns the Todos whose record or lease differs between two projections.
func changedTodoIDs(before, after authority.Canonical) map[string]bool {
	touched := map[string]bool{}
	for _, key := range []string{"todos", "leases"} {
		was := head.RecordsOf(canonical.Member(before, key))
		for _, r := range head.RecordsOf(canonical.Member(after, key)) {
			if !bytes.Equal(was.Text(r.TodoID), r.Text) {
				touched[r.TodoID] = true
			}
		}
	}
	return touched
}
