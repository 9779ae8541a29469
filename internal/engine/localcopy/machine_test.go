package localcopy

import (
	"context"
	"errors"
	"path/filepath"
	"testing"
	"time"

	"github.com/jackc/pgx/v5/pgconn"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/engine/cutover"
	"github.com/loopx-project/loopx-migrate/internal/store/driver"
)

// failingServer answers every login with one SQLSTATE.
type failingServer struct {
	driver.Drivers
	code   string
	logins int
}

func (s *failingServer) Glance(context.Context, driver.Ref) (authority.Glance, error) {
	s.logins++
	answer := &pgconn.PgError{Code: s.code}
	failure := &authority.Error{Kind: authority.KindPostgreSQL, Class: authority.ClassUnavailable, Err: answer}
	return authority.Glance{}, failure
}

const wrongPassword, startingUp = "28P01", "57P03"

func newGoalIn(t *testing.T, server driver.Drivers) Found {
	c, _ := newCurrentCopy(t)
	flow := &cutover.Flow{Place: c.g.Place, Folder: c.g.Folder, Stores: server, Server: c.g.Server}
	return Found{ID: "shop", Flow: flow, File: filepath.Join(t.TempDir(), "shop.sqlite")}
}

func TestEachSearchAddsAndDropsGoalsUnlessItFails(t *testing.T) {
	m := &Machine{Log: func(string) {}, keepers: map[string]*keeper{}}
	t.Cleanup(m.running.Wait)
	search := func(err error, found ...Found) (listed []string) {
		m.Search = func() ([]Found, error) { return found, err }
		m.updateKeepers(t.Context(), time.Time{})
		for _, status := range m.listStatuses() {
			listed = append(listed, status.Goal)
		}
		return listed
	}
	unreadable := errors.New("the registry cannot be read")

	assert.Empty(t, search(nil))
	assert.Equal(t, []string{"shop"}, search(nil, newGoalIn(t, &failingServer{code: startingUp})))
	assert.Equal(t, []string{"shop", "the search for Goals"}, search(unreadable))
	assert.Equal(t, []string{"registry.json", "shop"}, search(nil, Found{ID: "registry.json", Err: unreadable}))
	assert.Empty(t, search(nil))
}

func TestOnlyARefusedLoginIsLeftAloneUntilAnotherIsRecorded(t *testing.T) {
	for code, wantLogins := range map[string]int{wrongPassword: 1, startingUp: 2} {
		server := &failingServer{code: code}
		k := &keeper{Found: newGoalIn(t, server), machine: &Machine{}}
		k.startOver()

		require.Error(t, k.poll(t.Context()))
		require.Error(t, k.poll(t.Context()))
		assert.Equal(t, wantLogins, server.logins, code)

		k.copier.g.Server = "postgres://another@127.0.0.1/loopx"
		require.Error(t, k.poll(t.Context()))
		assert.Equal(t, wantLogins+1, server.logins, code)
	}
}
