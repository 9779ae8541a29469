//go:build unix

package gateway

import (
	"bytes"
	"cmp"
	"compress/gzip"
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/canonical"
	"github.com/loopx-project/loopx-migrate/internal/goal/storeops"
	"github.com/loopx-project/loopx-migrate/internal/goal/stores"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
)

// recordingProxy stands between a joined host and the service, with the service's key.
type recordingProxy struct {
	bytes atomic.Int64 // of the bodies, both ways
	lose  atomic.Bool  // the next answer
	old   atomic.Bool  // it drops the fields that a service of 0.4.0 ignores
}

// joinThroughProxy returns a joined host whose calls pass a recordingProxy, and the function by which its agents call.
func (r *serviceRig) joinThroughProxy() (place authority.Place, wire *recordingProxy, ask func(method string, changes ...fields) canonical.Map) {
	wire = &recordingProxy{}
	between := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, in *http.Request) {
		body, _ := io.ReadAll(in.Body)
		wire.bytes.Add(int64(len(body)))
		if request := parseObject(body); wire.old.Load() {
			delete(request, argBase)
			delete(request, fieldPatch)
			body = request.Spell()
		}
		answer, _, err := r.postAndRead(in.Context(), "shop", endpointCall, r.token, body, time.Minute)
		if err != nil || wire.lose.Swap(false) {
			panic(http.ErrAbortHandler)
		}
		wire.bytes.Add(int64(len(answer)))
		w.Header().Set("Content-Type", contentType)
		_, _ = w.Write(answer)
	}))
	certificate, err := Certificate(r.root, "", "")
	require.NoError(r.T, err)
	between.TLS = &tls.Config{Certificates: []tls.Certificate{certificate}}
	between.StartTLS()
	r.Cleanup(between.Close)
	place, _ = r.joined()
	require.NoError(r.T, Link{Endpoint: Endpoint{between.Listener.Addr().String(), r.Pin}, Token: r.token, Alias: r.alias()}.Save(place))
	return place, wire, func(method string, changes ...fields) canonical.Map {
		if method != "commit" {
			changes = append(changes, fields{"next_projection": nil})
		}
		line, err := io.ReadAll(r.body(method, changes...))
		require.NoError(r.T, err)
		call, err := parseRequest(line)
		require.NoError(r.T, err)
		var answer bytes.Buffer
		require.NoError(r.T, newServer(Config{}).relayToService(r.Context(), &answer, place, call))
		return parseObject(answer.Bytes())
	}
}

func (r *serviceRig) head() authority.Head {
	head, err := storeops.Query(r.Context(), stores.Opener{}, r.database(), authority.History.Load)
	require.NoError(r.T, err)
	return head
}

// edited is a state with some Todos added at random places, and one changed.
func edited(t *testing.T, random *rand.Rand, state []byte, added int) json.RawMessage {
	var s struct{ Todos, Leases []fields }
	require.NoError(t, json.Unmarshal(state, &s))
	s.Todos[random.IntN(len(s.Todos))]["text"] = fmt.Sprint("changed },{ <é> ", random.Uint64())
	for range added {
		s.Todos = append(s.Todos, fields{"todo_id": fmt.Sprintf("todo_%x", random.Uint64()), "text": fmt.Sprint("Do ", random.Uint64()), "note": strings.Repeat("usual words ", 30)})
	}
	slices.SortFunc(s.Todos, func(a, b fields) int { return cmp.Compare(a["todo_id"].(string), b["todo_id"].(string)) })
	text, err := json.Marshal(fields{"todos": s.Todos, "leases": s.Leases})
	require.NoError(t, err)
	text, err = canonical.Append(nil, text)
	require.NoError(t, err)
	return text
}

func commitOn(loaded canonical.Map, operation string, state json.RawMessage) fields {
	return fields{"expected_provider_revision": loaded.Text("provider_revision"), "operation_id": operation, "next_projection": state}
}

