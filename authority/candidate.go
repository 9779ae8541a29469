package authority

import "context"

// Candidate is a store that is still being filled with the source's history.
type Candidate interface {
	// Head returns the cursor and state digest of the newest durable row, or zero values if there is none.
	Head(ctx context.Context) (Cursor, Digest, error)
	// Append adds the next row in cursor order. The row may not be durable until Flush.
	Append(ctx context.Context, row Row) error
	// Flush makes every appended row durable.
	Flush(ctx context.Context) error
	// Seal flushes the candidate and leaves it as a single file, without auxiliary files, so that it can
	// be moved.
	Seal(ctx context.Context) error
	Close() error
}
