package pgstore

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/test/pgtest"
)

const (
	paddedStateBytes = 100_000
	protocolBytes    = 10_000
)

func paddedState(n int) string {
	return fmt.Sprintf(`{"n":%d,"padding":"%s"}`, n, strings.Repeat("é", paddedStateBytes/2))
}

// requireHeadState also overwrites the loaded state, which must be the caller's own copy.
func requireHeadState(t *testing.T, s *Store, want string) {
	t.Helper()
	head, err := s.Load(t.Context())
	require.NoError(t, err)
	require.Equal(t, want, string(head.Projection))
	clear(head.Projection)
}

func TestEachStateCrossesTheNetworkOnce(t *testing.T) {
	runOnV0AndV1(t, func(t *testing.T, b *testDB) {
		network, goal := &pgtest.Network{}, freshGoal()
		s, otherHost := b.storeAtPort(t, goal, network.Start(t, b.Cluster)), b.store(t, goal)
		_, err := s.Identity(t.Context())
		require.NoError(t, err)
		assertStates := func(want int, what string, work func()) {
			t.Helper()
			assert.InDelta(t, want*paddedStateBytes, network.CountBytes(work), protocolBytes, what)
		}
		var head authority.Applied

		for n := range 2 { // in v1, a checkpoint and a delta
			assertStates(1, "commit", func() { head = commitState(t, s, head, paddedState(n)) })
			assertStates(0, "load of an own commit", func() { requireHeadState(t, s, paddedState(n)) })
		}
		assertStates(0, "receipt", func() { _, err = s.Receipt(t.Context(), "op-1") })
		require.NoError(t, err)
		commitState(t, otherHost, head, paddedState(2))
		assertStates(0, "conflict", func() { _, err = s.Commit(t.Context(), newCommitRequest(head, "late")) })
		requireReason(t, "commit", err, authority.ClassConflict, authority.ReasonRevisionMismatch)
		assertStates(1, "load of another host's commit", func() { requireHeadState(t, s, paddedState(2)) })
		assertStates(0, "second load", func() { requireHeadState(t, s, paddedState(2)) })
		requireAudit(t, b.store(t, goal))
	})
}

func TestCachedHeadDoesNotHideAnEdit(t *testing.T) {
	b := newTestDB(t)
	s := b.store(t, freshGoal())
	commitState(t, s, authority.Applied{}, `{"n":1}`)

	b.Exec(t, `UPDATE loopx_control_plane.authority_heads SET head = '"cached"'`)
	_, err := s.Load(t.Context())
	requireReason(t, "load", err, authority.ClassFailed, authority.ReasonProtocolViolation)

	b.Exec(t, `UPDATE loopx_control_plane.authority_heads SET head = '{"n":2}'`)
	_, err = s.Audit(t.Context(), nil, nil)
	requireReason(t, "audit", err, authority.ClassFailed, authority.ReasonDefect)
	requireHeadState(t, s, `{"n":2}`)
}

// A restored database issues a revision again, for another state.
func TestDeltaIsNotBasedOnAnotherStateOfTheSameRevision(t *testing.T) {
	b, goal := newTestDBInV1(t), freshGoal()
	s := b.store(t, goal)
	lost := commitState(t, s, authority.Applied{}, `{"a":1,"b":1}`)
	b.Exec(t, "DELETE FROM loopx_control_plane.authority_heads", "DELETE FROM loopx_control_plane.loopx_migrate_seals")
	require.Equal(t, lost, commitState(t, b.store(t, goal), authority.Applied{}, `{"a":2,"b":1}`))

	commitState(t, s, lost, `{"a":1,"b":2}`)

	assert.Equal(t, authority.DigestOf([]byte(`{"a":1,"b":2}`)), requireAudit(t, b.store(t, goal)).End.StateDigest)
}

func TestStateThatATriggerChangesDoesNotBecomeTheHead(t *testing.T) {
	b := newTestDB(t)
	s := b.store(t, freshGoal())
	head := commitState(t, s, authority.Applied{}, `{"n":1}`)
	b.Exec(t, `CREATE FUNCTION blank() RETURNS trigger LANGUAGE plpgsql
		AS $$ BEGIN NEW.projection := '{}'; RETURN NEW; END $$`,
		`CREATE TRIGGER blank BEFORE INSERT ON loopx_control_plane.authority_commits
		FOR EACH ROW EXECUTE FUNCTION blank()`)

	_, err := s.Commit(t.Context(), newCommitRequest(head, "op-2"))

	requireReason(t, "commit", err, authority.ClassFailed, authority.ReasonTransactionFailed)
	requireHeadState(t, s, `{"n":1}`)
}

func TestHeadCacheKeepsTwoOfTheLargestStates(t *testing.T) {
	var cache headCache
	state := make([]byte, 16<<20)

	for _, goal := range []string{"a", "b", "c", "c"} {
		cache.put(goalKey{goal: goal}, "digest of "+goal, state)
	}

	assert.Len(t, cache.heads, 2)
	assert.Equal(t, "digest of c", cache.get(goalKey{goal: "c"}).digest)
}
