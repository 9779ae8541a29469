package transfer_test

import (
	"context"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	migrate "github.com/loopx-project/loopx-migrate"
	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/store/driver"
	"github.com/loopx-project/loopx-migrate/internal/test/pgtest"
)

// interceptedCommits calls before ahead of each commit to a server.
type interceptedCommits struct {
	driver.Drivers
	before func(*authority.CommitRequest)
}

func (d interceptedCommits) Open(ctx context.Context, ref driver.Ref) (authority.History, error) {
	opened, err := d.Drivers.Open(ctx, ref)
	if err != nil || ref.Tenant == "" || ref.Access != driver.AccessWrite {
		return opened, err
	}
	return interceptedStore{opened, d.before}, nil
}

type interceptedStore struct {
	authority.History
	before func(*authority.CommitRequest)
}

func (s interceptedStore) Commit(ctx context.Context, r authority.CommitRequest) (authority.Applied, error) {
	s.before(&r)
	return s.History.Commit(ctx, r)
}

// catchUpWith restores a backup that has two commits more than the server, and interferes before the second.
func catchUpWith(t *testing.T, interfere func(*machine, driver.Ref, *authority.CommitRequest)) (migrate.Result, error) {
	d := pgtest.New(t)
	m, server := changeServerStore(t, d)
	ahead := newMachine(t, "shop")
	require.NoError(t, ahead.restore(m.export(false), "commands_in_backup", "goal_in_server:acme"))
	require.NoError(t, ahead.commit("first"))
	require.NoError(t, ahead.commit("second"))
	goal := m.goal()
	goal.Flow.Stores = interceptedCommits{goal.Flow.Stores, func(r *authority.CommitRequest) {
		if r.OperationID == "second" {
			interfere(m, server, r)
		}
	}}
	plan, err := goal.Preview(t.Context(), migrate.Request{Command: migrate.Restore, Backup: ahead.export(false)})
	require.NoError(t, err)
	return goal.Execute(t.Context(), plan)
}

func TestAnotherHostsCommitEndsACatchUp(t *testing.T) {
	result, err := catchUpWith(t, func(m *machine, server driver.Ref, _ *authority.CommitRequest) {
		require.NoError(t, m.direct(server, "from-another-host"))
	})

	expectRefusal(t, err, "plan_changed")
	assert.ErrorContains(t, err, "after cursor 5, so 1 commit of the file could not be appended")
	assert.Contains(t, result.Effect, "got back 1 commit")
}

func TestCatchUpComparesWhatTheServerStored(t *testing.T) {
	_, err := catchUpWith(t, func(_ *machine, _ driver.Ref, r *authority.CommitRequest) {
		r.Receipts = []byte(`[{"altered":true}]`)
	})

	expectRefusal(t, err, "read_back_differs")
}