func TestAHostsHeadAlwaysEqualsTheServices_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r, random := newServiceRig(t, time.Minute), rand.New(rand.NewPCG(7, 7))
	place, wire, ask := r.joinThroughProxy()
	restore := r.snapshot()
	putBack := func() { // both hosts accept the loss
		restore()
		require.NoError(t, os.RemoveAll(filepath.Join(r.place.Migration(), "seen.json")))
		require.NoError(t, os.RemoveAll(filepath.Join(place.Migration(), "seen.json")))
	}
	other := func(operation string) {
		now := r.ask("load")
		r.expect(r.ask("commit", fields{"expected_provider_revision": now["provider_revision"], "operation_id": operation,
			"next_projection": edited(t, random, r.head().Projection, 2)}), fields{"status": "applied"})
	}
	for step := range 120 {
		loaded, operation := ask("load"), fmt.Sprint("op-", step)
		if want := r.head(); !bytes.Equal(loaded["head"], want.Projection) || loaded.Text("provider_revision") != string(want.Revision) {
			t.Fatalf("step %d: the host has\n%s\nand the service\n%s", step, loaded.Spell(), want.Projection)
		}
		switch action := random.IntN(9); action {
		case 0, 1, 2:
			wire.lose.Store(action == 0)
			state := edited(t, random, loaded["head"], random.IntN(3))
			status := ask("commit", commitOn(loaded, operation, state)).Text("status")
			if status != "applied" && status != "ambiguous" || status == "applied" && !bytes.Equal(r.head().Projection, state) {
				t.Fatalf("step %d: a commit is %s, and the service has\n%s", step, status, r.head().Projection)
			}
		case 3:
			other(operation)
		case 4: // a new process finds one byte of the file changed
			if text, err := os.ReadFile(recordPath(place, lastHeadName)); err == nil {
				text[random.IntN(len(text))] ^= 1
				require.NoError(t, os.WriteFile(recordPath(place, lastHeadName), text, 0o600))
			}
			lastHeads.Delete(place)
		case 5:
			putBack()
			other(operation)
		case 6:
			restore = r.snapshot()
		case 7:
			wire.old.Store(random.IntN(3) == 0)
		case 8:
			other(operation)
			ahead := slices.Collect(canonical.Elements(ask("receipt", fields{"operation_id": "none", "prefetch": true})["prefetched"]))
			if got := parseObject(parseObject(ahead[0])["answer"])["head"]; !bytes.Equal(got, r.head().Projection) {
				t.Fatalf("step %d: the head that was sent ahead is\n%s", step, got)
			}
		}
	}
}

func TestACommitOnAReplacedHeadConflicts(t *testing.T) {
	t.Parallel()
	r, random := newServiceRig(t, time.Minute), rand.New(rand.NewPCG(1, 1))
	place, _, ask := r.joinThroughProxy()
	restore := r.snapshot()
	r.commitLocally("lost")
	loaded := ask("load")
	restore()
	r.expect(r.ask("commit"), fields{"status": "applied", "provider_revision": loaded.Text("provider_revision")})
	if answer := ask("commit", commitOn(loaded, "stale", edited(t, random, loaded["head"], 1))); answer.Text("status") != "conflict" {
		t.Errorf("a commit on a head that the store has lost: %s", answer.Spell())
	}

	// Another process has loaded the head that LoopX builds on.
	before := loadLastHead(place)
	r.commitLocally("later")
	loaded = ask("load")
	lastHeads.Store(place, before)
	if answer := ask("commit", commitOn(loaded, "fresh", edited(t, random, loaded["head"], 1))); answer.Text("status") != "applied" {
		t.Errorf("a commit beside an older base: %s", answer.Spell())
	}

	now := r.head()
	bad := []byte(`{"leases":[],"todos":[{"todo_id":"t"}]}`)
	for code, change := range map[string]fields{
		"invalid_commit_request": {fieldPatch: encodePatch(now.Projection, now.Projection), fieldDigest: authority.DigestOf(bad)},
		"lease_epoch_fell":       {fieldPatch: encodePatch(now.Projection, bad), fieldDigest: authority.DigestOf(bad)},
	} {
		r.expect(r.ask("commit", change, fields{argBase: authority.DigestOf(now.Projection), "expected_provider_revision": now.Revision, "operation_id": code}), failedFields(code))
	}
}

