package hold

import (
	"bytes"
	"fmt"

	"github.com/loopx-project/loopx-migrate/authority"
)

// sqliteCommitLimit is the largest commit that LoopX's SQLite store takes, in bytes of its
// canonical request (docs/formats.md, "Stores").
const sqliteCommitLimit = 16 << 20

// UnholdableInSQLite returns holds if LoopX's SQLite store cannot store a commit exactly.
func UnholdableInSQLite(row authority.Row) []Hold {
	var holds []Hold
	if bytes.ContainsAny([]byte(row.OperationID), "\xed") && hasLoneSurrogate(row.OperationID) {
		holds = append(holds, Hold{Code: "operation_id_not_unicode", Record: fmt.Sprintf("%q", row.OperationID), Cursor: row.Cursor,
			Detail: "a lone surrogate in an operation id cannot be stored in SQLite"})
	}
	const keys = len(`{"events":,"expected_provider_revision":"sqlite:00000000000000000000000000000000:18446744073709551615","next_projection":,"operation_id":"","receipts":}`)
	if size := keys + len(row.Events) + len(row.Projection) + len(row.Receipts) + len(row.OperationID); size > sqliteCommitLimit {
		holds = append(holds, Hold{Code: "commit_too_large", Record: row.OperationID, Cursor: row.Cursor,
			Detail: fmt.Sprintf("the commit has about %d bytes; the limit of LoopX's SQLite store is %d", size, sqliteCommitLimit)})
	}
	return holds
}

// UnholdableInNoKV returns a check that must be called with every commit in order. The check
// returns a hold for the first commit that does not fit into the Goal's document in NoKV.
func UnholdableInNoKV(document authority.NoKVDocument) func(authority.Row) []Hold {
	return func(row authority.Row) []Hold {
		if document.Full != 0 {
			return nil // an earlier commit was already reported
		}
		document.Add(row.Transaction)
		if document.Full == 0 {
			return nil
		}
		return []Hold{{Code: string(authority.ReasonCapacity), Record: row.OperationID, Cursor: row.Cursor,
			Detail: fmt.Sprintf("the Goal's document in NoKV is full at cursor %s: it would have %d bytes, and LoopX's limit is %d",
				row.Cursor, document.Length(), authority.NoKVLimit)}}
	}
}

func hasLoneSurrogate(text string) bool {
	for i := 0; i+1 < len(text); i++ {
		if text[i] == 0xED && text[i+1] >= 0xA0 {
			return true
		}
	}
	return false
}
