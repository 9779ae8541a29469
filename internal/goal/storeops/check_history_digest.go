package storeops

import (
	"strings"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/failure"
)

// Anchor is the digest of a history up to a cursor, kept outside the store. An attacker who
// rewrites a database can also rewrite every checksum in it, but not the anchor.
type Anchor struct {
	cursor  authority.Cursor // zero if there is nothing to check
	digest  authority.Digest
	through *authority.LogicalHash
	seen    authority.Cursor
}

// ParseAnchor parses an anchor in the form that verify prints. Empty text gives an anchor that
// every store satisfies.
func ParseAnchor(text string) (*Anchor, error) {
	a := &Anchor{through: authority.NewLogicalHash()}
	if text == "" {
		return a, nil
	}
	cursor, digest, _ := strings.Cut(text, ":")
	var err error
	if a.cursor, err = authority.ParseCursor(cursor); err == nil {
		a.digest, err = authority.ParseDigest(digest)
	}
	if err != nil {
		return nil, failure.Refuse(failure.KindUsage, "flag_value", "--anchor is %q and must be what an earlier verify printed, CURSOR:DIGEST", text)
	}
	return a, nil
}

// Add feeds the store's next commit to the check.
func (a *Anchor) Add(row authority.Row) {
	if row.Cursor <= a.cursor {
		a.through.Add(row)
		a.seen = row.Cursor
	}
}

// Check returns a refusal unless the commits added, up to the anchor's cursor, have the anchor's
// digest.
func (a *Anchor) Check() error {
	if a.cursor == 0 || a.seen == a.cursor && a.through.Digest() == a.digest {
		return nil
	}
	found := "was rewritten: its rows through cursor " + a.cursor.String() + " do not match the anchor"
	if a.seen < a.cursor {
		found = "is an older copy, or was rewound: it ends at cursor " + a.seen.String() + ", before the anchor's cursor " + a.cursor.String()
	}
	return failure.Refuse(failure.KindRefused, "anchor_differs",
		"the store is consistent, but %s", found)
}