func TestALateAnswerDoesNotReplaceANewerHead(t *testing.T) {
	place, err := authority.NewPlace(t.TempDir(), "shop")
	require.NoError(t, err)
	at := func(cursor string) canonical.Map {
		return parseObject([]byte(`{"cursor":"` + cursor + `","provider_revision":"r` + cursor + `"}`))
	}
	var none lastHead
	none.cacheNextHead(place, at("8"), []byte(`{}`), "eight")
	none.cacheNextHead(place, at("7"), []byte(`{}`), "seven")
	newer := loadLastHead(place)
	newer.cacheNextHead(place, at("3"), []byte(`{}`), "three") // the service's store was put back
	if now := loadLastHead(place); newer.Cursor != 8 || now.Cursor != 3 {
		t.Errorf("after a late answer the cursor is %s, and after a current one %s", newer.Cursor, now.Cursor)
	}
}

func TestOnlyOneFirstDownloadRuns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		place, err := authority.NewPlace(t.TempDir(), "shop")
		require.NoError(t, err)
		done, err := awaitFirstDownload(t.Context(), place)
		require.NoError(t, err)
		defer done()
		if _, err := (Link{}).readWithPatch(t.Context(), place, canonical.Map{}); !errors.Is(err, errTimedOut) {
			t.Errorf("a second download: %v", err)
		}
	})
}

func TestTrafficFollowsTheChange(t *testing.T) {
	fixture.SkipIfShort(t)
	t.Parallel()
	r, random := newServiceRig(t, time.Minute), rand.New(rand.NewPCG(1, 1))
	place, wire, ask := r.joinThroughProxy()
	r.expect(r.ask("commit", fields{"next_projection": edited(t, random, r.head().Projection, 1000)}), fields{"status": "applied"})
	size := len(r.head().Projection)
	if ask("load"); wire.bytes.Swap(0) > int64(size/4) {
		t.Errorf("the first download of %d bytes is not compressed", size)
	}
	r.expect(r.ask("commit", after(2, "others"), fields{"next_projection": edited(t, random, r.head().Projection, 5)}), fields{"status": "applied"})
	lastHeads.Delete(place) // as in the next exec
	first := loadLastHead(place)
	loaded := ask("load")
	status := ask("commit", commitOn(loaded, "own", edited(t, random, loaded["head"], 1))).Text("status")
	if ask("load"); status != "applied" || wire.bytes.Load() > 5000 {
		t.Errorf("two reads and a commit (%s) move %d bytes for a state of %d", status, wire.bytes.Load(), size)
	}

	loaded = ask("load")
	lastHeads.Store(place, first) // another process has loaded the head that LoopX builds on
	wire.bytes.Store(0)
	if status := ask("commit", commitOn(loaded, "whole", edited(t, random, loaded["head"], 1))).Text("status"); status != "applied" || wire.bytes.Load() > int64(size/4) {
		t.Errorf("a commit without a base (%s) moves %d bytes for a state of %d", status, wire.bytes.Load(), size)
	}
}

func TestFewPatchesExpandToALargeStateAtOnce(t *testing.T) {
	t.Parallel()
	r := newServiceRig(t, time.Minute)
	hosts, err := LoadHosts(r.place)
	require.NoError(t, err)
	s := newServer(Config{Root: r.root, Stores: stores.Opener{}, Timeout: 4 * time.Second})
	for range maxLargeCalls {
		s.semaphore("expanded", maxLargeCalls) <- struct{}{}
	}
	commit := func(added int) error {
		head := r.head()
		state := edited(t, rand.New(rand.NewPCG(1, 1)), head.Projection, added)
		body, err := io.ReadAll(r.body("commit", fields{"expected_provider_revision": head.Revision, "next_projection": state}))
		require.NoError(t, err)
		_, err = s.servedGoalAt(r.place).commit(t.Context(), caller{name: "laptop", hosts: hosts, sentAt: time.Now()}, lastHead{}.encodeRequestAsPatch(parseObject(body), authority.DigestOf(state).String()))
		return err
	}
	if err := commit(3000); !errors.Is(err, errBusy) {
		t.Errorf("a third large state: %v", err)
	}
	if err := commit(1); errors.Is(err, errBusy) {
		t.Errorf("a small state: %v", err)
	}
}

