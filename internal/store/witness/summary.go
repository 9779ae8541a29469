package witness

import (
	"fmt"

	"github.com/loopx-project/loopx-migrate/authority"
)

// Format is the physical format that was found.
func (r *Reading) Format() authority.Format { return r.header.format }

// Identity returns the store identity.
func (r *Reading) Identity() authority.Identity { return authority.Identity(r.header.identity) }

// Transactions counts the rows.
func (r *Reading) Transactions() uint64 { return uint64(len(r.rows)) }

// String formats the finding as one line: check, cursor, operation and field.
func (f Finding) String() string {
	return fmt.Sprintf("%s: cursor %d, operation %s, field %s: %.12s and %.12s", f.Check, f.Cursor, f.OperationID, f.Field, f.Left, f.Right)
}

// Holds reports whether the self-test passed: the unmodified copy matched, and every planted difference was found
// where it was made.
func (p Proof) Holds() bool {
	for _, planted := range p.Planted {
		if !planted.Found {
			return false
		}
	}
	return p.Clean && len(p.Planted) > 0
}
