package fence

import (
	"errors"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
)

// The tests of Authority cover the table "Answers" in docs/formats.md.
var (
	noFence         = WriterFence{State: WriterFenceAbsent}
	engagedFence    = WriterFence{State: WriterFenceEngaged}
	unreadableFence = WriterFence{State: WriterFenceUnreadable}

	noSelector         = SelectorView{State: SelectorAbsent}
	frozenSelector     = SelectorView{State: SelectorFrozen, Frozen: &Frozen{MigrationID: "mig-1"}}
	unreadableSelector = SelectorView{State: SelectorUnreadable}
	selectsSQLite      = selectorFor(authority.KindSQLite, sqliteIdentity)
	selectsJournal     = selectorFor(authority.KindFile, journalIdentity)
)

func selectorFor(kind authority.Kind, identity authority.Identity) SelectorView {
	return SelectorView{State: SelectorSelection, Selection: new(selectionOf(kind, identity))}
}

func TestAuthorityFollowsFromFenceAndSelector(t *testing.T) {
	for name, test := range map[string]struct {
		want     authority.Kind
		observed Observation
	}{
		"no fence": {authority.KindLegacy, Observation{
			WriterFence: noFence, Selector: noSelector,
		}},
		"stores without a fence": {authority.KindLegacy, Observation{
			WriterFence: noFence, Selector: noSelector, Journal: true, Database: true,
		}},
		"selector without a fence": {authority.KindLegacy, Observation{
			WriterFence: noFence, Selector: selectsSQLite,
		}},
		"journal without a selector": {authority.KindFile, Observation{
			WriterFence: engagedFence, Selector: noSelector, Journal: true,
		}},
		"selected database": {authority.KindSQLite, Observation{
			WriterFence: engagedFence, Selector: selectsSQLite, Database: true,
			Selected: sqliteIdentity,
		}},
		"selected journal beside a database": {authority.KindFile, Observation{
			WriterFence: engagedFence, Selector: selectsJournal, Journal: true, Database: true,
			Selected: journalIdentity,
		}},
	} {
		t.Run(name, func(t *testing.T) {
			verdict := test.observed.Authority()

			assert.Equal(t, test.want, verdict.Kind, "wrong authority")
			assert.False(t, verdict.Blocked, "the Goal is blocked")
			assert.Empty(t, verdict.Reason, "a usable Goal has a reason code")
			assert.NotEmpty(t, verdict.Row, "no row of the table is named")
		})
	}
}

func TestFrozenOrInconsistentGoalHasNoAuthority(t *testing.T) {
	for name, test := range map[string]struct {
		reason   string
		observed Observation
	}{
		"frozen Markdown files": {"migration_frozen", Observation{
			WriterFence: noFence, Selector: frozenSelector,
		}},
		"frozen store": {"migration_frozen", Observation{
			WriterFence: engagedFence, Selector: frozenSelector, Journal: true, Database: true,
		}},
		"fence without a store": {"authority_missing", Observation{
			WriterFence: engagedFence, Selector: noSelector,
		}},
		"two stores without a selector": {"selector_missing", Observation{
			WriterFence: engagedFence, Selector: noSelector, Journal: true, Database: true,
		}},
		"database without a selector": {"selector_missing", Observation{
			WriterFence: engagedFence, Selector: noSelector, Database: true,
		}},
		"selected store is deleted": {"selected_store_missing", Observation{
			WriterFence: engagedFence, Selector: selectsSQLite, Journal: true,
		}},
		"selected store is empty": {"selected_store_missing", Observation{
			WriterFence: engagedFence, Selector: selectsSQLite, Database: true,
			SelectedErr: &authority.Error{Class: authority.ClassMissing},
		}},
		"selected store is replaced": {"selected_store_mismatch", Observation{
			WriterFence: engagedFence, Selector: selectsSQLite, Database: true,
			Selected: "sqlite:ffffffffffffffffffffffffffffffff",
		}},
		"selected store is unreadable": {"selected_store_unreadable", Observation{
			WriterFence: engagedFence, Selector: selectsSQLite, Database: true,
			SelectedErr: errors.New("read error"),
		}},
		"unreadable selector": {"selector_unreadable", Observation{
			WriterFence: engagedFence, Selector: unreadableSelector, Journal: true,
		}},
		"unreadable fence": {"fence_unreadable", Observation{
			WriterFence: unreadableFence, Selector: selectsSQLite, Database: true,
			Selected: sqliteIdentity,
		}},
	} {
		t.Run(name, func(t *testing.T) {
			verdict := test.observed.Authority()

			assert.True(t, verdict.Blocked, "the Goal is not blocked")
			assert.Equal(t, test.reason, verdict.Reason, "wrong reason code")
			assert.Empty(t, verdict.Kind, "a blocked Goal has an authority")
			assert.NotEmpty(t, verdict.Row, "no row of the table is named")
		})
	}
}

func TestObserveReadsAGoalMadeByLoopX(t *testing.T) {
	place := newPlace(t)
	before := fixture.TreeHash(t, place.Root())

	observed, err := Observe(t.Context(), place, nil)

	require.NoError(t, err)
	assert.Equal(t, authority.KindFile, observed.Authority().Kind, "wrong authority")
	assert.Equal(t, "legacy-writer-fence:promote-harbour-crane", observed.WriterFence.ID,
		"wrong fence id")
	fixture.Unchanged(t, place.Root(), before)
}

func TestStoresAndSelectorWithoutAFenceAreReportedAsUnused(t *testing.T) {
	observed := Observation{
		WriterFence: noFence, Selector: selectsSQLite, Journal: true, Database: true,
	}

	want := []string{"journal_not_authority", "database_not_authority", "provider_preselected"}
	assert.Equal(t, want, observed.Authority().Findings, "wrong findings")
}
