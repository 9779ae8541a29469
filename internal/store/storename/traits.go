package storename

import "github.com/loopx-project/loopx-migrate/authority"

// KeepsHistory reports whether a kind of store keeps commits and their receipts.
func KeepsHistory(kind authority.Kind) bool { return kind != authority.KindLegacy }

// SufficesAsTarget reports whether a cutover needs only this kind to name its target. Markdown files lose
// receipts, and only the operator knows which server is to be used.
func SufficesAsTarget(kind authority.Kind) bool {
	return kind == authority.KindFile || kind == authority.KindSQLite
}
