package authority

import "github.com/loopx-project/loopx-migrate/authority/canonical"

// NoKVSchema is that of a Goal's document in NoKV.
const NoKVSchema = "loopx_nokv_authority_store_v0"

// NoKVLimit is the longest document that LoopX publishes there, in bytes.
const NoKVLimit = 16 << 20

// NoKVDocument adds up how long a Goal's document would be, without making it. Each transaction
// stands in it with its whole state, and the last state twice.
type NoKVDocument struct {
	Tenant, Goal string
	// Identity is that of the workbench: nokv:WORKBENCH: and 32 digits.
	Identity Identity
	// Full is the cursor of the first transaction that had no room, 0 for none.
	Full Cursor

	rowsLength, lastRowLength, headLength int
	end                                   Cursor
}

// Add takes the next transaction.
func (d *NoKVDocument) Add(t Transaction) {
	const frame = len(`{"cursor":"","events":,"operation_id":,"projection":,"provider_revision":"","receipts":},`)
	d.end, d.headLength = t.Cursor, len(t.Projection)
	d.lastRowLength = frame + len(t.Cursor.String()) + len(t.Events) + quotedLength(t.OperationID) + d.headLength + d.revisionLength() + len(t.Receipts)
	d.rowsLength += d.lastRowLength
	if d.Full == 0 && d.Length() > NoKVLimit {
		d.Full = t.Cursor
	}
}

func (d *NoKVDocument) revisionLength() int { return len("nokv::") + len(d.end.String()) + 24 }

// Length is that of the document with all that was added, in bytes.
func (d *NoKVDocument) Length() int {
	const frame = len(`{"committed":[],"cursor":"","goal_id":,"head":,"provider_revision":"","schema_version":"","storage_generation":,"store_identity":,"tenant_id":}`)
	return frame - 1 + d.rowsLength + 2*len(d.end.String()) + quotedLength(d.Goal) + d.headLength + d.revisionLength() + len(NoKVSchema) +
		quotedLength(string(d.Identity)) + quotedLength(d.Tenant)
}

// Ends is the cursor of the first transaction without room, if those to come are as long as the newest.
func (d *NoKVDocument) Ends() Cursor {
	if d.Full != 0 || d.lastRowLength == 0 {
		return d.Full
	}
	return d.end + Cursor((NoKVLimit-d.Length())/d.lastRowLength) + 1
}

func quotedLength(text string) int { return len(canonical.AppendString(nil, text)) }
