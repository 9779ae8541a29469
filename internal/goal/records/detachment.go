package records

import (
	"slices"

	"github.com/loopx-project/loopx-migrate/internal/failure/hold"
	"github.com/loopx-project/loopx-migrate/internal/format/fact"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// FactDetached is set in the outcome of adopt --detach.
const FactDetached = "detached"

// WasDetached reports whether this runtime root got its present id from adopt --detach.
func WasDetached(f *manifest.Folder) bool {
	snap, _ := f.Load() // what cannot be read is no evidence
	detaches := func(o manifest.Outcome) bool { return isDetachment(o, snap.Manifest) }
	return slices.ContainsFunc(listAdoptions(f), detaches)
}

// IsTestCopy reports whether this runtime root is detached, and has not made the database its own since, by owning the
// Goal there or by another adoption. owner is the root that the database names. A test copy is meant to run on an older
// dump, which may be loaded again at any time.
func IsTestCopy(f *manifest.Folder, owner string) bool {
	adoptions := slices.DeleteFunc(listAdoptions(f), func(o manifest.Outcome) bool { return o.Exit != 0 })
	if len(adoptions) == 0 {
		return false
	}
	root, _, _ := f.Root() // listAdoptions has read it
	snap, _ := f.Load()    // what cannot be read is no evidence
	return owner != root.ID && isDetachment(adoptions[len(adoptions)-1], snap.Manifest)
}

// listAdoptions returns the outcomes of adopt in this runtime root, oldest first. An undetached copy has none.
func listAdoptions(f *manifest.Folder) []manifest.Outcome {
	root, copied, err := f.Root()
	if err != nil || copied || root.ID == "" {
		return nil
	}
	outcomes, _ := f.Outcomes() // what cannot be read is no evidence
	return slices.DeleteFunc(outcomes, func(o manifest.Outcome) bool { return fact.AdoptingRoot(o.Facts) != root.Name })
}

func isDetachment(o manifest.Outcome, m *manifest.Manifest) bool {
	return o.Facts[FactDetached] != "" || isOlderDetachment(o, m)
}

// isOlderDetachment recognizes adopt --detach of releases up to 0.10.0, which set no fact. No other command accepts
// another owner without telling the server.
func isOlderDetachment(o manifest.Outcome, m *manifest.Manifest) bool {
	acceptsOwner := func(a manifest.Accepted) bool {
		return a.OperationID == o.OperationID && a.Hold == hold.LedElsewhere
	}
	isLocal := o.Tenant == "" && fact.PreviousOwner(o.Facts) == ""
	return isLocal && m != nil && slices.ContainsFunc(m.Accepted, acceptsOwner)
}
