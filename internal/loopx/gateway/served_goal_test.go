//go:build unix

package gateway

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/internal/canonical"
	"github.com/loopx-project/loopx-migrate/internal/goal/stores"
	"github.com/loopx-project/loopx-migrate/internal/goal/transferlog"
	"github.com/loopx-project/loopx-migrate/internal/system/lockfile"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// servedDirectly is the rig's Goal in a second service, whose methods a test calls itself.
func (r *serviceRig) servedDirectly(now func() time.Time) (*servedGoal, caller) {
	hosts, err := LoadHosts(r.place)
	require.NoError(r.T, err)
	return newServer(Config{Stores: stores.Opener{}, Root: r.root, Now: now}).servedGoalAt(r.place), caller{name: "laptop", hosts: hosts}
}

func commitRequest(cursor, operation, leases string) canonical.Map {
	return parseObject([]byte(`{"expected_provider_revision":"` + sqliteIdentity + ":" + cursor + `","operation_id":"` + operation + `","events":[],"receipts":[],
		"next_projection":{"leases":[` + leases + `],"todos":[{"todo_id":"t"}]}}`))
}

// The lock is not taken for a Goal in PostgreSQL, which can leave it before the commit reads the selector.
func TestNoCommitReachesALocalStoreWithoutLoopXsLock(t *testing.T) {
	t.Parallel()
	r := newServiceRig(t, time.Minute)
	g, c := r.servedDirectly(nil)
	require.NoError(t, fence.Select(r.place, fence.Selection{Provider: authority.KindPostgreSQL, GoalID: "shop", TenantID: "acme", StoreIdentity: identity}))
	locked, release, err := g.lockForCommit(t.Context())
	require.NoError(t, errors.Join(err, r.writeSelector(sqliteIdentity)))
	request := commitRequest("1", "unlocked", `{"lease_epoch":3,"todo_id":"t","version":6}`)
	_, err = g.applyCommit(t.Context(), c, request, locked, time.Now())
	release()
	expectRefusal(t, "goal_frozen", err)
	r.expectUnchanged()
}

func TestTheServiceRefusesAGoalThatItCannotServe(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		code   string
		breaks func(*serviceRig) error
	}{
		"damaged selector": {"gateway_goal_not_served", func(r *serviceRig) error { return os.WriteFile(r.place.Selector(), []byte("{"), 0o600) }},
		"lost selector":    {"gateway_goal_not_served", func(r *serviceRig) error { return os.Remove(r.place.Selector()) }},
		"Markdown files":   {"gateway_goal_not_served", func(r *serviceRig) error { return os.Remove(r.place.WriterFence()) }},
		"lost registry":    {"gateway_goal_not_served", func(r *serviceRig) error { return os.Remove(filepath.Join(r.root, "registry.json")) }},
		"joined itself": {"gateway_goal_not_served", func(r *serviceRig) error {
			return fence.Select(r.place, fence.Selection{Provider: authority.KindPostgreSQL, GoalID: "shop", TenantID: ServiceTenant, StoreIdentity: identity})
		}},
		"handed over": {"handed_over", func(r *serviceRig) error {
			return errors.Join(fence.Freeze(r.place, fence.Frozen{MigrationID: "away", FenceID: "fence"}), (&transferlog.Record{ID: "away"}).Save(manifest.Open(r.place), transferlog.HandedOver))
		}},
		"unwritable trail": {"service_file_unusable", func(r *serviceRig) error {
			return errors.Join(os.Remove(recordPath(r.place, trailName)), os.Mkdir(recordPath(r.place, trailName), 0o700))
		}},
		"damaged hosts": {"token_refused", func(r *serviceRig) error { return os.WriteFile(recordPath(r.place, hostsName), []byte("{"), 0o600) }},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := newServiceRig(t, time.Minute)
			commit := r.body("commit")
			require.NoError(t, c.breaks(r))
			r.expect(r.post(shopCall, r.token, 0, commit), failedFields(c.code))
			if now, err := (stores.Opener{}).Glance(t.Context(), r.database()); err != nil || now.End.Cursor != 1 {
				t.Errorf("the store ends at %s, %v", now.End.Cursor, err)
			}
		})
	}
}

func TestAHostIsToldOfAHandOverThatUnregisteredTheGoal(t *testing.T) {
	t.Parallel()
	r := newServiceRig(t, time.Minute)
	g, c := r.servedDirectly(nil)
	require.NoError(t, errors.Join(fence.Freeze(r.place, fence.Frozen{MigrationID: "away", FenceID: "fence"}),
		(&transferlog.Record{ID: "away"}).Save(manifest.Open(r.place), transferlog.HandedOver), os.Remove(filepath.Join(r.root, "registry.json"))))
	_, err := g.describe(t.Context(), c, nil)
	expectRefusal(t, "handed_over", err)
}

