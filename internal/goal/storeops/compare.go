package storeops

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/format/commitdiff"
	"github.com/loopx-project/loopx-migrate/internal/format/head"
	"github.com/loopx-project/loopx-migrate/internal/format/markdown"
	"github.com/loopx-project/loopx-migrate/internal/store/checksum"
	"github.com/loopx-project/loopx-migrate/internal/store/driver"
	"github.com/loopx-project/loopx-migrate/internal/store/progress"
	"github.com/loopx-project/loopx-migrate/parity"
)

// Compare reads the stores in parallel and runs the same parity checks on each. It also hashes
// their files, to show that the comparison did not change them.
func (g *Goal) Compare(ctx context.Context, options parity.Options, names []string, refs ...driver.Ref) (parity.Report, error) {
	return g.compareStores(ctx, options, names, refs, nil, markdown.Compatible)
}

// compareStores implements Compare. It also stores the verification result of the final store of refs
// in *last, unless that pointer is nil. toMarkdown reduces a head for a comparison with Markdown files.
func (g *Goal) compareStores(
	ctx context.Context,
	options parity.Options,
	names []string,
	refs []driver.Ref,
	last *Verification,
	toMarkdown func(projection []byte) []byte,
) (_ parity.Report, err error) {
	arms, errs := make([]Arm, len(refs)), make([]error, 2*len(refs))
	var views sync.WaitGroup
	for i, ref := range refs {
		arms[i].Watch = func(at authority.Cursor) {
			g.ReportProgress(progress.Report{Act: "verify", Arm: string(ref.Kind), Done: uint64(at), Beside: true})
		}
		arms[i].Watch(0)
		arms[i].Name, arms[i].Digest = names[i], fileHasher(ref)
		views.Go(func() { errs[2*i] = arms[i].Open(progress.With(ctx, arms[i].Watch), g, ref) })
		if arms[i].Digest != nil {
			views.Go(func() { arms[i].Before, errs[2*i+1] = arms[i].Digest(ctx) })
		}
	}
	views.Wait()
	compared := make([]parity.Arm, len(refs))
	for i := range arms {
		defer Closing(&arms[i], &err)
		compared[i] = arms[i].Arm
	}
	limitArmsToMarkdownFields(compared, toMarkdown)
	if errors.Join(errs...) != nil {
		for i := range arms {
			if other := (i + 1) % len(arms); errs[2*other] == nil {
				errs[2*i] = addEditToError(ctx, errs[2*i], &arms[i], &arms[other])
			}
			if errs[2*i] != nil {
				errs[2*i] = &commitdiff.ArmError{Arm: names[i], Err: errs[2*i]}
			}
		}
		return parity.Report{}, errors.Join(errs...)
	}
	if view := arms[len(arms)-1].Proved; last != nil {
		newest, err := view.Load(ctx)
		if err != nil {
			return parity.Report{}, err
		}
		*last = Verification{
			Lineage: view.Lineage(),
			Head:    bytes.Clone(newest.Projection),
			Fields:  head.FieldManifest(newest.Projection),
		}
	}
	return parity.Compare(ctx, compared, options)
}

// CheckParityPassed returns the refusal for a comparison that did not pass. It returns nil if the
// comparison passed or report is nil.
func CheckParityPassed(report *parity.Report) error {
	switch {
	case report == nil || report.Verdict == parity.Qualified:
		return nil
	case report.Verdict == parity.InsufficientEvidence:
		return failure.Refuse(failure.KindRefused, "insufficient_evidence", "the stores agree, but %s", explainTooFewOperationsCompared(report.Coverage))
	case slices.ContainsFunc(report.Check(parity.CheckHead).Differences, isEditSinceFreeze):
		return failure.Refuse(failure.KindDiffers, "parity_differs", "the Markdown files were changed after the freeze").
			WithRemedy("undo the change and compare again, or keep it: abort, and migrate again")
	}
	for _, d := range report.Check(parity.CheckHead).Differences {
		if d.Code == "arm_empty" {
			return failure.Refuse(failure.KindDiffers, "parity_differs", "the stores differ: the %s store has no commit of this Goal", d.Arm).
				WithRemedy("check its path or tenant, or import the Goal there first")
		}
	}
	return failure.Refuse(failure.KindDiffers, "parity_differs", "the stores differ")
}

