package main

import (
	"context"
	"errors"
	"io/fs"
	"os"

	"github.com/urfave/cli/v2"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/cli/output"
	"github.com/loopx-project/loopx-migrate/internal/cli/render"
	"github.com/loopx-project/loopx-migrate/internal/engine/cutover"
	"github.com/loopx-project/loopx-migrate/internal/evidence/independent"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/format/commitdiff"
	"github.com/loopx-project/loopx-migrate/internal/goal/request"
	"github.com/loopx-project/loopx-migrate/internal/goal/storeops"
	"github.com/loopx-project/loopx-migrate/internal/store/diagnosis"
	"github.com/loopx-project/loopx-migrate/internal/store/driver"
	"github.com/loopx-project/loopx-migrate/manifest"
	"github.com/loopx-project/loopx-migrate/parity"
)

func (e *env) compareCommand() *command {
	return &command{
		Name:  "compare",
		Usage: "check the parity of two stores: head, receipts and scans",
		Description: "With --left and --right two stores are compared outside any migration;\n" +
			"nothing is recorded then.",
		Flags: append([]cli.Flag{
			&cli.StringFlag{Name: "left", Usage: "one `STORE`"},
			&cli.StringFlag{Name: "right", Usage: "the other `STORE`"},
			&cli.BoolFlag{
				Name:  "witness",
				Usage: "with --left and --right: use independent readers, which are tested on copies with planted differences",
			},
			&cli.IntFlag{Name: "page", Usage: "also read both in pages of this `SIZE`, instead of 1, 2, 7 and 64"},
			&cli.Uint64Flag{
				Name:  "minimum-operations",
				Usage: "qualify only if at least `N` operations were committed since import --follow began",
			},
			&cli.StringSliceFlag{
				Name:  "require-event-kind",
				Usage: "qualify only if an event of this `KIND` is among them (repeatable)",
			},
			detailsFlag(),
		}, executeFlags()...),
		Action: e.newMutatingAction(e.compareUnlessRetired),

		ShowsSteps: true,
	}
}

func (e *env) compare(ctx context.Context, c *cli.Context, g globals, r request.Request) (*output.Answer, error) {
	left, right := c.String("left"), c.String("right")
	hasCoverageGate := r.Parity.MinimumOperations > 0 || len(r.Parity.RequireEventKinds) > 0
	switch {
	case c.Bool("witness") && (left == "" || hasCoverageGate || c.IsSet("page")):
		return nil, usageError("flag_without_effect", "--witness goes with --left and --right, and not with --page or a coverage gate")
	case left == "" && right == "":
		return e.runMigrationCommand(ctx, c, g, r)
	case r.Parity.RequiresCoverage():
		return nil, usageError("flag_without_effect", "--minimum-operations and --require-event-kind count commits since import --follow began, and do not go with --left and --right")
	case left == "" || right == "":
		return nil, usageError("arm_required", "a comparison of two stores needs both --left and --right")
	case r.Execute || c.IsSet("operation-id"):
		return nil, usageError("flag_without_effect", "comparing two stores by URL records nothing: --execute and --operation-id have no place")
	}
	return e.compareStores(ctx, c, g, r.Parity)
}

// compareStores compares two stores given by URL. It uses the store drivers or, with --witness, independent
// readers.
func (e *env) compareStores(ctx context.Context, c *cli.Context, g globals, options parity.Options) (*output.Answer, error) {
	g, err := e.selectGoalOfStores(ctx, g, c.String("left"), c.String("right"))
	if err != nil {
		return nil, err
	}
	left, err := e.resolveStoreURL(g, c.String("left"))
	if err != nil {
		return nil, err
	}
	right, err := e.resolveStoreURL(g, c.String("right"))
	if err != nil {
		return nil, err
	}
	if e.isQuarantinedOnServer(ctx, left) || e.isQuarantinedOnServer(ctx, right) {
		return nil, errQuarantinedOnServer
	}
	if c.Bool("witness") {
		return e.compareWithIndependentReaders(ctx, left, right)
	}
	a, err := e.compareWithoutMigration(ctx, options, left, right)
	return a, e.nameFailedStore(g, err, map[string]driver.Ref{"left": left, "right": right})
}

// nameFailedStore says which of two stores could not be read, since both may be of one kind.
func (e *env) nameFailedStore(g globals, err error, stores map[string]driver.Ref) error {
	failed, is := errors.AsType[*commitdiff.ArmError](err)
	if !is || errors.Is(err, context.Canceled) {
		return err
	}
	refusal := *failure.AsRefusal(err)
	refusal.Err = err
	defect, ofStore := errors.AsType[*authority.Error](failed)
	if !ofStore || !diagnosis.IsDamaged(failed) {
		refusal.Sentence = "--" + failed.Arm + ": " + refusal.Sentence
		return &refusal
	}
	refusal.Sentence = "the " + failed.Arm + " store is damaged"
	if defect.Cursor != 0 {
		refusal.Sentence += " at commit " + defect.Cursor.String()
	}
	if e.isLooseCopy(g, stores[failed.Arm]) {
		refusal.Remedy = "make that copy again from an intact store, or take it from a backup"
	}
	return &refusal
}

