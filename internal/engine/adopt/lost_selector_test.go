package adopt_test

import (
	"os"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	migrate "github.com/loopx-project/loopx-migrate"
	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/failure/hold"
)

// databaseWithoutSelector has a database with one commit more than the journal that it returns, and no manifest, as
// after LoopX's own migration.
func databaseWithoutSelector(t *testing.T) (g goal, olderJournal []byte) {
	t.Helper()
	g = journalGoal(t)
	olderJournal = g.read(g.Flow.Place.Journal())
	g.run(moveTo(migrate.SQLite))
	g.commit("later")
	require.NoError(t, os.RemoveAll(g.Flow.Folder.Dir()))
	require.NoError(t, os.Remove(g.Flow.Place.Selector()))
	return g, olderJournal
}

func (g goal) listHoldsOfAdoption() (codes []string) {
	g.Helper()
	plan, _ := g.Preview(g.Context(), adoptRequest)
	for _, h := range plan.Holds {
		codes = append(codes, h.Code)
	}
	return codes
}

func TestOnlyCopyIsNeverOfferedForSettingAside(t *testing.T) {
	t.Parallel()
	g, _ := databaseWithoutSelector(t)

	status, err := g.Flow.Status(t.Context())

	require.NoError(t, err)
	assert.Contains(t, status.Position.Describe(), g.Flow.Place.Rel(g.Flow.Place.Database()))
	require.Len(t, status.Next, 1)
	assert.Equal(t, adoptRequest.Command, status.Next[0].Do.Command)
}

func TestAdoptSelectsTheDatabaseThatHasEveryCommit(t *testing.T) {
	t.Parallel()
	g, olderJournal := databaseWithoutSelector(t)
	g.write(g.Flow.Place.Journal(), olderJournal)
	assert.Equal(t, []string{hold.Outdated}, g.listHoldsOfAdoption())

	_, err := g.Execute(t.Context(), g.previewAccepted(adoptRequest))

	require.NoError(t, err)
	status, err := g.Flow.Status(t.Context())
	require.NoError(t, err)
	assert.Equal(t, authority.KindSQLite, status.Verdict.Kind)
}

func TestAdoptNamesTheCommitsOfADatabaseThatItSetsAside(t *testing.T) {
	t.Parallel()
	g, olderJournal := databaseWithoutSelector(t)
	g.write(g.Flow.Place.Journal(), olderJournal)
	g.commitTo(g.local(authority.KindFile), "one", "", "")
	g.commitTo(g.local(authority.KindFile), "two", "", "")
	assert.Equal(t, []string{hold.OtherCommits}, g.listHoldsOfAdoption(), "the database's own commit must be named")

	_, err := g.Execute(t.Context(), g.previewAccepted(adoptRequest))

	require.NoError(t, err)
	status, err := g.Flow.Status(t.Context())
	require.NoError(t, err)
	assert.Equal(t, authority.KindFile, status.Verdict.Kind)
	assert.NoFileExists(t, g.Flow.Place.Database())
}

func TestDamagedDatabaseIsNotSelectedAsItIs(t *testing.T) {
	t.Parallel()
	g, _ := databaseWithoutSelector(t)
	g.damage(g.local(authority.KindSQLite), 1)

	assert.Contains(t, g.listHoldsOfAdoption(), "store_damaged")
}

func TestOnlyCopyIsNotSetAsideEvenIfItCannotBeRead(t *testing.T) {
	t.Parallel()
	g, olderJournal := databaseWithoutSelector(t)
	database := g.read(g.Flow.Place.Database())
	const userVersionOffset = 60 // in SQLite's header
	database[userVersionOffset+3] = 99
	g.write(g.Flow.Place.Database(), database)

	_, alone := g.Preview(t.Context(), adoptRequest)
	g.write(g.Flow.Place.Journal(), olderJournal)
	_, besideJournal := g.Preview(t.Context(), adoptRequest)

	assert.Equal(t, "restore it from a backup", failure.AsRefusal(alone).Remedy)
	assert.Contains(t, failure.AsRefusal(besideJournal).Remedy, "move it away")
}
