package hold

import (
	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// Deprecated: Use [Prerequisites].
//
//go:fix inline
type Demand = Prerequisites

// Deprecated: Use [Blocking].
//
//go:fix inline
func Standing(holds []Hold) []Hold { return Blocking(holds) }

// Deprecated: Use [DescribeMove].
//
//go:fix inline
func Gone(to authority.Kind) string { return DescribeMove(to) }

// Deprecated: Use [FormatAccepted].
//
//go:fix inline
func Spelled(a manifest.Accepted) string { return FormatAccepted(a) }

// Deprecated: Use [Kind.IsFinal].
//
//go:fix inline
func (k Kind) Decided() bool { return k.IsFinal() }

// Deprecated: Use [OtherActivity].
//
//go:fix inline
func Around(place authority.Place, registration fence.Registration) ([]Hold, error) {
	return OtherActivity(place, registration)
}

// Deprecated: Use [Prerequisites.AddDigests].
//
//go:fix inline
func (d Prerequisites) Limits(limits map[string]string) map[string]string {
	return d.AddDigests(limits)
}

// Deprecated: Use [Prerequisites.Flags].
//
//go:fix inline
func (d Prerequisites) Line() []string { return d.Flags() }

// Deprecated: Use [RefuseMarkdownFlags].
//
//go:fix inline
func FilesAlone(writersStopped bool, mode string) error {
	return RefuseMarkdownFlags(writersStopped, mode)
}

// Deprecated: Use [UnusedStores].
//
//go:fix inline
func Beside(findings []string, place authority.Place) []Hold { return UnusedStores(findings, place) }
