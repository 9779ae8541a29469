package storeops

import (
	"cmp"
	"context"
	"slices"
	"strconv"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/failure/hold"
	"github.com/loopx-project/loopx-migrate/internal/format/markdown"
	"github.com/loopx-project/loopx-migrate/internal/store/driver"
	"github.com/loopx-project/loopx-migrate/internal/text/reason"
	"github.com/loopx-project/loopx-migrate/manifest"
	"github.com/loopx-project/loopx-migrate/parity"
)

// knownValidations returns the validation commands that a rollback may write into rows.
func knownValidations(kept, live markdown.Files) []markdown.Validation {
	known := append(live.Declarations(), kept.Declarations()...)
	if imported, err := markdown.Parse(kept.State).Read(markdown.Later); err == nil {
		for _, row := range imported.Rows { // the live file may no longer have these rows
			known = append(known, row.Validation())
		}
	}
	return known
}

// holdOfRollbackFinding replaces the remedies that apply only while the files are the authority.
func holdOfRollbackFinding(finding markdown.Finding, goal string) hold.Hold {
	h := hold.OfFinding(finding, goal)
	switch {
	case h.Code == markdown.CodeLeaseExpiry:
		h.Remedy = reason.NoRollbackRemedy
	case h.Code == reason.NoTurn:
		h.Remedy = "correct that row or its heading in the state file, now or after the rollback"
		h.Local = "the row " + strconv.Quote(finding.Value) // its line in the present file is another one
	case h.Code == markdown.CodeConditionUnsupported: // the plan adds LoopX's commands
	case h.Acceptable && reason.Of(h.Code).OfValue:
		h.Remedy = "review the affected values"
	}
	return h
}

// holdsOfFailedRendering returns the holds of a head that even the saved copy of the files cannot take.
// remedies has the cures that exist, by code.
func holdsOfFailedRendering(err error, goal string, remedies map[string]string) []hold.Hold {
	holds := hold.Inexpressible(err, goal)
	for i, h := range holds {
		if h.Code != markdown.CodeHeadForeign { // a backup cures that
			holds[i].Remedy = cmp.Or(remedies[h.Code], reason.NoRollbackRemedy)
		}
	}
	return holds
}

// CompareStaged compares the files that a rollback has staged with the target, which refs name in that order. A value
// of the target may differ only as an accepted hold has said.
func (s markdownStore) CompareStaged(
	ctx context.Context,
	options parity.Options,
	names []string,
	refs ...driver.Ref,
) (parity.Report, error) {
	refs = slices.Clone(refs)
	refs[1].Verified = &s.m.Rollback.RolledBackFrom.End // CopyInto has verified that the archive has this history
	if !slices.ContainsFunc(s.m.Accepted, func(a manifest.Accepted) bool { return reason.Of(a.Hold).OfValue }) {
		return s.g.Compare(ctx, options, names, refs...)
	}
	originals, err := s.loadOriginals()
	if originals == nil && err == nil {
		originals = new(markdown.Files)
		*originals, err = s.g.LoadFiles()
	}
	if err != nil {
		return parity.Report{}, err
	}
	staged, err := readSavedCopy(s.rollbackCopyPath(), authority.Digest{})
	if err != nil {
		return parity.Report{}, err
	}
	known := knownValidations(*originals, staged.Files)
	return s.g.compareStores(ctx, options, names, refs, nil, func(head []byte) []byte {
		fitted, _ := markdown.Fit(staged.Files.State, head, known) // CopyInto has checked that each finding is accepted
		return markdown.Compatible(fitted)
	})
}
