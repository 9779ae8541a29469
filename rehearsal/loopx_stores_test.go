//go:build unix

package rehearsal

import (
	"database/sql"
	"os"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/evidence"
	"github.com/loopx-project/loopx-migrate/internal/loopx"
	"github.com/loopx-project/loopx-migrate/internal/loopx/check"
	"github.com/loopx-project/loopx-migrate/internal/loopx/storecheck"
	"github.com/loopx-project/loopx-migrate/internal/store/driver"
	"github.com/loopx-project/loopx-migrate/internal/system"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
)

// tinyJournalLimit makes every journal too long for LoopX.
type tinyJournalLimit struct{ driver.Drivers }

func (tinyJournalLimit) JournalLimit() int64 { return 10 }

// newTestTrial returns a trial in which LoopX would run as the given account.
// The test fails if the trial connects to the database server.
func newTestTrial(t *testing.T, kind authority.Kind, account *system.Account) *trial {
	t.Helper()
	place, err := authority.NewPlace(fixture.Copy(t, "goal-file-v1")+"/runtime", "harbour-crane")
	require.NoError(t, err)
	session, err := (&loopx.Installation{}).Session(loopx.Program{}, account)
	require.NoError(t, err)
	t.Cleanup(func() { _ = session.Close() })

	r := &run{
		dir:     t.TempDir(),
		report:  &evidence.Rehearsal{},
		program: loopx.Program{Release: "2.1.1"},
	}
	r.Stores = tinyJournalLimit{}
	r.Server = &disposableServer{}
	r.Database = func(string) (*sql.DB, error) {
		t.Fatal("a connection was opened for LoopX")
		return nil, nil
	}
	return &trial{
		Driver: check.Driver{Session: session},
		run:    r,
		at:     goalCopy{place: place},
		kind:   kind,
		arm:    string(kind),
	}
}

func TestJournalBeyondLoopXLimitIsNotChecked(t *testing.T) {
	trial := newTestTrial(t, authority.KindFile, nil)
	storeCheck := func(storecheck.Store) (storecheck.Result, error) {
		t.Error("the check ran on a journal that LoopX cannot read")
		return storecheck.Result{}, nil
	}

	_, err := trial.run.runStoreCheck(checkStoreReads, trial, storeCheck)

	require.NoError(t, err)
	report := trial.run.report
	assert.Empty(t, report.Verdicts, "the skipped check has a verdict")
	require.Len(t, report.NotChecked, 1, "wrong number of skipped checks")
	assert.Contains(t, report.NotChecked[0].Why, "longer than LoopX can read", "wrong explanation")
}

// Root runs LoopX as the project's owner, who must not get root's connection to the server.
func TestAnotherUsersLoopXGetsOnlyTheGateway(t *testing.T) {
	owner := &system.Account{UID: os.Getuid(), GID: os.Getgid()}
	trial := newTestTrial(t, authority.KindPostgreSQL, owner)
	trial.run.sessions = &sessions{local: trial.Session}
	storeCheck := func(s storecheck.Store) (storecheck.Result, error) {
		assert.Nil(t, s.Database, "LoopX got a database connection")
		assert.NotEmpty(t, s.GatewayRoot, "LoopX got no gateway")
		return storecheck.Result{}, nil
	}

	_, err := trial.run.runStoreCheck(checkStoreWrites, trial, storeCheck)

	require.NoError(t, err)
	report := trial.run.report
	require.Len(t, report.Verdicts, 1, "wrong number of verdicts")
	assert.Equal(t, "gateway", report.Verdicts[0].By, "the verdict is not credited to the gateway")
	assert.Len(t, report.NotChecked, 1, "wrong number of skipped checks")
}
