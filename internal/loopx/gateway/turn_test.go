//go:build unix

package gateway

import (
	"bytes"
	"encoding/json"
	"errors"
	"net"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/internal/canonical"
	"github.com/loopx-project/loopx-migrate/internal/goal/transferlog"
	"github.com/loopx-project/loopx-migrate/internal/loopx/decisions"
	"github.com/loopx-project/loopx-migrate/internal/system/lockfile"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// asksForTurn asks as the hook does, for a LoopX that read the registry at readAt. It returns the refusal, or "".
func (f follower) asksForTurn(c Config, readAt time.Time) string {
	f.Helper()
	var out bytes.Buffer
	require.NoError(f.T, newServer(c).confirmAgentTurn(f.Context(), &out, f.place,
		request{method: "describe", root: f.place.Root(), arguments: canonical.Map{argTurn: []byte(strconv.FormatInt(readAt.UnixMilli(), 10))}}))
	var answer map[string]string
	require.NoError(f.T, json.Unmarshal(out.Bytes(), &answer))
	if answer["status"] == "described" {
		return ""
	}
	return answer["reason_code"] + ": " + answer["reason"]
}

func (f follower) follows() {
	f.Helper()
	require.NoError(f.T, errors.Join(FollowDecisions(f.Context(), f.place.Root(), "shop")...))
}

// now is as LoopX tells it.
func now() time.Time { return time.Now().Truncate(time.Second) }

func put(t *testing.T, path, text string) {
	t.Helper()
	require.NoError(t, errors.Join(os.MkdirAll(filepath.Dir(path), 0o700), os.RemoveAll(path), os.WriteFile(path, []byte(text), 0o600)))
}

func directoryAt(t *testing.T, path string) {
	t.Helper()
	require.NoError(t, errors.Join(os.RemoveAll(path), os.MkdirAll(path, 0o700)))
}

func holdLock(t *testing.T, target, operation string) {
	t.Helper()
	lock, err := lockfile.AcquireKernel(t.Context(), target, time.Minute, operation)
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, lock.Release()) })
}

func (f follower) relink(change func(*Link)) {
	link, err := LoadLink(f.place)
	require.NoError(f.T, err)
	change(&link)
	require.NoError(f.T, link.Save(f.place))
}

