//go:build unix

package gateway

import (
	"bytes"
	"context"
	"crypto/rand"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"log/slog"
	"maps"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/internal/goal/storeops"
	"github.com/loopx-project/loopx-migrate/internal/goal/stores"
	"github.com/loopx-project/loopx-migrate/internal/store/driver"
	"github.com/loopx-project/loopx-migrate/internal/system/lockfile"
)

// serviceRig is a service for the Goals "shop" and "other" in SQLite, each with the agent ana and one commit.
type serviceRig struct {
	rig
	Endpoint
	root, token string
	loopx       string // the program of the serving host's LoopX, which does not exist at first
	log         *os.File
	secrets     []string
}

const sqliteIdentity = "sqlite:0123456789abcdef0123456789abcdef"

func newServiceRig(t *testing.T, timeout time.Duration) *serviceRig {
	t.Helper()
	r := &serviceRig{rig: rig{T: t}, root: t.TempDir(), loopx: filepath.Join(t.TempDir(), "loopx")}
	require.NoError(t, os.WriteFile(filepath.Join(r.root, "registry.json"), []byte(`{"goals": [{"id": "other"},
		{"id": "shop", "coordination": {"registered_agents": ["ana"]}}]}`), 0o600))
	for _, goal := range []string{"other", "shop"} {
		r.place = r.placeOf(goal)
		for _, dir := range []string{r.place.SQLiteDir(), r.place.Transition()} {
			require.NoError(t, os.MkdirAll(dir, 0o700))
		}
		ref := (&storeops.Goal{Place: r.place}).Ref(authority.KindSQLite, driver.AccessWrite)
		ref.Identity = sqliteIdentity
		db, err := stores.Opener{}.Begin(t.Context(), ref)
		require.NoError(t, err)
		_, err = db.Commit(t.Context(), authority.CommitRequest{OperationID: "first", Events: []byte("[]"), Receipts: []byte("[]"),
			Projection: []byte(`{"todos": [{"todo_id": "t"}], "leases": [{"todo_id": "t", "owner": "ana", "status": "active", "lease_epoch": 3, "version": 5}]}`)})
		require.NoError(t, errors.Join(err, db.Close(), r.writeSelector(sqliteIdentity), fence.ColdImport{OperationID: "import"}.Engage(r.place)))
	}
	certificate, err := Certificate(r.root, "", "")
	require.NoError(t, err)
	listener, err := ListenTCP("127.0.0.1:0")
	require.NoError(t, err)
	r.Endpoint = Endpoint{listener.Addr().String(), publicKeyDigest(certificate.Leaf)}
	r.log, err = os.Create(filepath.Join(r.root, "log"))
	require.NoError(t, err)
	t.Cleanup(r.expectNoStoredSecret)
	t.Cleanup(runInBackground(context.Background(), func(ctx context.Context) {
		log := slog.New(slog.NewTextHandler(r.log, &slog.HandlerOptions{Level: slog.LevelDebug}))
		config := Config{Stores: stores.Opener{}, Root: r.root, LoopX: r.loopx, Timeout: timeout, Log: log}
		if err := ServeTLS(ctx, listener, certificate, config); err != nil {
			t.Error(err)
		}
	}))
	t.Cleanup(r.transport().CloseIdleConnections)
	r.token = r.join("shop", "laptop")
	return r
}

func (r *serviceRig) placeOf(goal string) authority.Place {
	place, err := authority.NewPlace(r.root, goal)
	require.NoError(r.T, err)
	return place
}

func (r *serviceRig) writeSelector(identity authority.Identity) error {
	return fence.Select(r.place, fence.Selection{Provider: authority.KindSQLite, GoalID: r.place.GoalID(), StoreIdentity: identity})
}

func (r *serviceRig) expectNoStoredSecret() {
	require.NoError(r.T, filepath.WalkDir(r.root, func(path string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() {
			return err
		}
		text, err := os.ReadFile(path)
		if slices.ContainsFunc(r.secrets, func(secret string) bool { return bytes.Contains(text, []byte(secret)) }) {
			r.Errorf("%s holds a secret", path)
		}
		return err
	}))
}

func (r *serviceRig) update(goal string, change func(*Hosts) error) {
	require.NoError(r.T, UpdateHosts(r.Context(), r.placeOf(goal), time.Minute, change))
}

