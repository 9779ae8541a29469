//go:build unix

package gateway

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/internal/goal/storeops"
	"github.com/loopx-project/loopx-migrate/internal/goal/stores"
	"github.com/loopx-project/loopx-migrate/internal/store/driver"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
	"github.com/loopx-project/loopx-migrate/manifest"
)

func (r *serviceRig) database() driver.Ref {
	return (&storeops.Goal{Place: r.place}).Ref(authority.KindSQLite, driver.AccessWrite)
}

// snapshot copies the database, and returns a function that puts the copy back.
func (r *serviceRig) snapshot() (restore func()) {
	copied, err := os.ReadFile(r.place.Database())
	require.NoError(r.T, err)
	return func() {
		require.NoError(r.T, errors.Join(os.RemoveAll(r.place.Database()+"-wal"), os.RemoveAll(r.place.Database()+"-shm"), os.WriteFile(r.place.Database(), copied, 0o600)))
	}
}

// commitLocally adds a commit as LoopX on the serving host does.
func (r *serviceRig) commitLocally(operation string) {
	db, err := stores.Opener{}.Open(r.Context(), r.database())
	require.NoError(r.T, err)
	head, err := db.Load(r.Context())
	require.NoError(r.T, err)
	_, err = db.Commit(r.Context(), authority.CommitRequest{Expected: head.Revision, OperationID: operation, Events: []byte("[]"), Receipts: []byte("[]"), Projection: head.Projection})
	require.NoError(r.T, errors.Join(err, db.Close()))
}

// after makes a commit follow a cursor.
func after(cursor int, operation string) fields {
	return fields{"expected_provider_revision": fmt.Sprint(sqliteIdentity, ":", cursor), "operation_id": operation}
}

func seenAt(t *testing.T, place authority.Place) manifest.Seen {
	t.Helper()
	seen, err := manifest.Open(place).Seen()
	require.NoError(t, err)
	return seen
}

func TestTheServiceTakesNoCommitAfterALoss(t *testing.T) {
	t.Parallel()
	r := newServiceRig(t, time.Minute)
	restore := r.snapshot()
	r.expect(r.ask("commit", nextStateFields(fields{}, lease("ana", 4, 6))), fields{"status": "applied"})
	if seen := seenAt(t, r.place); seen.Cursor != 2 || seen.Identity != sqliteIdentity || !maps.Equal(seen.Epochs, map[string]int64{"t": 4}) {
		t.Errorf("after the answer, seen.json has %+v", seen)
	}
	restore()
	r.expect(r.ask("commit", after(1, "again")), failedFields("commits_missing"))
	r.commitLocally("local")
	r.commitLocally("local-too")
	r.expect(r.ask("commit", after(3, "again")), failedFields("commits_missing"))
	if report := fmt.Sprint(r.ask("check")); !strings.Contains(report, "commits_missing") {
		t.Errorf("status on a joined host would not name the loss: %s", report)
	}
	if lost, err := CommittedAfter(r.place, 1); err != nil || len(lost) != 1 || lost[0].Host != "laptop" || lost[0].OperationID != "second" || !lost[0].Versioned {
		t.Errorf("the trail has %+v, %v", lost, err)
	}
	require.NoError(t, manifest.Open(r.place).ResetSeen(manifest.Seen{})) // as adopt does
	r.expect(r.ask("commit", after(3, "again")), fields{"status": "applied"})
}

func TestTheServiceLeavesADamagedSeenFile(t *testing.T) {
	t.Parallel()
	r := newServiceRig(t, time.Minute)
	path := filepath.Join(r.place.Migration(), "seen.json")
	require.NoError(t, os.WriteFile(path, []byte("damaged"), 0o600))
	r.expectUnchanged()
	if text, err := os.ReadFile(path); err != nil || string(text) != "damaged" {
		t.Errorf("the file that status has to report became %q, %v", text, err)
	}
}

