package fence

import (
	"context"
	"os"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
)

// loopxSelector has the bytes that LoopX 2.1.1 wrote for this selection.
const loopxSelector = `{
 "schema_version": "loopx_local_authority_provider_v0",
 "provider": "sqlite",
 "goal_id": "harbour-crane",
 "store_identity": "sqlite:0123456789abcdef0123456789abcdef"
}
`

func TestSelectionTextHasTheSameBytesAsLoopX(t *testing.T) {
	text, err := SelectionText(selectionOf(authority.KindSQLite, sqliteIdentity))

	require.NoError(t, err)
	assert.Equal(t, loopxSelector, string(text), "the selector differs from LoopX's")
}

func TestMalformedSelectorIsUnreadable(t *testing.T) {
	edit := func(from, to string) string { return strings.ReplaceAll(loopxSelector, from, to) }
	for name, text := range map[string]string{
		"empty":                       "",
		"invalid JSON":                "{",
		"array":                       "[]",
		"null":                        "null",
		"no schema":                   `{"provider":"sqlite"}`,
		"unknown schema":              edit("_v0", "_v9"),
		"extra key":                   edit("}", `,"x":1}`),
		"another Goal":                edit(goal, "other"),
		"identity of another kind":    edit("sqlite:", "file:"),
		"unselectable provider":       edit("sqlite", "nokv"),
		"PostgreSQL without a tenant": edit("sqlite", "postgresql"),
		"two documents":               loopxSelector + "{}",
		"frozen without a migration id": `{
			"schema_version": "loopx_migrate_frozen_selector_v1", "goal_id": "harbour-crane",
			"migration_id": "", "fence_id": "f", "original_selector": {"present": false}}`,
		"frozen without a fence id": `{
			"schema_version": "loopx_migrate_frozen_selector_v1", "goal_id": "harbour-crane",
			"migration_id": "m", "fence_id": "", "original_selector": {"present": false}}`,
		"frozen for another Goal": `{
			"schema_version": "loopx_migrate_frozen_selector_v1", "goal_id": "other",
			"migration_id": "m", "fence_id": "f", "original_selector": {"present": false}}`,
	} {
		t.Run(name, func(t *testing.T) {
			selector := parseSelector(goal, []byte(text))

			assert.Equal(t, SelectorUnreadable, selector.State, "the selector was accepted")
			assert.NotEmpty(t, selector.Problem, "no cause is given")
		})
	}
}

func TestRestoreUndoesFreezeByteForByte(t *testing.T) {
	for name, text := range map[string]string{
		"no selector": "",
		"reformatted selector": `{"goal_id":"harbour-crane","provider":"file",
			"schema_version":"loopx_local_authority_provider_v0",
			"store_identity":"` + journalIdentity + `"}`,
	} {
		t.Run(name, func(t *testing.T) {
			place := newPlace(t)
			if text != "" {
				writeFile(t, place.Selector(), text)
			}
			before := fixture.TreeHash(t, place.Root())
			original := ReadSelector(place).Original()
			frozen := Frozen{MigrationID: "mig-1", FenceID: "fence-1", Original: original}

			require.NoError(t, Freeze(place, frozen))
			require.NoError(t, Freeze(place, frozen), "Freeze cannot be repeated")

			selector := ReadSelector(place)
			require.Equal(t, SelectorFrozen, selector.State, "the selector is not frozen")
			assert.Equal(t, "mig-1", selector.Frozen.MigrationID, "wrong migration id")
			assert.Equal(t, original, selector.Original(), "the original selector was not kept")

			require.NoError(t, Restore(place, selector.Original()))
			require.NoError(t, Restore(place, selector.Original()), "Restore cannot be repeated")

			fixture.Unchanged(t, place.Root(), before)
		})
	}
}

func TestSelectMakesAStoreTheAuthorityOfAFrozenGoal(t *testing.T) {
	place := newPlace(t)
	require.NoError(t, Freeze(place, Frozen{MigrationID: "mig-1", FenceID: "fence-1"}))
	writeFile(t, place.Database(), "")

	require.NoError(t, Select(place, selectionOf(authority.KindSQLite, sqliteIdentity)))

	identify := func(context.Context, Selection) (authority.Identity, error) {
		return sqliteIdentity, nil
	}
	observed, err := Observe(t.Context(), place, identify)
	require.NoError(t, err)
	assert.Equal(t, loopxSelector, string(observed.Selector.Text), "the selector differs from LoopX's")
	assert.Equal(t, authority.KindSQLite, observed.Authority().Kind, "wrong authority")
	assert.Equal(t, []authority.Kind{authority.KindFile, authority.KindSQLite}, observed.Stores(),
		"the wrong stores were found")
}

// An absent selector would make the journal the authority.
func TestFolderInPlaceOfTheSelectorIsUnreadable(t *testing.T) {
	place := newPlace(t)
	require.NoError(t, os.Mkdir(place.Selector(), 0o700))

	selector := ReadSelector(place)

	assert.Equal(t, SelectorUnreadable, selector.State, "wrong state of the selector")
	assert.NotContains(t, selector.Problem, place.Root(), "the cause reveals a path")
}

func TestFreezeFailsIfTheSelectorCannotBeReplaced(t *testing.T) {
	place := newPlace(t)
	require.NoError(t, os.Mkdir(place.Selector(), 0o700))

	err := Freeze(place, Frozen{MigrationID: "mig-1", FenceID: "fence-1"})

	assert.ErrorContains(t, err, "publish selector")
}