func (r *serviceRig) invite(goal, name string, lifetime time.Duration) Invitation {
	i := Invitation{Endpoint: r.Endpoint, GoalID: goal}
	r.update(goal, func(h *Hosts) (err error) {
		h.Registry = filepath.Join(r.root, "registry.json")
		i.Secret, err = h.Invite(Host{Name: name}, lifetime)
		return err
	})
	r.secrets = append(r.secrets, i.Secret)
	return i
}

func (r *serviceRig) join(goal, name string) string {
	token := rand.Text()
	require.NoError(r.T, r.invite(goal, name, time.Hour).Redeem(r.Context(), token))
	r.secrets = append(r.secrets, token)
	return token
}

func (r *serviceRig) alias() authority.Identity {
	hosts, err := LoadHosts(r.place)
	require.NoError(r.T, err)
	return hosts.Alias
}

// body is a request for "shop". As a commit it follows the first one and renews ana's lease.
func (r *serviceRig) body(method string, changes ...fields) io.Reader {
	request := fields{"protocol": 1, "method": method, "goal_id": "shop", "tenant_id": ServiceTenant, "store_identity": r.alias(),
		"expected_provider_revision": sqliteIdentity + ":1", "operation_id": "second", "events": []any{}, "receipts": []any{}}
	for _, change := range append([]fields{nextStateFields(fields{}, lease("ana", 3, 6))}, changes...) {
		maps.Copy(request, change)
	}
	text, err := json.Marshal(request)
	require.NoError(r.T, err)
	return bytes.NewReader(text)
}

func lease(owner string, epoch, version int) fields {
	return fields{"todo_id": "t", "owner": owner, "status": "active", "lease_epoch": epoch, "version": version}
}

func nextStateFields(todo fields, leases ...any) fields {
	todo["todo_id"] = "t"
	return fields{"next_projection": fields{"todos": []any{todo}, "leases": append([]any{}, leases...)}}
}

func (r *serviceRig) post(path, secret string, skew time.Duration, body io.Reader) fields {
	r.Helper()
	response, err := r.transport().RoundTrip(r.newRequest(path, secret, skew, body))
	require.NoError(r.T, err)
	defer response.Body.Close()
	return r.readAnswer(response.Body)
}

func (r *serviceRig) newRequest(path, secret string, skew time.Duration, body io.Reader) *http.Request {
	r.Helper()
	request, err := http.NewRequestWithContext(r.Context(), http.MethodPost, "https://"+r.Address+path, body)
	require.NoError(r.T, err)
	request.Header.Set("Authorization", "Bearer "+secret)
	request.Header.Set(timeHeader, strconv.FormatInt(time.Now().Add(skew).UnixMilli(), 10))
	return request
}

func (r *serviceRig) readAnswer(body io.Reader) (answer fields) {
	r.Helper()
	require.NoError(r.T, json.NewDecoder(body).Decode(&answer))
	return answer
}

const shopCall = "/v1/goals/shop/call"

func (r *serviceRig) ask(method string, changes ...fields) fields {
	r.Helper()
	return r.post(shopCall, r.token, 0, r.body(method, changes...))
}

// expectUnchanged also shows that the refused commits were otherwise good.
func (r *serviceRig) expectUnchanged() {
	r.Helper()
	r.expect(r.ask("load"), fields{"cursor": "1"})
	r.expect(r.ask("commit"), fields{"status": "applied", "cursor": "2"})
}

func (r *serviceRig) expectTrail(want ...string) {
	r.Helper()
	events, err := Trail(r.place)
	require.NoError(r.T, err)
	var got []string
	for _, e := range events {
		got = append(got, strings.Join(strings.Fields(fmt.Sprint(e.Host, " ", e.Event, " ", e.Reason, " ", e.OperationID)), " "))
	}
	if !slices.Equal(got, want) {
		r.Errorf("the trail is %q, want %q", got, want)
	}
}