func TestTheTrailOfTheReleaseBeforeCounts(t *testing.T) {
	place, err := authority.NewPlace(t.TempDir(), "shop")
	require.NoError(t, err)
	require.NoError(t, os.MkdirAll(filepath.Dir(recordPath(place, trailName)), 0o700))
	const lines = `{"at":"2026-01-05T10:00:00Z","host":"laptop","event":"joined"}
{"at":"2026-01-05T10:00:01Z","host":"laptop","event":"commit","operation_id":"a","cursor":191}
{"at":"2026-01-05T10:00:02Z","host":"desk","event":"commit","operation_id":"b","cursor":192}
{"at":"2026-01-05T10:00:03Z","host":"laptop","event":"commit","operation_id":"c","cursor":193}
{"at":"2026-01-05T10:00:04Z","host":"laptop","event":"refused","operation_id":"c","reason":"goal_frozen"}
{"at":"2026-01-05T10:00:05Z","host":"lap`
	require.NoError(t, os.WriteFile(recordPath(place, trailName), []byte(lines), 0o600))
	require.NoError(t, RecordOldTrail(place, sqliteIdentity))
	if seen := seenAt(t, place); seen.Cursor != 192 || seen.Identity != sqliteIdentity {
		t.Errorf("seen.json has %+v", seen)
	}
	// An accepted loss stays accepted, also when the trail grows.
	require.NoError(t, manifest.Open(place).ResetSeen(manifest.Seen{Identity: sqliteIdentity, Cursor: 191}))
	require.NoError(t, (&trail{path: recordPath(place, trailName)}).append(Event{Host: "spare", Event: "joined"}))
	require.NoError(t, RecordOldTrail(place, sqliteIdentity))
	if seen := seenAt(t, place); seen.Cursor != 191 {
		t.Errorf("after adopt, seen.json has %+v", seen)
	}
	if events, err := Trail(place); err != nil || len(events) != 6 || events[4].Versioned || !events[5].Versioned {
		t.Errorf("a trail of both releases: %+v, %v", events, err)
	}
	require.NoError(t, os.WriteFile(recordPath(place, trailName), []byte(`{"schema_version":"loopx_migrate_service_trail_v2","cursor":{}}`+"\n"), 0o600))
	if _, err := Trail(place); err == nil || !strings.Contains(err.Error(), "newer release") {
		t.Errorf("a newer trail: %v", err)
	}
}

// joined is a host with a link to the service, and the relay of its agents.
func (r *serviceRig) joined() (place authority.Place, relay func(method string, changes ...fields)) {
	place, err := authority.NewPlace(r.TempDir(), "shop")
	require.NoError(r.T, err)
	require.NoError(r.T, os.MkdirAll(filepath.Dir(place.Selector()), 0o700))
	require.NoError(r.T, fence.Select(place, fence.Selection{Provider: authority.KindPostgreSQL, GoalID: "shop", TenantID: ServiceTenant, StoreIdentity: r.alias()}))
	require.NoError(r.T, Link{Endpoint: r.Endpoint, Token: r.token, Alias: r.alias()}.Save(place))
	return place, func(method string, changes ...fields) {
		require.Contains(r.T, r.relay(place, method, changes...), `"applied"`)
	}
}

// relay returns the answer to an agent's call on a joined host.
func (r *serviceRig) relay(place authority.Place, method string, changes ...fields) string {
	line, err := io.ReadAll(r.body(method, changes...))
	require.NoError(r.T, err)
	call, err := parseRequest(line)
	require.NoError(r.T, err)
	var answer strings.Builder
	require.NoError(r.T, newServer(Config{}).relayToService(r.Context(), &answer, place, call))
	return answer.String()
}

