//go:build unix

package gateway

import (
	"bytes"
	"context"
	"errors"
	"io"
	"io/fs"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/internal/format/validation"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
)

func TestHostsOfANewerReleaseAreNeitherServedNorOverwritten(t *testing.T) {
	t.Parallel()
	r := newServiceRig(t, time.Minute)
	path, commit := recordPath(r.place, hostsName), r.body("commit")
	text, err := os.ReadFile(path)
	require.NoError(t, err)
	newer := bytes.Replace(text, []byte(hostsSchema), []byte("loopx_migrate_service_hosts_v99"), 1)
	require.NoError(t, os.WriteFile(path, newer, 0o600))

	err = UpdateHosts(t.Context(), r.place, time.Minute, func(*Hosts) error { return nil })
	if now, _ := os.ReadFile(path); err == nil || !strings.Contains(err.Error(), "newer release") || !bytes.Equal(now, newer) {
		t.Errorf("got %v, and the record is\n%s", err, now)
	}
	expectRefusal(t, "service_file_unusable", err)
	r.expect(r.post(shopCall, r.token, 0, commit), fields{"status": "failed"})
	require.NoError(t, os.WriteFile(path, text, 0o600))
	r.expectUnchanged()
}

func TestValidationCommandsThatCannotBeKeptAreRefused(t *testing.T) {
	t.Parallel()
	r := newServiceRig(t, time.Minute)
	command, path := shellCommand("make check"), recordPath(r.place, offeredName)
	r.expect(r.ask("commit", withValidatedTodo(command)), fields{"status": "applied"})
	offered := []validation.Command{command}
	for _, malformed := range []fields{{"offered": offered}, {"offered": offered, "wanted": "all"}, {"offered": "make check", "wanted": []any{}}} {
		r.expect(r.ask("validations", malformed), failedFields("gateway_request_invalid"))
	}
	if _, err := os.Lstat(path); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("a malformed request was recorded: %v", err)
	}
	require.NoError(t, os.MkdirAll(filepath.Join(path, "in the way"), 0o700))
	r.expect(r.ask("validations", fields{"offered": offered, "wanted": []any{}}), failedFields("service_file_unusable"))
}

// A proxy with the service's key may answer for it, and may have passed the request on.
func TestAnswerOfAnotherContentTypeIsNotBelieved(t *testing.T) {
	t.Parallel()
	proxy := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "text/html")
		_, _ = io.WriteString(w, `{"status": "applied"}`)
	}))
	defer proxy.Close()
	e := Endpoint{proxy.Listener.Addr().String(), publicKeyDigest(proxy.Certificate())}
	answer, sent, err := e.postAndRead(t.Context(), "shop", endpointCall, "token", []byte("{}"), time.Minute)
	if expectRefusal(t, "gateway_unreachable", err); answer != nil || !sent {
		t.Errorf("the answer is %q; sent: %t", answer, sent)
	}
}

// The root's own key may not be the one that the service presents.
func TestDamagedCertificateGivesNoPin(t *testing.T) {
	t.Parallel()
	for _, damaged := range [][]byte{nil, certificatePEM([]byte("not DER"))} {
		root := t.TempDir()
		path := certificatePath(root, publishedCertificateName)
		require.NoError(t, errors.Join(os.Mkdir(filepath.Dir(path), 0o700), os.WriteFile(path, damaged, 0o600)))
		before := fixture.TreeHash(t, root)
		_, err := Pin(root)
		expectRefusal(t, "service_file_unusable", err)
		fixture.Unchanged(t, root, before)
	}
}

func TestGatewayOpensNoStoreBehindADamagedSelector(t *testing.T) {
	t.Parallel()
	place, err := authority.NewPlace(t.TempDir(), "shop")
	require.NoError(t, err)
	require.NoError(t, errors.Join(os.MkdirAll(filepath.Dir(place.Selector()), 0o700), os.WriteFile(place.Selector(), []byte("{"), 0o600)))
	_, _, err = newServer(Config{}).authorize(request{root: place.Root(), goal: "shop", tenant: "acme", identity: identity})
	if expectRefusal(t, "gateway_goal_not_served", err); err != nil && !strings.Contains(err.Error(), "cannot use its selector") {
		t.Errorf("got %v", err)
	}
}

func TestHostWithALeftoverLinkDoesNotFollow(t *testing.T) {
	t.Parallel()
	f := newServiceRig(t, time.Minute).newFollower("bench")
	require.NoError(t, fence.Select(f.place, fence.Selection{Provider: authority.KindSQLite, GoalID: "shop", StoreIdentity: sqliteIdentity}))
	if _, err := openJoinedGoal(f.place); !errors.Is(err, errChanged) {
		t.Errorf("got %v", err)
	}
}

func TestRefreshWritesNoStateFileThatLoopXHasLocked(t *testing.T) {
	t.Parallel()
	f := newServiceRig(t, time.Minute).newFollower("bench")
	head := authority.Head{Cursor: 1, Revision: identity + ":1", Projection: fixture.Canonical(map[string]any{
		"leases": []any{}, "todos": []any{map[string]any{"todo_id": "todo_work", "role": "agent", "text": "Work", "status": "open", "done": false, "archive_state": "active"}}})}
	load := func(context.Context) (authority.Head, error) { return head, nil }
	held, err := fence.Lock(t.Context(), f.place, fence.LockRequest{StateFile: f.state, Wait: time.Minute})
	require.NoError(t, err)
	ctx, cancel := context.WithTimeout(t.Context(), 50*time.Millisecond)
	defer cancel()
	if _, err := refreshStateFile(ctx, f.place, f.registry, load); !errors.Is(err, errChanged) || f.has(f.state, "todo_work") {
		t.Errorf("got %v, or the state file was written", err)
	}
	require.NoError(t, held.Release())
	if _, err := refreshStateFile(t.Context(), f.place, f.registry, load); err != nil || !f.has(f.state, "todo_work") {
		t.Error("the state file is not written without the lock either")
	}
}