// openRawRequest opens a connection that has sent the head of a call.
func (r *serviceRig) openRawRequest(token string, length int) net.Conn {
	conn, err := tls.Dial("tcp", r.Address, r.transport().TLSClientConfig)
	require.NoError(r.T, err)
	r.Cleanup(func() { _ = conn.Close() })
	_, err = fmt.Fprintf(conn, "POST %s HTTP/1.1\r\nHost: x\r\nAuthorization: Bearer %s\r\n%s: %d\r\nContent-Length: %d\r\n\r\n{",
		shopCall, token, timeHeader, time.Now().UnixMilli(), length)
	require.NoError(r.T, err)
	return conn
}

// readLastAnswer is what the service sends before it closes a connection.
func (r *serviceRig) readLastAnswer(conn net.Conn) string {
	r.Helper()
	require.NoError(r.T, conn.SetReadDeadline(time.Now().Add(time.Minute)))
	text, err := io.ReadAll(conn)
	if os.IsTimeout(err) {
		r.Error("the connection stays open")
	}
	return string(text)
}

func TestAnInvitationWorksOnce(t *testing.T) {
	t.Parallel()
	r := newServiceRig(t, time.Minute)
	replaced, i := r.invite("shop", "desk", time.Hour), r.invite("shop", "desk", time.Hour)
	expired, revoked, misdirected := r.invite("shop", "late", time.Nanosecond), r.invite("shop", "gone", time.Hour), r.invite("other", "desk", time.Hour)
	r.update("shop", func(h *Hosts) error { h.Named("gone").RevokedAt = time.Now(); return nil })
	misdirected.GoalID = "shop"
	r.expect(r.post("/v1/goals/shop/join", i.Secret, time.Hour, nil), failedFields("clock_skew"))
	r.expect(r.post("/v1/goals/shop/join", i.Secret, 0, nil), failedFields("gateway_request_invalid"))
	r.expect(r.post(shopCall, i.Secret, 0, r.body("commit")), failedFields("token_refused"))
	if d, err := i.Preview(t.Context()); err != nil || d.Host != "desk" || !slices.Equal(d.Agents, []string{"ana"}) || d.Store != authority.KindSQLite {
		t.Errorf("the preview is %+v, %v", d, err)
	}
	var racing sync.WaitGroup
	tokens := make([]string, 8)
	for n := range tokens {
		racing.Go(func() {
			if token := rand.Text(); i.Redeem(t.Context(), token) == nil {
				tokens[n] = token
			}
		})
	}
	racing.Wait()
	if tokens = slices.DeleteFunc(tokens, func(token string) bool { return token == "" }); len(tokens) != 1 {
		t.Fatalf("one invitation gave %d tokens", len(tokens))
	}
	for _, void := range []Invitation{i, replaced, expired, revoked, misdirected, {r.Endpoint, "shop", tokens[0]}} {
		_, err := void.Preview(t.Context())
		expectRefusal(t, "invitation_invalid", err)
		err = void.Redeem(t.Context(), "token")
		expectRefusal(t, "invitation_invalid", err)
	}
	r.token = tokens[0]
	r.expectUnchanged()
}

func TestOnlyAValidTokenIsServed(t *testing.T) {
	t.Parallel()
	r := newServiceRig(t, time.Minute)
	revoked := r.join("shop", "stolen")
	r.expect(r.post(shopCall, revoked, 0, r.body("load")), fields{"status": "loaded"})
	r.update("shop", func(h *Hosts) error { h.Named("stolen").RevokedAt = time.Now(); return nil })
	for _, token := range []string{revoked, r.join("other", "laptop"), "", "guess"} {
		for _, method := range []string{"load", "commit"} {
			r.expect(r.post(shopCall, token, 0, r.body(method)), failedFields("token_refused"))
		}
	}
	r.expect(r.post("/v1/goals/absent/call", r.token, 0, r.body("load")), failedFields("token_refused"))
	r.expect(r.ask("load", fields{"goal_id": "other"}), failedFields("gateway_goal_not_served"))
	r.expectUnchanged()
	r.expectTrail("laptop joined", "stolen joined", "stolen refused token_refused", "laptop refused gateway_goal_not_served", "laptop commit second")
}