// The rows follow the error paths of withDecisions, served.describe, decisions.Read and Host.Install.
func TestNoTurnWhileTheOwnersStopCannotFollow(t *testing.T) {
	t.Parallel()
	runs := func(root string) string { return filepath.Join(root, "goals", "shop", "runs", "index.jsonl") }
	for name, c := range map[string]struct {
		cause func(*serviceRig, follower)
		says  string
	}{
		"the token is lost":   {func(_ *serviceRig, f follower) { require.NoError(f.T, os.Remove(LinkPath(f.place))) }, "service_file_unusable"},
		"the link is damaged": {func(_ *serviceRig, f follower) { put(f.T, LinkPath(f.place), "{") }, "link.json"},
		"a join is under way": {func(_ *serviceRig, f follower) {
			holdLock(f.T, manifest.Open(f.place).OperatorLock(), "loopx-migrate join")
		}, "gateway_busy"},
		"the service is silent": {func(_ *serviceRig, f follower) {
			silent, err := net.Listen("tcp", "127.0.0.1:0")
			require.NoError(f.T, err)
			f.Cleanup(func() { require.NoError(f.T, silent.Close()) })
			f.relink(func(l *Link) { l.Address = silent.Addr().String() })
		}, "gateway_unreachable"},
		"the service has another key": {func(_ *serviceRig, f follower) { f.relink(func(l *Link) { l.Pin[0]++ }) }, "certificate_mismatch"},
		"the host is revoked": {func(r *serviceRig, _ follower) {
			r.update("shop", func(h *Hosts) error { h.Named("bench").RevokedAt = time.Now(); return nil })
		}, "token_refused"},
		"the Goal is frozen": {func(r *serviceRig, _ follower) {
			require.NoError(r.T, fence.Freeze(r.place, fence.Frozen{MigrationID: "away", FenceID: "fence"}))
		}, "goal_frozen"},
		"the Goal is handed over": {func(r *serviceRig, _ follower) {
			require.NoError(r.T, errors.Join(fence.Freeze(r.place, fence.Frozen{MigrationID: "away", FenceID: "fence"}), (&transferlog.Record{ID: "away"}).Save(manifest.Open(r.place), transferlog.HandedOver)))
		}, "handed_over"},
		"the Goal is back in Markdown":      {func(r *serviceRig, _ follower) { require.NoError(r.T, os.Remove(r.place.WriterFence())) }, "not in a store"},
		"the owner's selector is damaged":   {func(r *serviceRig, _ follower) { put(r.T, r.place.Selector(), "{") }, "cannot use its selector"},
		"the owner's store is missing":      {func(r *serviceRig, _ follower) { require.NoError(r.T, os.Remove(r.place.Database())) }, "missing or was replaced"},
		"the owner's registry is damaged":   {func(r *serviceRig, _ follower) { put(r.T, filepath.Join(r.root, "registry.json"), "{") }, "on the serving host"},
		"the owner's gate cannot be read":   {func(r *serviceRig, _ follower) { directoryAt(r.T, runs(r.root)) }, "the operator gate: it cannot be read on the serving host"},
		"the registry is missing":           {func(_ *serviceRig, f follower) { require.NoError(f.T, os.Remove(f.registry)) }, DecisionsPending},
		"the registry lacks the Goal":       {func(_ *serviceRig, f follower) { put(f.T, f.registry, `{"goals": []}`) }, "has no Goal"},
		"the registry is locked":            {func(_ *serviceRig, f follower) { holdLock(f.T, f.registry, "loopx") }, "the policy: "},
		"the registry cannot be locked":     {func(_ *serviceRig, f follower) { directoryAt(f.T, f.registry+".lock") }, "the policy: "},
		"the machine's registry is damaged": {func(_ *serviceRig, f follower) { put(f.T, filepath.Join(f.place.Root(), "registry.global.json"), "{") }, "the policy: "},
		"the run history cannot be read":    {func(_ *serviceRig, f follower) { directoryAt(f.T, runs(f.place.Root())) }, "the operator gate: "},
		"a later release has written the record": {func(_ *serviceRig, f follower) {
			put(f.T, recordPath(f.place, decisions.RecordName), `{"schema_version": "loopx_migrate_service_followed_v9"}`)
		}, DecisionsPending},
		"another installation hangs": {func(_ *serviceRig, f follower) {
			holdLock(f.T, recordPath(f.place, decisions.RecordName), "loopx-migrate follow")
		}, "lock"},
		"nothing is wrong": {func(*serviceRig, follower) {}, "arrived while the command was running"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := newServiceRig(t, time.Minute)
			f := r.newFollower("bench")
			if f.follows(); f.asksForTurn(Config{}, now()) != "" {
				t.Fatal("before the stop:", f.asksForTurn(Config{}, now()))
			}
			r.setState("stopped")
			c.cause(r, f)
			if refusal := f.asksForTurn(Config{}, now()); refusal == "" || !strings.Contains(refusal, c.says) {
				t.Errorf("want %q, got %q", c.says, refusal)
			}
		})
	}
}

func TestNoTurnOnARegistryThatWasReadBeforeTheStopArrived(t *testing.T) {
	t.Parallel()
	r := newServiceRig(t, time.Minute)
	f := r.newFollower("bench")
	f.follows()
	readAt := now()
	r.setState("stopped")
	f.follows() // as a running gateway does, in the middle of the command
	if refusal := f.asksForTurn(Config{}, readAt); !strings.Contains(refusal, "run it again") {
		t.Errorf("got %q", refusal)
	}
	if refusal := f.asksForTurn(Config{}, now()); refusal != "" {
		t.Errorf("the next command: %s", refusal)
	}
}

func TestTurnsGoOnWhereDecisionsNeedNotFollow(t *testing.T) {
	t.Parallel()
	r := newServiceRig(t, time.Minute)
	f := r.newFollower("bench")
	project := t.TempDir()
	put(t, filepath.Join(project, "STATE.md"), "## Non-Goals\n\n- No paint.\n\n## Agent Todo\n")
	put(t, filepath.Join(r.root, "registry.json"), `{"goals": [{"id": "shop", "repo": `+strconv.Quote(project)+`, "state_file": "STATE.md"}]}`)
	directoryAt(t, f.state)
	if failures := FollowDecisions(t.Context(), f.place.Root(), "shop"); len(failures) != 1 || !strings.Contains(failures[0].Error(), "the prose") {
		t.Fatalf("the prose must fail to follow: %v", failures)
	}
	if refusal := f.asksForTurn(Config{}, now()); refusal != "" {
		t.Errorf("without the prose: %s", refusal)
	}
	r.setState("stopped")
	if refusal := f.asksForTurn(Config{Root: t.TempDir()}, now()); refusal != "" {
		t.Errorf("through another user's gateway: %s", refusal)
	}
	if failures := FollowDecisions(t.Context(), f.place.Root(), "garden"); failures != nil || f.has(f.registry, "stopped") {
		t.Errorf("another Goal's command has followed: %v", failures)
	}
}
