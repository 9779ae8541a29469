package records

import (
	"slices"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/format/fact"
	"github.com/loopx-project/loopx-migrate/internal/text/reason"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// EarlierIdentities returns the identities under which this runtime root used a database before it adopted the given
// one. It leaves out those of other databases that the Goal was in, and records that cannot be read.
func EarlierIdentities(folder *manifest.Folder, database authority.Identity) []authority.Identity {
	replaced := readRotations(folder)
	known := []authority.Identity{database}
	for i := 0; i < len(known); i++ {
		for _, earlier := range replaced[known[i]] {
			if !slices.Contains(known, earlier) {
				known = append(known, earlier)
			}
		}
	}
	return known[1:]
}

// readRotations maps each adopted identity to those that it has replaced. Releases up to 0.15.0 recorded that only in
// the manifest, which a host need not have.
func readRotations(folder *manifest.Folder) map[authority.Identity][]authority.Identity {
	replaced := map[authority.Identity][]authority.Identity{}
	current, _ := folder.Load()
	for _, m := range Manifests(folder, current.Manifest) {
		adopted := ServerOf(m).Identity
		for _, a := range m.Accepted {
			if a.Hold == reason.IdentityRotated {
				replaced[adopted] = append(replaced[adopted], authority.Identity(a.Record))
			}
		}
	}
	outcomes, _ := folder.Outcomes()
	for _, o := range outcomes {
		if former, adopted := fact.Rotation(o.Facts); former != "" {
			replaced[adopted] = append(replaced[adopted], former)
		}
	}
	return replaced
}