func TestAnotherCertificateGetsNoSecret(t *testing.T) {
	t.Parallel()
	r := newServiceRig(t, time.Minute)
	i := r.invite("shop", "desk", time.Hour)
	var err error
	i.Pin, err = Pin(t.TempDir())
	require.NoError(t, err)
	err = i.Redeem(t.Context(), "token")
	expectRefusal(t, "certificate_mismatch", err)
	r.expectTrail("laptop joined")

	// Invitations follow the certificate that the service was given.
	elsewhere := t.TempDir()
	given, err := Certificate(elsewhere, certificatePath(r.root, selfSignedName), certificatePath(r.root, selfSignedName))
	require.NoError(t, err)
	_, err = Publish(t.Context(), elsewhere, given)
	require.NoError(t, err)
	i.Pin, err = Pin(elsewhere)
	require.NoError(t, err)
	err = i.Redeem(t.Context(), "token")
	require.NoError(t, err)
}

func TestTheServiceRefusesBadCommits(t *testing.T) {
	t.Parallel()
	r := newServiceRig(t, time.Minute)
	for _, skew := range []time.Duration{20 * time.Minute, -31 * time.Second} {
		r.expect(r.post(shopCall, r.token, skew, r.body("commit")), failedFields("clock_skew"))
		r.expect(r.post(shopCall, r.token, skew, r.body("load")), fields{"status": "loaded"})
		if report := fmt.Sprint(r.post(shopCall, r.token, skew, r.body("check"))); !strings.Contains(report, "clock_skew") {
			t.Errorf("status would not name the clock: %s", report)
		}
	}
	for code, changes := range map[string][]fields{
		"lease_epoch_fell": {nextStateFields(fields{}, lease("ana", 2, 6)), nextStateFields(fields{}, lease("ana", 3, 4)), nextStateFields(fields{})},
		"agent_not_listed": {nextStateFields(fields{}, lease("eve", 4, 6)), nextStateFields(fields{"claimed_by": "eve"}, lease("ana", 3, 5))},
		"invalid_commit_request": {{"next_projection": nil}, {"next_projection": fields{"todos": []any{}, "leases": 7}}, {"events": "none"},
			nextStateFields(fields{}, lease("ana", 1, 1), lease("ana", 3, 6))},
		"gateway_request_invalid": {{"protocol": 2}, {"method": "fence"}},
		"gateway_goal_not_served": {{"store_identity": identity}, {"tenant_id": "acme"}},
	} {
		for _, change := range changes {
			r.expect(r.ask("commit", change), failedFields(code))
		}
	}
	for _, text := range []string{"", "[]", `{"protocol":1,`, "\xff", strings.Repeat("[", 1<<16)} {
		r.expect(r.post(shopCall, r.token, 0, strings.NewReader(text)), failedFields("gateway_request_invalid"))
	}
	for _, path := range []string{"/", "/v1/goals/../call", "/v1/goals/..%2Fshop/call", "/v2/goals/shop/call", "/v1/goals/shop/cutover"} {
		r.expect(r.post(path, r.token, 0, r.body("commit")), failedFields("gateway_request_invalid"))
	}
	if said := r.readLastAnswer(r.openRawRequest(r.token, maxRequest+1)); !strings.Contains(said, "gateway_request_too_large") {
		t.Errorf("an oversized request got %q", said)
	}
	r.expect(r.ask("commit", fields{"expected_provider_revision": identity + ":1"}), // from before a move
		fields{"status": "conflict", "conflict_kind": "provider_revision_mismatch", "current_provider_revision": sqliteIdentity + ":1"})
	r.expectUnchanged()
	r.expect(r.ask("commit", nextStateFields(fields{"archive_state": "archive"}), fields{"expected_provider_revision": sqliteIdentity + ":2", "operation_id": "third"}), fields{"status": "applied"})
}

func TestSlowRequestsEnd(t *testing.T) {
	t.Parallel()
	r := newServiceRig(t, 5*time.Second) // joining and each handshake must fit, also on a busy machine
	silent, err := net.Dial("tcp", r.Address)
	require.NoError(t, err)
	defer silent.Close()
	slow, stranger := r.openRawRequest(r.token, 100), r.openRawRequest("guess", 100)
	r.readLastAnswer(silent)
	if said := r.readLastAnswer(slow) + r.readLastAnswer(stranger); !strings.Contains(said, "did not arrive") || !strings.Contains(said, "token_refused") {
		t.Errorf("slow requests got %q", said)
	}
	r.expectTrail("laptop joined", "laptop refused gateway_request_invalid")
}