// isLooseCopy reports whether a store is a file other than the Goal's own, so that adopt would not repair it.
func (e *env) isLooseCopy(g globals, ref driver.Ref) bool {
	file, err := os.Stat(ref.Path)
	if err != nil {
		return false
	}
	own, err := e.resolveStoreURL(g, string(ref.Kind)+":")
	if err != nil {
		return true
	}
	ownFile, err := os.Stat(own.Path)
	return err != nil || !os.SameFile(file, ownFile)
}

func (e *env) compareWithoutMigration(ctx context.Context, options parity.Options, left, right driver.Ref) (*output.Answer, error) {
	flow := e.flowWithoutMigration()
	report, err := flow.CompareAlone(ctx, options, left, right)
	if err != nil {
		return nil, err
	}
	a := e.resultAnswer(request.Request{}, cutover.Result{Status: output.Done, Report: &report})
	a.Sentence = "Nothing was changed or recorded."
	return a, storeops.CheckParityPassed(&report)
}

// compareUnlessRetired runs compare, and explains its failure if one of the two stores is no longer in use.
func (e *env) compareUnlessRetired(ctx context.Context, c *cli.Context, g globals, r request.Request) (*output.Answer, error) {
	a, err := e.compare(ctx, c, g, r)
	if err == nil || (!errors.Is(err, errQuarantinedOnServer) && !e.comparesRetiredStore(err)) {
		return a, err
	}
	if a == nil {
		a = &output.Answer{}
	}
	a.SetNext(output.NextStep{Argv: []string{"manifest", "verify"}})
	return a, failure.Refuse(failure.KindRefused, "wrong_phase",
		"its last move is over, and only one of the two stores is still in use")
}

var errQuarantinedOnServer = errors.New("a rollback has quarantined the Goal in that database")

// isQuarantinedOnServer reports whether ref is the database and tenant from which a rollback has moved the Goal's
// rows. Unlike a file that was moved away, such a store still opens, and would be compared as an empty one.
func (e *env) isQuarantinedOnServer(ctx context.Context, ref driver.Ref) bool {
	if e.goal == nil || ref.Kind != authority.KindPostgreSQL {
		return false
	}
	snapshot, err := e.goal.Flow.Folder.Load()
	if err != nil || snapshot.Phase() != manifest.PhaseRolledBack {
		return false
	}
	target := snapshot.Manifest.Target
	if target.Kind != ref.Kind || target.Tenant != ref.Tenant {
		return false
	}
	ref.Identity = target.Identity // another database then fails with another error
	_, err = storeops.Query(ctx, e.stores, ref, authority.History.Load)
	return errors.Is(err, authority.ErrMissing)
}

// comparesRetiredStore reports whether compare failed because a promotion or rollback has retired one of the Goal's
// two stores.
func (e *env) comparesRetiredStore(err error) bool {
	if e.goal == nil {
		return false
	}
	flow := e.goal.Flow
	snapshot, unread := flow.Folder.Load()
	if unread != nil {
		return false
	}
	var retired authority.Kind
	switch snapshot.Phase() {
	case manifest.PhasePromoted:
		retired = snapshot.Manifest.Source.Kind
	case manifest.PhaseRolledBack:
		retired = snapshot.Manifest.Target.Kind
	default:
		return false
	}
	if missing, is := errors.AsType[*fs.PathError](err); is && errors.Is(missing, fs.ErrNotExist) {
		return (retired == authority.KindFile && missing.Path == flow.Place.Journal()) ||
			(retired == authority.KindSQLite && missing.Path == flow.Place.Database())
	}
	return failure.AsRefusal(err).Reason == "wrong_phase"
}

// independentReaders returns the readers of --witness, which share no code with the store drivers or the
// import.
func (e *env) independentReaders() independent.Readers {
	return independent.Readers{Stores: e.stores}
}

// compareWithIndependentReaders compares two stores with the independent readers. It also checks that the readers detect
// differences planted in copies of both stores.
func (e *env) compareWithIndependentReaders(ctx context.Context, left, right driver.Ref) (*output.Answer, error) {
	report, err := e.independentReaders().Compare(ctx, left, right)
	if err != nil {
		return nil, err
	}
	a := &output.Answer{
		Status:   output.Done,
		Sentence: "Independent readers found no difference between the two stores. Nothing was changed or recorded.",
	}
	a.Fact("witness", report)
	a.Show(render.Witness(report.Verdicts, report.Planted, report.NotChecked)...)
	a.Tables[0].Title = "Comparison of " + e.globals.GoalID + " by independent readers"
	return a, report.Refusal()
}
