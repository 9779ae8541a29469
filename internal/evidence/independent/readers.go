// Package independent verifies stores a second time with package witness, tests that witness on corrupted copies,
// and reports both as evidence.
package independent

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"sync"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/evidence"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/goal/storeops"
	"github.com/loopx-project/loopx-migrate/internal/goal/stores"
	"github.com/loopx-project/loopx-migrate/internal/store/driver"
	"github.com/loopx-project/loopx-migrate/internal/store/witness"
	"github.com/loopx-project/loopx-migrate/parity"
)

// Arm is an arm for the witness to read: a store at its default location in a copy of the Goal.
type Arm struct {
	Name string
	Ref  driver.Ref
	// View is a view of the same state, verified by the store's own code; nil if none is open.
	View authority.View
	// Earlier are the Markdown files as they were before the last operation that changed them; nil for
	// other stores.
	Earlier *witness.Files
	// Fitted has, by Todo, the fields in which Markdown files cannot hold the value that the stores have.
	Fitted map[string][]string
}

// Report is what a witness found.
type Report struct {
	Verdicts   []evidence.CheckVerdict `json:"checks"`
	Planted    []evidence.Planted      `json:"planted_differences"`
	NotChecked []evidence.NotChecked   `json:"not_checked"`
	// Logical has the logical digests of the two stores that were compared, by name.
	Logical map[string]string `json:"logical_sha256,omitempty"`
}

// Readers are the independent readers of package witness. They read stores that are not being written to.
type Readers struct {
	Stores driver.Drivers // this program's own readers, with which the witness is compared
}

// Testify reads the stores concurrently, and then the Markdown files. It returns a refusal if the witness
// finds a defect in one of them.
func (w Readers) Testify(ctx context.Context, all []Arm) (t Report, err error) {
	var arms []Arm
	var files *Arm
	for i, a := range all {
		if a.Ref.Kind == authority.KindLegacy {
			files = &all[i]
			continue
		}
		arms = append(arms, a)
	}
	said := make([]Report, len(arms)+1)
	readings := make([]*witness.Reading, len(arms))
	errs := make([]error, len(arms))
	var reading sync.WaitGroup
	for i, a := range arms {
		history, release, refused := stores.Opener{}.Witness(a.Name, a.Ref)
		if refused != nil {
			errs[i] = refused
			break
		}
		defer func() { err = errors.Join(err, release()) }()
		reading.Go(func() {
			if readings[i], errs[i] = w.readStore(ctx, a.Ref, a.View, history, &said[i]); errs[i] != nil {
				errs[i] = fmt.Errorf("witness of arm %s: %w", a.Name, errs[i])
			}
		})
	}
	reading.Wait()
	if err := errors.Join(errs...); err != nil {
		return t, err
	}
	if files != nil {
		if err := w.readMarkdownFiles(ctx, *files, readings, &said[len(arms)]); err != nil {
			return t, fmt.Errorf("witness of arm %s: %w", files.Name, err)
		}
	}
	return compareAndMergeReadings(ctx, readings, said)
}

// Compare compares two stores.
func (w Readers) Compare(ctx context.Context, left, right driver.Ref) (t Report, err error) {
	names := [2]string{string(left.Kind), string(right.Kind)}
	if names[0] == names[1] {
		names = [2]string{"left", "right"}
	}
	t.Logical = map[string]string{}
	var readings [2]*witness.Reading
	for i, ref := range []driver.Ref{left, right} {
		history, release, refused := stores.Opener{}.Witness(names[i], ref)
		if refused != nil {
			return t, refused
		}
		defer func() { err = errors.Join(err, release()) }()
		if readings[i], err = w.readStore(ctx, ref, nil, history, &t); err != nil {
			return t, err
		}
		t.Logical[names[i]] = readings[i].Logical
	}
	comparison, err := witness.Compare(ctx, readings[0], readings[1], 0)
	if err != nil {
		return t, err
	}
	t.Verdicts = append(evidence.Witnessed(comparison), t.Verdicts...)
	return t, nil
}

// readStore reads one store with the witness, compares the result with the store's own reader, and tests
// the witness on corrupted copies. If view is nil, it opens one.
func (w Readers) readStore(
	ctx context.Context,
	ref driver.Ref,
	view authority.View,
	history *witness.History,
	said *Report,
) (*witness.Reading, error) {
	r, err := witness.Read(ctx, history)
	if defect, is := errors.AsType[*witness.Defect](err); is {
		return nil, &failure.Refusal{
			Kind:     failure.KindRefused,
			Reason:   "witness_defect",
			Sentence: history.Name + ": " + defect.Error(),
			Err:      err,
		}
	}
	if err != nil {
		return nil, err
	}
	check, err := w.checkStoreReader(ctx, ref, view, r)
	if err != nil {
		return nil, err
	}
	said.Verdicts = append(said.Verdicts, evidence.WitnessedCheck(check, history.Name))
	proof, err := witness.Prove(ctx, r)
	if err != nil {
		return nil, err
	}
	planted, not := evidence.PlantedBy(proof)
	said.Planted = append(said.Planted, planted...)
	said.NotChecked = append(said.NotChecked, not...)
	return r, nil
}

