package reconcile

import (
	"slices"
	"strings"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/canonical"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// DiffersFromSeen reports whether a row of the store that this host saw has the seen commit's cursor, and is known to
// be another commit. That happens once an older copy of the store has been put back and written to.
func DiffersFromSeen(row authority.Row, seen manifest.Seen) bool {
	kind, _, _ := strings.Cut(string(seen.Identity), ":")
	switch {
	case row.Cursor != seen.Cursor:
		return false
	case len(seen.Operations) > 0:
		return !slices.Contains(seen.Operations, row.OperationID)
	case seen.Mark == "":
		return false
	case authority.Kind(kind) == authority.KindSQLite:
		return seen.Mark != computeCommitDigest(row, seen.Identity).String()
	}
	return authority.Kind(kind) == authority.KindFile && seen.Mark != string(row.Revision)
}

// computeCommitDigest returns the commit_digest that a row has in a SQLite store. An archive does not keep it.
func computeCommitDigest(row authority.Row, store authority.Identity) authority.Digest {
	request := canonical.Map{"events": row.Events, "expected_provider_revision": []byte("null"), "next_projection": row.Projection, "receipts": row.Receipts}
	request.SetText("operation_id", row.OperationID)
	if row.Cursor > 1 {
		request.SetText("expected_provider_revision", string(store)+":"+(row.Cursor-1).String())
	}
	return authority.DigestOf(request.Spell())
}