func TestOneHostOrStrangersCannotStarveAnother(t *testing.T) {
	t.Parallel()
	r := newServiceRig(t, 10*time.Minute)
	greedy := r.join("shop", "greedy")
	for range 2 * maxCalls {
		r.openRawRequest(greedy, 100)
	}
	laptop := r.holdConnection() // the strangers have its address, so it could not connect again
	r.expect(laptop.ask(r.token, "load"), fields{"cursor": "1"})
	closed := make(chan struct{}, maxUnauthenticatedPerAddress+1)
	for range cap(closed) {
		conn, err := net.Dial("tcp", r.Address)
		require.NoError(t, err)
		defer conn.Close()
		go func() {
			_, _ = io.Copy(io.Discard, conn)
			closed <- struct{}{}
		}()
	}
	select {
	case <-closed: // not always the last: the greedy host's connections count as strangers until they are read
	case <-time.After(time.Minute):
		t.Error("all connections of the strangers stay open")
	}
	r.expect(laptop.ask(r.token, "load"), fields{"cursor": "1"})
	r.expect(laptop.ask(r.token, "commit"), fields{"status": "applied", "cursor": "2"})
}

func TestARemoteCommitWaitsForLoopXAndThenReadsTheSelector(t *testing.T) {
	t.Parallel()
	r := newServiceRig(t, time.Minute)
	require.NoError(t, os.MkdirAll(r.place.ShadowManagement(), 0o700))
	lock, err := lockfile.AcquireMarker(t.Context(), r.place.MaintenanceLock(), 0)
	require.NoError(t, err)
	answered := make(chan fields, 1)
	go func() { answered <- r.ask("commit") }()
	time.Sleep(200 * time.Millisecond)
	r.expect(r.ask("load"), fields{"cursor": "1"})
	require.NoError(t, errors.Join(fence.Freeze(r.place, fence.Frozen{MigrationID: "mig", FenceID: "fence"}), lock.Release()))
	r.expect(<-answered, failedFields("goal_frozen"))
	r.expect(r.ask("receipt"), failedFields("goal_frozen"))

	require.NoError(t, r.writeSelector("sqlite:ffffffffffffffffffffffffffffffff"))
	if answer := r.ask("load"); answer["status"] != "failed" {
		t.Errorf("a store of another identity is served: %v", answer)
	}
	require.NoError(t, errors.Join(r.writeSelector(sqliteIdentity), os.Rename(r.place.Database(), r.place.Database()+".away")))
	r.expect(r.ask("receipt"), failedFields("gateway_goal_not_served")) // not "missing", which would prove that nothing was written
	r.expect(r.ask("commit"), failedFields("gateway_goal_not_served"))
	require.NoError(t, os.Rename(r.place.Database()+".away", r.place.Database()))
	r.expectUnchanged()
}

func TestAJoinedHostRelays(t *testing.T) {
	t.Parallel()
	service := newServiceRig(t, time.Minute)
	r := &rig{T: t}
	var err error
	r.place, err = authority.NewPlace(t.TempDir(), "shop")
	require.NoError(t, err)
	require.NoError(t, os.MkdirAll(filepath.Dir(r.place.Selector()), 0o700))
	require.NoError(t, fence.Select(r.place, fence.Selection{Provider: authority.KindPostgreSQL, GoalID: "shop", TenantID: ServiceTenant, StoreIdentity: service.alias()}))
	r.serve("", time.Minute)
	call := func(method string) fields {
		line, err := io.ReadAll(service.body(method))
		require.NoError(t, err)
		return r.send(string(line))
	}
	r.expect(call("load"), failedFields("service_file_unusable"))
	link := Link{Endpoint: service.Endpoint, Token: service.token}
	require.NoError(t, link.Save(r.place))
	r.expect(call("commit"), fields{"status": "applied", "provider_revision": sqliteIdentity + ":2"})
	r.expect(call("receipt"), fields{"status": "found", "cursor": "2"})

	// This one has the service's key, reads a request and does not answer.
	certificate, err := Certificate(service.root, "", "")
	require.NoError(t, err)
	mute, err := tls.Listen("tcp", "127.0.0.1:0", &tls.Config{Certificates: []tls.Certificate{certificate}})
	require.NoError(t, err)
	go func() {
		for conn, err := mute.Accept(); err == nil; conn, err = mute.Accept() {
			_, _ = conn.Read(make([]byte, 1))
			_ = conn.Close()
		}
	}()
	link.Address = mute.Addr().String()
	require.NoError(t, link.Save(r.place))
	r.expect(call("commit"), fields{"status": "ambiguous", "reason_code": "commit_outcome_unknown"})
	require.NoError(t, mute.Close())
	r.expect(call("commit"), failedFields("gateway_unreachable"))
	r.expect(call("load"), fields{"status": "unavailable", "reason_code": "gateway_unreachable"})
}

