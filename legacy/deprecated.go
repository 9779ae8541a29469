package legacy

import (
	"bytes"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/authority/head"
)

// Deprecated: Use the names of package head.
//
//go:fix inline
type (
	Contract    = head.Contract
	RecordError = head.RecordError
)

// Deprecated: Use the names of package head.
//
//go:fix inline
const (
	DomainReadRecord = head.DomainReadRecord
	ItemLegacy       = head.ItemLegacy
	ItemNative       = head.ItemNative
	ReadRecord       = head.ReadRecord
)

// Deprecated: Use head.Check.
//
//go:fix inline
func CheckHead(projection authority.Canonical) error {
	return head.Check(projection)
}

// Deprecated: Use head.LegacyContract.
//
//go:fix inline
func LegacyContract() head.Contract {
	return head.LegacyContract()
}

// Deprecated: Use head.NativeContract.
//
//go:fix inline
func NativeContract() head.Contract {
	return head.NativeContract()
}

// Deprecated: Use head.New.
//
//go:fix inline
func NewHead(goal, mode string, todos, leases authority.Canonical) authority.Canonical {
	return head.New(goal, mode, todos, leases)
}

// Deprecated: Use the text that was parsed.
func (d *Document) Bytes() []byte {
	return bytes.Clone(d.src)
}

// Value returns one value of the front matter, or "" if the key is absent. LoopX 0.5.1 has two front
// matter parsers that disagree; Value follows the one that decides handoff_mode.
//
// Deprecated: Use HandoffMode.
func (d *Document) Value(reading Reading, key string) string {
	if reading == Release051 {
		return d.parseFrontMatterAsRelease051()[key]
	}
	return d.parseFrontMatterAsLaterReleases()[key]
}

// String returns the name that findings use for the reading.
func (r Reading) String() string {
	if r == Release051 {
		return "loopx-0.5.1"
	}
	return "loopx-later"
}

// Deprecated: Use head.ContractGap.
func ContractGap(declared []string, readRecord string) []string {
	return head.ContractGap(declared, readRecord)
}