func TestAJoinedHostKeepsACommitThatTheServiceLost(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := newServiceRig(t, time.Minute)
	place, relay := r.joined()
	stores := Linked(stores.Opener{}, place)
	missing := func() authority.Cursor {
		seen := seenAt(t, place)
		ref := driver.Ref{Kind: authority.KindPostgreSQL, Goal: "shop", Tenant: ServiceTenant, Marked: seen.Cursor}
		now, err := stores.Glance(t.Context(), ref)
		require.NoError(t, err)
		n, _, err := storeops.CountMissingCommits(t.Context(), &storeops.Goal{Place: place, Stores: stores}, ref, now, seen)
		require.NoError(t, err)
		return n
	}
	restore := r.snapshot()
	relay("commit", nextStateFields(fields{}, lease("ana", 4, 6)))
	r.commitLocally("local")
	if seen := seenAt(t, place); missing() != 0 || seen.Cursor != 2 || seen.Epochs["t"] != 4 {
		t.Fatalf("a sound service lacks %d commits of %+v", missing(), seen)
	}
	restore()
	require.NoError(t, os.Remove(filepath.Join(r.place.Migration(), "seen.json"))) // the whole machine was restored
	for cursor := 1; cursor < 4; cursor++ {
		if missing() != 1 {
			t.Errorf("at cursor %d the loss is not noticed", cursor)
		}
		for _, method := range []string{"load", "receipt", "commit"} {
			require.Contains(t, r.relay(place, method, after(cursor, "refused")), "commits_missing", method)
		}
		r.commitLocally(fmt.Sprint("later-", cursor))
		recordSeenCursor(t.Context(), place, stores.(linkedStores).client, authority.Cursor(cursor+1))
	}
	require.NoError(t, manifest.Open(place).ResetSeen(manifest.Seen{}))
	recordSeenCursor(t.Context(), place, stores.(linkedStores).client, 4)
	if seen := seenAt(t, place); missing() != 0 || seen.Cursor != 4 {
		t.Errorf("after adopt, %d commits of %+v are missing", missing(), seen)
	}
	require.Contains(t, r.relay(place, "load"), `"loaded"`)
	relay("commit", after(4, "after-adopt"))
	linked, err := stores.Open(t.Context(), driver.Ref{Kind: authority.KindPostgreSQL, Goal: "shop", Tenant: ServiceTenant})
	require.NoError(t, err)
	_, err = linked.Commit(t.Context(), authority.CommitRequest{OperationID: "upgrade-head"})
	expectRefusal(t, "led_elsewhere", err)
}

// The background poll and the relay record the same commit, and only the relay knows its lease epochs.
func TestAJoinedHostKeepsTheEpochsOfItsOwnCommit(t *testing.T) {
	t.Parallel()
	for name, interleave := range map[string]func(poll func(meanwhile func()), relay func(answers bool)){
		"the relay overtakes the poll":     func(poll func(func()), relay func(bool)) { poll(func() { relay(true) }) },
		"the service stops after the poll": func(poll func(func()), relay func(bool)) { poll(func() {}); relay(false) },
	} {
		t.Run(name, func(t *testing.T) {
			r := newServiceRig(t, time.Minute)
			place, _ := r.joined()
			service := Linked(stores.Opener{}, place).(linkedStores).client
			recordSeenCursor(t.Context(), place, service, 1)
			r.commitLocally("leases")
			commit := manifest.Seen{Identity: r.alias(), Cursor: 2, Mark: OperationMark("leases")}

			interleave(func(meanwhile func()) {
				slow := *service
				slow.send = func(ctx context.Context, request []byte) ([]byte, error) {
					meanwhile()
					return service.send(ctx, request)
				}
				recordSeenCommit(t.Context(), place, &slow, commit)
			}, func(answers bool) {
				relayed, c := commit, *service
				if !answers {
					c.send = func(context.Context, []byte) ([]byte, error) { return nil, io.ErrUnexpectedEOF }
				}
				relayed.Epochs = map[string]int64{"t": 4}
				recordSeenCommit(t.Context(), place, &c, relayed)
			})
			if seen := seenAt(t, place); seen.Cursor != 2 || seen.Mark != commit.Mark || seen.Epochs["t"] != 4 {
				t.Errorf("the host remembers %+v", seen)
			}
		})
	}
}

func TestGatewaysOfOneHostKeepEachOthersEpochs(t *testing.T) {
	t.Parallel()
	r := newServiceRig(t, time.Minute)
	place, _ := r.joined()
	merged := make(chan error)
	require.NoError(t, manifest.Open(place).UpdateSeen(func(manifest.Seen) manifest.Seen {
		go func() {
			merged <- mergeSeenCommit(place, manifest.Seen{Identity: r.alias(), Cursor: 2, Epochs: map[string]int64{"ours": 1}})
		}()
		time.Sleep(100 * time.Millisecond) // a merge that ignores the lock is then overwritten
		return manifest.Seen{Identity: r.alias(), Cursor: 3, Epochs: map[string]int64{"theirs": 2}}
	}))
	require.NoError(t, <-merged)
	if seen := seenAt(t, place); seen.Cursor != 3 || !maps.Equal(seen.Epochs, map[string]int64{"ours": 1, "theirs": 2}) {
		t.Errorf("the host remembers %+v", seen)
	}
}