func TestAPageOfHistoryIsCompressed(t *testing.T) {
	t.Parallel()
	r := newServiceRig(t, time.Minute)
	r.expect(r.ask("commit", fields{"next_projection": edited(t, rand.New(rand.NewPCG(1, 1)), r.head().Projection, 1000)}), fields{"status": "applied"})
	request, err := http.NewRequestWithContext(t.Context(), http.MethodPost, "https://"+r.Address+"/v1/goals/shop/call", r.body("scan", fields{"limit": 10}))
	require.NoError(t, err)
	request.Header = http.Header{"Authorization": {"Bearer " + r.token}, timeHeader: {fmt.Sprint(time.Now().UnixMilli())}, "Accept-Encoding": {"gzip"}}
	response, err := r.transport().RoundTrip(request)
	require.NoError(t, err)
	defer response.Body.Close()
	var carried bytes.Buffer
	unpacked, err := gzip.NewReader(io.TeeReader(response.Body, &carried))
	require.NoError(t, err)
	page, err := io.ReadAll(unpacked)
	if err != nil || !bytes.Contains(page, r.head().Projection) || carried.Len() > len(page)/4 {
		t.Errorf("a page of %d bytes takes %d: %v", len(page), carried.Len(), err)
	}
}

func TestAnAnswerThatExpandsBeyondTheLimitIsRefused_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	r := newServiceRig(t, time.Minute)
	service := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, in *http.Request) {
		w.Header().Set("Content-Type", contentType)
		_ = sendCompressed(w.Header(), in, w, func(out io.Writer) (err error) { // the host stops reading
			for piece, mib := make([]byte, 1<<20), 0; mib < 400 && err == nil; mib++ {
				_, err = out.Write(piece)
			}
			return err
		})
	}))
	certificate, err := Certificate(r.root, "", "")
	require.NoError(t, err)
	service.TLS = &tls.Config{Certificates: []tls.Certificate{certificate}}
	service.StartTLS()
	defer service.Close()
	text, _, err := Endpoint{service.Listener.Addr().String(), r.Pin}.postAndRead(t.Context(), "shop", endpointCall, r.token, nil, time.Minute)
	if _, is := errors.AsType[*http.MaxBytesError](err); !is {
		t.Errorf("got %d bytes, %v", len(text), err)
	}
}

func TestReadsFromAServiceOfRelease040DoNotTakeTurns(t *testing.T) {
	t.Parallel()
	r := newServiceRig(t, time.Minute)
	place, wire, ask := r.joinThroughProxy()
	wire.old.Store(true)
	ask("load")
	done, err := awaitFirstDownload(t.Context(), place)
	require.NoError(t, err)
	defer done()
	if answer := ask("load"); answer.Text("status") != "loaded" {
		t.Errorf("a read beside another: %s", answer.Spell())
	}
}

// fakeDeadlines counts the deadlines that are set.
type fakeDeadlines struct {
	reads, writes int
}

func (f *fakeDeadlines) SetReadDeadline(time.Time) error  { f.reads++; return nil }
func (f *fakeDeadlines) SetWriteDeadline(time.Time) error { f.writes++; return nil }

func TestATransferGetsTimeWhileItProgresses(t *testing.T) {
	var sent bytes.Buffer
	deadlines, answer := &fakeDeadlines{}, bytes.Repeat([]byte("x"), 10*transferPiece+1)
	w := timedWriter{&sent, deadlines, time.Hour}
	if n, err := w.newPiecewiseWriter().Write(answer); err != nil || n != len(answer) || sent.Len() != n || deadlines.writes != 11 {
		t.Errorf("%d bytes with %d deadlines: %v", n, deadlines.writes, err)
	}
	if _, err := (piecewiseWriter{w, time.Now().Add(-time.Second)}).Write(answer); err == nil {
		t.Error("a transfer goes on after its end")
	}
	if got, err := w.receive(bytes.NewReader(answer)); err != nil || len(got) != len(answer) || deadlines.reads < 3 {
		t.Errorf("%d bytes with %d deadlines: %v", len(got), deadlines.reads, err)
	}
	synctest.Test(t, func(t *testing.T) {
		for pause, want := range map[time.Duration]time.Duration{9 * time.Second: 2 * time.Minute, 11 * time.Second: 10 * time.Second} {
			began := time.Now()
			ctx, progress, stop := withIdleTimeout(context.Background(), 10*time.Second)
			for ctx.Err() == nil {
				select {
				case <-time.After(pause):
					require.NoError(t, progress())
				case <-ctx.Done():
				}
			}
			if stop(); time.Since(began) != want {
				t.Errorf("with pauses of %s a download is cut off after %s", pause, time.Since(began))
			}
		}
	})
}