func (w Readers) checkStoreReader(
	ctx context.Context,
	ref driver.Ref,
	view authority.View,
	r *witness.Reading,
) (witness.Check, error) {
	if view != nil {
		return witness.Ask(ctx, r, view)
	}
	s, err := w.Stores.Open(ctx, ref)
	if err != nil {
		return witness.Check{}, err
	}
	view, err = s.View(ctx)
	if err != nil {
		return witness.Check{}, errors.Join(err, s.Close())
	}
	check, err := witness.Ask(ctx, r, view)
	return check, errors.Join(err, view.Close(), s.Close())
}

// Refusal returns an error unless there are checks, all found the arms equal, and every planted difference was found.
func (t Report) Refusal() error {
	for _, p := range t.Planted {
		if !p.Found {
			return failure.Refuse(failure.KindOther, "witness_unproved",
				"the difference %q, planted on a copy of %s, was not found: the witness proves nothing", p.Name, p.Arm)
		}
	}
	if len(t.Verdicts) == 0 {
		return failure.Refuse(failure.KindOther, "witness_unproved", "the witness has compared nothing").
			WithRemedy("give it at least two arms")
	}
	for _, v := range t.Verdicts {
		if v.Outcome != parity.Equal {
			return failure.Refuse(failure.KindDiffers, "parity_differs",
				"the witness finds that the stores differ in %s", v.Check)
		}
	}
	return nil
}

// compareAndMergeReadings compares each store with the first one, and merges the results for all arms.
func compareAndMergeReadings(
	ctx context.Context,
	readings []*witness.Reading,
	said []Report,
) (t Report, err error) {
	for i, own := range said {
		if i > 0 && i < len(readings) {
			comparison, err := witness.Compare(ctx, readings[0], readings[i], 0)
			if err != nil {
				return t, err
			}
			t.Verdicts = append(t.Verdicts, evidence.Witnessed(comparison)...)
		}
		t.Verdicts = append(t.Verdicts, own.Verdicts...)
		t.Planted = append(t.Planted, own.Planted...)
		t.NotChecked = append(t.NotChecked, own.NotChecked...)
	}
	return t, nil
}

// readMarkdownFiles reads an arm's Markdown files with the witness. It compares them with the head of every
// store and with the head that this program builds from them, and tests the witness on corrupted copies.
func (w Readers) readMarkdownFiles(ctx context.Context,
	a Arm, stores []*witness.Reading, said *Report) error {
	goal := a.Ref.Goal
	leases := filepath.Join(a.Ref.Live.Root, "goals", goal, "task-leases")
	loaded, err := witness.LoadFiles(goal, a.Ref.Live.StateFile, leases)
	if err != nil {
		return err
	}
	r, err := witness.ReadFiles(a.Name, loaded)
	var beyond *witness.Beyond
	var defect *witness.Defect
	switch {
	case errors.As(err, &beyond):
		said.NotChecked = append(said.NotChecked, evidence.NotChecked{
			What: "arm " + a.Name + " by the witness",
			Why:  beyond.What,
		})
		return nil
	case errors.As(err, &defect):
		return &failure.Refusal{
			Kind:     failure.KindRefused,
			Reason:   "witness_defect",
			Sentence: a.Name + ": " + defect.Error(),
			Err:      err,
		}
	case err != nil:
		return err
	}
	for _, not := range r.NotJudged() {
		said.NotChecked = append(said.NotChecked, evidence.NotChecked{What: not.What, Why: not.Why})
	}
	if err := w.checkMarkdownHead(ctx, a, r, said); err != nil {
		return err
	}
	var against *witness.Reading
	for _, s := range stores {
		comparison := witness.CompareFiles(r.Without(a.Fitted), s)
		verdicts, not := evidence.WitnessedFiles(comparison)
		said.Verdicts = append(said.Verdicts, verdicts...)
		said.NotChecked = append(said.NotChecked, not...)
		if against == nil && comparison.Alike() {
			against = s
		}
	}
	proof, err := witness.ProveFiles(r, a.Earlier, against)
	if err != nil {
		return err
	}
	planted, not := evidence.PlantedBy(proof)
	said.Planted = append(said.Planted, planted...)
	said.NotChecked = append(said.NotChecked, not...)
	return nil
}

// checkMarkdownHead compares the head that this program builds from Markdown files with what the witness
// read.
func (w Readers) checkMarkdownHead(ctx context.Context,
	a Arm, r *witness.FilesReading, said *Report) error {
	head, err := storeops.Query(ctx, w.Stores, a.Ref, authority.History.Load)
	if err != nil {
		return err
	}
	check, err := witness.AskFiles(r, head.Projection)
	if err != nil {
		return err
	}
	said.Verdicts = append(said.Verdicts, evidence.WitnessedCheck(check, a.Name))
	return nil
}