func TestMalformedInvitations(t *testing.T) {
	good := Invitation{Endpoint{"desk.example:7420", authority.DigestOf(nil)}, "shop", "SECRET"}
	word, err := good.Encode()
	require.NoError(t, err)
	if got, err := ParseInvitation(" \"" + word + "\"\r\n"); err != nil || got != good {
		t.Errorf("read back as %+v, %v", got, err)
	}
	wrapped := regexp.MustCompile(`.{1,72}`).FindAllString(word, -1)
	for _, pasted := range []string{strings.Join(wrapped, "\r\n"), "> " + strings.Join(wrapped, "\n> ") + "\n>\n> Best wishes", "Here it is: " + word + ". Have fun",
		"```\n" + word + "\n```", word + "\u00a0x", word + " ab", word + " abc", "loopx-\n" + word[6:], word[:90] + "\nOnce more:\n" + word,
		"\xff\xfe" + strings.Join(strings.Split(word+"\r\n", ""), "\x00")} {
		if got, err := ParseInvitation(pasted); err != nil || got != good {
			t.Errorf("%q is read as %+v, %v", pasted, got, err)
		}
	}
	bad := []string{"", "hello", word[:len(word)-1], word[:len(word)-5], word[len(invitationPrefix):]}
	for _, address := range []string{"", "desk", "desk:0", "desk:65536", ":7420", "0.0.0.0:1", "[::]:1", "a/b:1", "a@b:1", "a b:1"} {
		bad = append(bad, encoded(t, Invitation{Endpoint{address, good.Pin}, "shop", "SECRET"}))
	}
	for _, word := range append(bad, encoded(t, Invitation{good.Endpoint, "../shop", "SECRET"}), encoded(t, Invitation{good.Endpoint, "shop", "A\r\nB"})) {
		_, err := ParseInvitation(word)
		expectRefusal(t, "invitation_invalid", err)
	}
}

func encoded(t *testing.T, i Invitation) string {
	word, err := i.Encode()
	require.NoError(t, err)
	return word
}

func TestALoopbackGatewayNeedsItsKey(t *testing.T) {
	t.Parallel()
	path := filepath.Join(t.TempDir(), "a"+portSuffix)
	listener, err := listenLoopback(path)
	require.NoError(t, err)
	defer runInBackground(t.Context(), func(ctx context.Context) { _ = Serve(ctx, listener, Config{}) })()
	conn, err := dialLoopback(t.Context(), path)
	require.NoError(t, errors.Join(err, conn.Close()))
	stranger, err := net.Dial("tcp", listener.Addr().String())
	require.NoError(t, err)
	defer stranger.Close()
	_, err = io.WriteString(stranger, strings.Repeat("A", 26))
	require.NoError(t, err)
	if said, _ := io.ReadAll(stranger); len(said) > 0 {
		t.Errorf("a peer without the key got %q", said)
	}
}

func TestSecretsStayPrivateInAnOpenRuntimeRoot(t *testing.T) {
	root := t.TempDir()
	require.NoError(t, os.Chmod(root, 0o777))
	place, err := authority.NewPlace(root, "shop")
	require.NoError(t, err)
	_, err = Certificate(root, "", "")
	require.NoError(t, errors.Join(err, Link{}.SavePending(place), Link{}.Save(place)))
	for _, path := range []string{certificatePath(root, selfSignedName), recordPath(place, pendingName), LinkPath(place)} {
		info, err := os.Stat(path)
		if require.NoError(t, err); info.Mode().Perm() != 0o600 {
			t.Errorf("%s has the mode %v", path, info.Mode())
		}
	}
}
