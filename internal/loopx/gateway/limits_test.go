//go:build unix

package gateway

import (
	"bufio"
	"context"
	"crypto/tls"
	"errors"
	"io"
	"net/http"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/internal/store/driver"
	"github.com/loopx-project/loopx-migrate/internal/system/lockfile"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
)

func TestAHostGetsOnlyItsShareOfCalls(t *testing.T) {
	s := newServer(Config{Timeout: time.Hour})
	admitted := func(host string, length int64) func() {
		t.Helper()
		release, err := s.acquireSlotsForCall(t.Context(), host, length)
		require.NoError(t, err)
		return release
	}
	refused := func(host string, length int64) {
		t.Helper()
		ctx, cancel := context.WithTimeout(t.Context(), 20*time.Millisecond)
		defer cancel()
		_, err := s.acquireSlotsForCall(ctx, host, length)
		expectRefusal(t, "gateway_busy", err)
	}
	one := admitted("shop/one", 15<<20)
	refused("shop/one", 15<<20)
	two := admitted("shop/two", -1)
	refused("shop/three", 15<<20)
	one()
	two()
	admitted("shop/three", 15<<20)()
	for _, host := range []string{"shop/one", "shop/two"} {
		for range maxHostCalls {
			admitted(host, 100)
		}
		refused(host, 100)
	}
	refused("shop/three", 100)
}

// heldConnection stays open however slow the machine is. An http.Transport would close it when it is idle, or when its
// own writer is late. The service closes an idle one too, so each call is followed by the beginning of the next.
type heldConnection struct {
	*tls.Conn
	r *serviceRig
}

const beginningOfRequest = "POST "

func (r *serviceRig) holdConnection() heldConnection {
	conn, err := tls.Dial("tcp", r.Address, r.transport().TLSClientConfig)
	require.NoError(r.T, err)
	r.Cleanup(func() { _ = conn.Close() })
	_, err = io.WriteString(conn, beginningOfRequest)
	require.NoError(r.T, err)
	return heldConnection{conn, r}
}

func (c heldConnection) ask(token, method string) fields {
	var request strings.Builder
	require.NoError(c.r.T, c.r.newRequest(shopCall, token, 0, c.r.body(method)).Write(&request))
	_, err := io.WriteString(c, strings.TrimPrefix(request.String(), beginningOfRequest)+beginningOfRequest)
	require.NoError(c.r.T, err)
	response, err := http.ReadResponse(bufio.NewReader(c), nil)
	require.NoError(c.r.T, err)
	defer response.Body.Close()
	return c.r.readAnswer(response.Body)
}

func TestAHostGetsOnlyItsShareOfConnections(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r := newServiceRig(t, time.Hour)
	available := fields{"status": "available"}
	var held []heldConnection
	for n := range maxHostConnections {
		held = append(held, r.holdConnection())
		r.expect(held[n].ask(r.token, "identity"), available)
	}

	r.expect(r.holdConnection().ask(r.token, "identity"), failedFields("gateway_busy"))

	r.expect(r.holdConnection().ask(r.join("shop", "desk"), "identity"), available)
	for _, conn := range held {
		r.expect(conn.ask(r.token, "identity"), available)
	}
}

func TestABodyWithoutALengthIsBounded(t *testing.T) {
	t.Parallel()
	r := newServiceRig(t, time.Minute)
	r.expect(r.post(shopCall, r.token, 0, io.MultiReader(r.body("commit"), strings.NewReader(strings.Repeat(" ", maxRequest)))), failedFields("gateway_request_too_large"))
	r.expectUnchanged()
}

func TestACommitGivesUpBehindOtherWriters(t *testing.T) {
	t.Parallel()
	r := newServiceRig(t, time.Minute)
	g, _ := r.servedDirectly(nil)
	waits := func() {
		ctx, cancel := context.WithTimeout(t.Context(), 50*time.Millisecond)
		defer cancel()
		_, _, err := g.lockForCommit(ctx)
		expectRefusal(t, "gateway_busy", err)
	}
	g.commitSlot <- struct{}{}
	waits()
	<-g.commitSlot
	require.NoError(t, os.MkdirAll(r.place.ShadowManagement(), 0o700))
	lock, err := lockfile.AcquireMarker(t.Context(), r.place.MaintenanceLock(), 0)
	require.NoError(t, err)
	waits()
	if require.NoError(t, lock.Release()); len(g.commitSlot) != 0 {
		t.Error("a commit that gave up keeps the others out")
	}
}

