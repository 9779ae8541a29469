package authority

import "github.com/loopx-project/loopx-migrate/internal/canonical"

// NoKVSchema is the schema_version of a Goal's document in NoKV.
const NoKVSchema = "loopx_nokv_authority_store_v0"

// NoKVLimit is the size in bytes of the largest document that LoopX writes to NoKV.
const NoKVLimit = 16 << 20

// NoKVDocument computes the size of a Goal's document in NoKV without building it. The document contains the whole
// state of every transaction, and the last state a second time as its head.
type NoKVDocument struct {
	Tenant, Goal string
	// Identity is the workbench's identity: nokv:WORKBENCH: and 32 digits.
	Identity Identity
	// Full is the cursor of the first transaction that exceeded NoKVLimit, or 0.
	Full Cursor

	rowsLength, lastRowLength, headLength int
	end                                   Cursor
}

// Add counts the next transaction.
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

// Length returns the document's size in bytes, with all transactions added so far.
func (d *NoKVDocument) Length() int {
	const frame = len(`{"committed":[],"cursor":"","goal_id":,"head":,"provider_revision":"","schema_version":"","storage_generation":,"store_identity":,"tenant_id":}`)
	return frame - 1 + d.rowsLength + 2*len(d.end.String()) + quotedLength(d.Goal) + d.headLength + d.revisionLength() + len(NoKVSchema) +
		quotedLength(string(d.Identity)) + quotedLength(d.Tenant)
}

// Ends predicts the cursor of the first transaction that will exceed NoKVLimit, assuming that future transactions
// are as large as the newest.
func (d *NoKVDocument) Ends() Cursor {
	if d.Full != 0 || d.lastRowLength == 0 {
		return d.Full
	}
	return d.end + Cursor((NoKVLimit-d.Length())/d.lastRowLength) + 1
}

func quotedLength(text string) int { return len(canonical.AppendString(nil, text)) }