// explainTooFewOperationsCompared says which required operations or kinds of event a comparison
// did not find.
func explainTooFewOperationsCompared(c parity.CoverageFacts) string {
	var lacks []string
	if c.Operations < c.MinimumOperations {
		lacks = append(lacks, fmt.Sprintf("only %d of the %d required operations were committed after cursor %s", c.Operations, c.MinimumOperations, c.Since))
	}
	if len(c.MissingEventKinds) > 0 {
		lacks = append(lacks, fmt.Sprintf("after cursor %s no event of these kinds was committed: %s", c.Since, strings.Join(c.MissingEventKinds, ", ")))
	}
	if len(lacks) == 0 {
		return "one of them could not be read completely"
	}
	return strings.Join(lacks, "; ")
}

// Arm is one store in a comparison, with the handles that must be closed afterwards.
type Arm struct {
	parity.Arm
	// Proved is the verified snapshot that Open made. It is set even for Markdown files, of which
	// only the head is compared.
	Proved authority.View
	store  authority.History
}

// Open opens the store and takes a verified snapshot. The parity checks later ask whether a commit
// would be refused, without writing it. Open directs those questions to the snapshot if it supports
// them, because the store would verify its whole history again for each one.
func (a *Arm) Open(ctx context.Context, g *Goal, ref driver.Ref) (err error) {
	if a.store, err = g.Stores.Open(ctx, ref); err != nil {
		return err
	}
	if a.Proved, err = openView(ctx, a.store, ref.Verified); err != nil {
		return err
	}
	if ref.Kind == authority.KindLegacy {
		a.Head = headLoader(a.Proved)
		return nil
	}
	a.View = a.Proved
	a.CheckCommit = a.store.CheckCommit
	if view, ok := a.View.(driver.CommitChecker); ok {
		a.CheckCommit = view.CheckCommit
	}
	return nil
}

// openView takes a snapshot, and verifies it from a bookmark if there is one and the store can resume there.
func openView(ctx context.Context, store authority.History, from *authority.Bookmark) (authority.View, error) {
	if resumer, can := store.(driver.ViewResumer); can && from != nil {
		return resumer.ViewFrom(ctx, from)
	}
	return store.View(ctx)
}

// Close closes the snapshot and then the store.
func (a *Arm) Close() (err error) {
	if a.Proved != nil {
		err = a.Proved.Close()
	}
	if a.store != nil {
		err = errors.Join(err, a.store.Close())
	}
	return err
}

// headLoader returns a function that reads the head of a store that has no history.
func headLoader(view authority.View) func(context.Context) (authority.Canonical, error) {
	return func(ctx context.Context) (authority.Canonical, error) {
		head, err := view.Load(ctx)
		return head.Projection, err
	}
}

// limitArmsToMarkdownFields limits the comparison of all arms to what Markdown files can express,
// if one arm is Markdown files.
func limitArmsToMarkdownFields(arms []parity.Arm, toMarkdown func(head []byte) []byte) {
	if !slices.ContainsFunc(arms, func(a parity.Arm) bool { return a.Head != nil }) {
		return
	}
	for i := range arms {
		arms[i].Projection = markdown.CompatibleName
		arms[i].Compatible = func(head authority.Canonical) authority.Canonical { return toMarkdown(head) }
	}
}

// fileHasher returns a function that hashes a store's file, to check that a comparison did not
// change it. It returns nil for a store that has no file or may be written meanwhile.
func fileHasher(ref driver.Ref) func(context.Context) (authority.Digest, error) {
	if ref.Access != driver.AccessReadOnly || ref.Moving || ref.Path == "" {
		return nil
	}
	return func(ctx context.Context) (authority.Digest, error) { return checksum.OfFile(ctx, ref.Path) }
}
