package rehearsal_test

import (
	"os"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/evidence"
	"github.com/loopx-project/loopx-migrate/internal/evidence/independent"
	"github.com/loopx-project/loopx-migrate/internal/goal/storeops"
	"github.com/loopx-project/loopx-migrate/internal/goal/stores"
	"github.com/loopx-project/loopx-migrate/internal/store/driver"
)

var independentReaders = independent.Readers{Stores: stores.Opener{}}

func (s *testSetup) journalRef() driver.Ref {
	return (&storeops.Goal{Place: s.config.Place}).Ref(authority.KindFile, driver.AccessReadOnly)
}

func TestWitnessAcceptsEqualStores(t *testing.T) {
	left, right := newTestSetup(t), newTestSetup(t)

	testimony, err := independentReaders.Compare(t.Context(), left.journalRef(), right.journalRef())

	require.NoError(t, err)
	assert.NoError(t, testimony.Refusal())
	assert.NotEmpty(t, testimony.Verdicts, "nothing was compared")
	assert.NotEmpty(t, testimony.Planted, "the witness did not test itself")
}

func TestWitnessFindsAnExtraCommit(t *testing.T) {
	left, right := newTestSetup(t), newTestSetup(t)
	right.commit("agents-1")

	testimony, err := independentReaders.Compare(t.Context(), left.journalRef(), right.journalRef())

	require.NoError(t, err)
	requireReason(t, testimony.Refusal(), "parity_differs")
}

func TestWitnessRefusesADamagedStore(t *testing.T) {
	left, right := newTestSetup(t), newTestSetup(t)
	require.NoError(t, os.Truncate(left.config.Place.Journal(), 1000))

	_, err := independentReaders.Compare(t.Context(), left.journalRef(), right.journalRef())

	requireReason(t, err, "witness_defect")
}

func TestWitnessThatMissesAPlantedDifferenceProvesNothing(t *testing.T) {
	missed := evidence.Planted{Name: "dropped_transaction", Arm: "file", Found: false}
	testimony := independent.Report{Planted: []evidence.Planted{missed}}

	requireReason(t, testimony.Refusal(), "witness_unproved")
}

func TestWitnessThatComparedNothingProvesNothing(t *testing.T) {
	requireReason(t, independent.Report{}.Refusal(), "witness_unproved")
}