func TestWhatWasReadDuringAMoveIsNotAnswered(t *testing.T) {
	t.Parallel()
	r := newServiceRig(t, time.Minute)
	g, _ := r.servedDirectly(nil)
	freeze := func() error { return fence.Freeze(r.place, fence.Frozen{MigrationID: "mig", FenceID: "fence"}) }
	expectRefusal(t, "goal_frozen", g.withStore(t.Context(), "load", func(driver.Ref, authority.Store) error { return freeze() }))
	require.NoError(t, r.writeSelector(sqliteIdentity))

	// The selector changes while a commit waits for another call's store to close.
	g.files.Lock()
	ended := make(chan error)
	go func() {
		ended <- g.withStore(t.Context(), "commit", func(driver.Ref, authority.Store) error { return nil })
	}()
	time.Sleep(100 * time.Millisecond) // a slower call meets the frozen selector earlier
	require.NoError(t, freeze())
	g.files.Unlock()
	expectRefusal(t, "goal_frozen", <-ended)
}

func TestTheNameOfAJoinedHostIsNotGivenAway(t *testing.T) {
	t.Parallel()
	r := newServiceRig(t, time.Minute)
	expectRefusal(t, "already_granted", UpdateHosts(t.Context(), r.place, time.Minute, func(h *Hosts) error {
		_, err := h.Invite(Host{Name: "laptop"}, time.Hour)
		return err
	}))
	r.expectUnchanged()
}

func TestAHostEndsOnlyItsOwnAccess(t *testing.T) {
	t.Parallel()
	r := newServiceRig(t, time.Minute)
	leaving := Link{header: header{GoalID: "shop"}, Endpoint: r.Endpoint, Token: r.invite("shop", "guest", time.Hour).Secret}
	expectRefusal(t, "token_refused", leaving.Leave(t.Context()))
	leaving.Token = r.join("shop", "desk")
	require.NoError(t, leaving.Leave(t.Context()))
	r.expect(r.post(shopCall, leaving.Token, 0, r.body("commit")), failedFields("token_refused"))
	r.expectUnchanged()
	r.expectTrail("laptop joined", "desk joined", "desk left", "desk refused token_refused", "laptop commit second")
}

func TestAnInvitedHostLearnsWhatTheServiceLacks(t *testing.T) {
	t.Parallel()
	r := newServiceRig(t, time.Minute)
	i := r.invite("shop", "desk", time.Hour)
	foreign := []Mark{{1, OperationMark("another")}, {2, OperationMark("first")}, {0, ""}}
	work := Work{Todos: []string{"t", "own"}, Commits: append([]Mark{{1, OperationMark("first")}}, foreign...)}
	byInvitation, err := i.Lacks(t.Context(), work)
	byToken, err2 := Link{header: header{GoalID: "shop"}, Endpoint: r.Endpoint, Alias: r.alias(), Token: r.token}.Lacks(t.Context(), work)
	require.NoError(t, errors.Join(err, err2))
	for _, lacked := range []Work{byInvitation, byToken} {
		if !slices.Equal(lacked.Todos, []string{"own"}) || !slices.Equal(lacked.Commits, foreign) {
			t.Errorf("the service lacks %+v", lacked)
		}
	}
	r.expect(r.post("/v1/goals/shop/compare", i.Secret, 0, strings.NewReader(`{"work":{"commits":[{},{},{},{},{}]}}`)), failedFields("gateway_request_invalid"))
	r.expect(r.post("/v1/goals/shop/compare", r.token, 0, strings.NewReader(`{}`)), failedFields("invitation_invalid"))
	require.NoError(t, i.Redeem(t.Context(), "token"))
}