func TestTakeoverTime(t *testing.T) {
	now := time.Date(2026, 1, 5, 10, 0, 0, 0, time.UTC)
	held := func(expires, more string) string {
		return `{"expires_at":"2026-01-05T10:` + expires + `Z","lease_epoch":3,"status":"active","todo_id":"t"` + more + `}`
	}
	const (
		scoped = `,"write_scopes":["src/**"]`
		taken  = `{"lease_epoch":4,"status":"active","todo_id":"t"}`
		other  = `,{"lease_epoch":1,"status":"active","todo_id":"u"`
	)
	for name, c := range map[string]struct {
		fast          time.Duration
		before, after string
		waits         bool
	}{
		"takeover by a fast clock":   {20 * time.Second, held("00:10", ""), taken, true},
		"its write scope":            {20 * time.Second, held("00:10", scoped), held("00:10", scoped) + other + scoped + "}", true},
		"another Todo":               {20 * time.Second, held("00:10", scoped), held("00:10", scoped) + other + "}", false},
		"transfer of a long lease":   {20 * time.Second, held("30:00", ""), taken, false},
		"renewal":                    {20 * time.Second, held("00:10", ""), held("30:00", ""), false},
		"expired on both clocks":     {20 * time.Second, held("00:00", ""), taken, false},
		"released":                   {20 * time.Second, `{"expires_at":"2026-01-05T10:00:10Z","lease_epoch":3,"status":"released","todo_id":"t"}`, taken, false},
		"transfer by a correct host": {0, held("00:10", ""), taken, false},
	} {
		state := func(leases string) []byte { return []byte(`{"leases":[` + leases + `]}`) }
		want := time.Time{}
		if c.waits {
			want = now.Add(10 * time.Second)
		}
		if got := earliestLeaseTakeover(state(c.before), state(c.after), now, now.Add(c.fast)); !got.Equal(want) {
			t.Errorf("%s waits until %s, want %s", name, got, want)
		}
	}
}

func TestAFastClockOnlyDelaysATakeover_Slow(t *testing.T) {
	t.Parallel()
	r := newServiceRig(t, time.Minute)
	leased := func(expires time.Time, epoch, version int) fields {
		l := lease("ana", epoch, version)
		l["expires_at"] = expires.UTC().Format(time.RFC3339Nano)
		return nextStateFields(fields{}, l)
	}
	expires := time.Now().Add(6 * time.Second) // longer than one call waits
	r.expect(r.ask("commit", leased(expires, 3, 6)), fields{"status": "applied"})
	answer := fields{"status": "conflict"}
	for answer["status"] == "conflict" { // as the hook does
		answer = r.post(shopCall, r.token, 20*time.Second, r.body("commit", leased(expires.Add(time.Hour), 4, 7), after(2, "takeover")))
	}
	r.expect(answer, fields{"status": "applied", "cursor": "3"})
	if early := time.Until(expires); early > 0 {
		t.Errorf("the lease was taken %s before it expired", early)
	}
}

func TestARenewalWinsWhileATakeoverWaits(t *testing.T) {
	t.Parallel()
	r := newServiceRig(t, time.Minute)
	now, asked := time.Date(2026, 1, 5, 10, 0, 0, 0, time.UTC), 0
	r.expect(r.ask("commit", nextStateFields(fields{}, fields{"todo_id": "t", "status": "active", "owner": "ana", "lease_epoch": 3, "version": 6, "expires_at": "2026-01-05T10:00:10Z"})),
		fields{"status": "applied"})
	g, c := r.servedDirectly(func() time.Time {
		if asked++; asked == 2 { // the wait begins
			lock, err := lockfile.AcquireMarker(t.Context(), r.place.MaintenanceLock(), 0)
			require.NoError(t, err)
			r.commitLocally("renewal")
			require.NoError(t, lock.Release())
			now = now.Add(10 * time.Second)
		}
		return now
	})
	c.sentAt = now.Add(20 * time.Second)
	_, err := g.commit(t.Context(), c, commitRequest("2", "takeover", `{"lease_epoch":4,"owner":"ana","status":"active","todo_id":"t","version":7}`))
	if !errors.Is(err, authority.ErrConflict) {
		t.Errorf("the takeover ends with %v", err)
	}
	r.expectTrail("laptop joined", "laptop commit second")
}

func TestTheServingHostKnowsItsHosts(t *testing.T) {
	t.Parallel()
	r := newServiceRig(t, time.Minute)
	own, err := Certificate(r.root, "", "")
	require.NoError(t, err)
	renewed, err := Certificate(t.TempDir(), "", "")
	require.NoError(t, err)
	r.invite("shop", "waiting", time.Hour)
	r.invite("shop", "expired", time.Nanosecond)
	r.ask("load")
	members, err := Members(r.place)
	if require.NoError(t, err); len(members) != 3 || members[0].LastSeen.IsZero() || !members[1].LastSeen.IsZero() {
		t.Errorf("the members are %+v", members)
	}
	lockedOut := func(lockouts []Lockout, err error) (hosts []string) {
		require.NoError(t, err)
		for _, l := range lockouts {
			hosts = append(hosts, l.Hosts...)
		}
		return hosts
	}
	for range 2 {
		if got := lockedOut(Publish(t.Context(), r.root, renewed)); !slices.Equal(got, []string{"laptop", "waiting"}) {
			t.Errorf("a new key locks out %v", got)
		}
	}
	r.invite("shop", "later", time.Hour)
	if got := lockedOut(Publish(t.Context(), r.root, own)); !slices.Equal(got, []string{"later"}) {
		t.Errorf("the first key locks out %v", got)
	}
	if names, err := JoinedHosts(r.place); err != nil || !slices.Equal(names, []string{"laptop"}) {
		t.Errorf("joined are %v, %v", names, err)
	}
}

func TestServiceState(t *testing.T) {
	root := t.TempDir()
	expect := func(want string) {
		t.Helper()
		if got := ServiceState(root); got != want {
			t.Errorf("the service is %s, want %s", got, want)
		}
	}
	expect(ServiceStopped)
	own, err := Certificate(root, "", "")
	require.NoError(t, err)
	_, err = Publish(t.Context(), root, own) // all that a service of 0.4.0 leaves
	require.NoError(t, err)
	expect(ServiceUnknown)
	stop := runInBackground(t.Context(), newServer(Config{Root: root}).holdRunningLock)
	for ServiceState(root) != ServiceRunning {
		time.Sleep(time.Millisecond)
	}
	stop()
	expect(ServiceStopped)
}
