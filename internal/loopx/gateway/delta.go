package gateway

import (
	"bytes"
	"context"
	"encoding/base64"
	"encoding/json"
	"errors"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/canonical"
	"github.com/loopx-project/loopx-migrate/internal/format/versioned"
)

// A joined host and its service exchange the Goal's state as patches. The host caches its last head as the base of
// the patches and names it in each call, but never answers from the cache: every read asks the service. Heads are
// compared by digest, because a restored store reuses its revisions.
//
// A service of 0.4.0 ignores these fields. It sends whole heads, so the host caches none and sends whole commits.
const (
	argBase       = "base_sha256" // the digest of the host's cached head, or null
	argBaseCursor = "base_cursor"
	fieldPatch    = "state_patch" // in base64; replaces head or next_projection
	fieldDigest   = "state_sha256"
)

// maxHead bounds the size of a head that a host accepts from its service. LoopX commits at most 16 MiB, but a
// migration can import more.
const maxHead = 256 << 20

// maxAnswer bounds an answer that is held in memory, after its decompression. It fits a head in base64.
const maxAnswer = maxHead / 2 * 3

func encodePatch(base, state []byte) string {
	return base64.StdEncoding.EncodeToString(makePatch(base, state))
}

// decodePatch returns the state in a request or an answer, verified by its digest.
func decodePatch(base []byte, m canonical.Map, limit int) ([]byte, error) {
	encoded, err := base64.StdEncoding.DecodeString(m.Text(fieldPatch))
	if err != nil {
		return nil, errInvalidPatch
	}
	state, err := applyPatch(base, encoded, limit)
	if err != nil || authority.DigestOf(state).String() != m.Text(fieldDigest) {
		return nil, errInvalidPatch
	}
	return state, nil
}

// headPatchReply answers a load with a patch from the host's cached head. If the store never had that head, the patch
// contains the whole state.
func headPatchReply(ctx context.Context, store storeReader, head authority.Head, arguments canonical.Map) object {
	digest, wanted := authority.DigestOf(head.Projection).String(), arguments.Text(argBase)
	var base []byte
	if cursor, _ := authority.ParseCursor(arguments.Text(argBaseCursor)); wanted == digest {
		base = head.Projection
	} else if cursor > 0 && cursor < head.Cursor {
		page, _ := store.Scan(ctx, cursor-1, 1) // if the scan fails, the whole head is sent
		if len(page.Transactions) == 1 && authority.DigestOf(page.Transactions[0].Projection).String() == wanted {
			base = page.Transactions[0].Projection
		}
	}
	return newReply("loaded").withPosition(head.Cursor, head.Revision).text(fieldPatch, encodePatch(base, head.Projection)).text(fieldDigest, digest)
}

// nextState returns the state that a commit request wants to store. A patch in the request is applied to head.
func nextState(head authority.Head, arguments canonical.Map) (authority.Canonical, error) {
	if arguments[fieldPatch] == nil {
		return arguments["next_projection"], nil
	}
	var base []byte // without a base, the patch is the whole state, compressed
	if wanted := arguments.Text(argBase); wanted != "" {
		if base = head.Projection; authority.DigestOf(base).String() != wanted {
			return nil, conflictError(authority.Applied{Cursor: head.Cursor, Revision: head.Revision})
		}
	}
	state, err := decodePatch(base, arguments, maxRequest)
	if err == nil {
		state, err = canonical.Append(nil, state)
	}
	if err != nil {
		return nil, failedCallError(authority.ReasonInvalidCommit, "the next state's patch is damaged or too large")
	}
	return state, nil
}

const lastHeadName = "head.json" // on a joined host

var lastHeadFormat = versioned.Format{Schema: "loopx_migrate_service_head_v1", Encoding: versioned.Canonical}

// lastHead is the head that a joined host received or committed last. The zero value is none.
type lastHead struct {
	header
	Cursor   authority.Cursor   `json:"cursor"`
	Revision authority.Revision `json:"provider_revision"`
	State    json.RawMessage    `json:"head"`

	digest string
}

// lastHeads caches the file of each authority.Place in memory. A stale entry is harmless: any head can be a base.
var lastHeads sync.Map

func loadLastHead(place authority.Place) (h lastHead) {
	if known, is := lastHeads.Load(place); is {
		return known.(lastHead)
	}
	if lastHeadFormat.Read(recordPath(place, lastHeadName), &h) != nil {
		return lastHead{}
	}
	h.digest = authority.DigestOf(h.State).String() // if the head is damaged, the service sends the whole state
	lastHeads.Store(place, h)
	return h
}

// cacheNextHead caches state as the head that follows h, with the cursor and revision of the answer.
func (h lastHead) cacheNextHead(place authority.Place, answer canonical.Map, state []byte, digest string) {
	next := lastHead{header: header{lastHeadFormat.Schema, place.GoalID()}, State: state, digest: digest}
	next.Cursor, next.Revision = cursorAndRevision(answer)
	if now := loadLastHead(place); now.digest != h.digest && now.Cursor > next.Cursor {
		// A late answer. Caching it would force the next commit, which expects the newer head, to be sent whole.
		return
	}
	if next.digest != h.digest || next.Revision != h.Revision {
		lastHeads.Store(place, next)
		_ = lastHeadFormat.Write(recordPath(place, lastHeadName), next) // without the file, the next process downloads more
	}
}

func forgetLastHead(place authority.Place) error {
	lastHeads.Delete(place)
	return removeRecords(place, lastHeadName)
}

// firstDownloads has a semaphore for each authority.Place.
var firstDownloads sync.Map

// withoutPatches holds each authority.Place whose service runs release 0.4.0. Such a host never caches a head, so
// awaitFirstDownload would serialize all its reads.
var withoutPatches sync.Map

// awaitFirstDownload lets only one call at a time download a whole head. On a slow connection, several concurrent
// downloads could all time out, so that no head is ever cached.
func awaitFirstDownload(ctx context.Context, place authority.Place) (done func(), err error) {
	stored, _ := firstDownloads.LoadOrStore(place, make(chan struct{}, 1))
	turn := stored.(chan struct{})
	select {
	case turn <- struct{}{}:
		return func() { <-turn }, nil
	case <-ctx.Done():
		return nil, ctx.Err()
	case <-time.After(callTimeout):
		return nil, errTimedOut
	}
}

// readWithPatch sends a load or a receipt call, and returns the answer with its whole head.
func (l Link) readWithPatch(ctx context.Context, place authority.Place, request canonical.Map) ([]byte, error) {
	if _, old := withoutPatches.Load(place); !old && loadLastHead(place).State == nil {
		done, err := awaitFirstDownload(ctx, place)
		if err != nil {
			return nil, l.unreachableError(err)
		}
		defer done()
	}
	last, request := loadLastHead(place), maps.Clone(request)
	request[argBase] = []byte("null")
	if last.State != nil {
		request.SetText(argBase, last.digest)
		request.SetText(argBaseCursor, last.Cursor.String())
	}
	text, sent, err := l.call(ctx, request, callTimeout)
	if err != nil && sent && !errors.Is(err, errTimedOut) { // the idle connection may predate a restart of the service
		text, _, err = l.call(ctx, request, callTimeout)
	}
	if err != nil || !bytes.Contains(text, []byte(`"`+fieldPatch+`"`)) {
		if bytes.Contains(text, []byte(`"status":"loaded"`)) {
			withoutPatches.Store(place, true)
		}
		return text, err
	}
	answer := parseObject(text)
	if err := last.expandPatches(place, answer); err != nil {
		return nil, l.unreachableError(errors.Join(err, forgetLastHead(place))) // the next try has no base
	}
	return append(answer.Spell(), '\n'), nil
}

// parseObject parses a JSON object. It returns an empty map for any other text.
func parseObject(text []byte) canonical.Map {
	text, err := canonical.Append(nil, text)
	if err != nil || canonical.Kind(text) != canonical.Object {
		return canonical.Map{}
	}
	return canonical.MapOf(text)
}

// expandPatches replaces the patch in an answer, and in the prefetched answers that it carries, by the full head.
func (h lastHead) expandPatches(place authority.Place, answer canonical.Map) error {
	if answer[fieldPatch] != nil {
		state, err := decodePatch(h.State, answer, maxHead)
		if err != nil {
			return err
		}
		h.cacheNextHead(place, answer, state, answer.Text(fieldDigest))
		answer["head"] = state
		delete(answer, fieldPatch)
		delete(answer, fieldDigest)
	}
	if canonical.Kind(answer["prefetched"]) != canonical.Array {
		return nil
	}
	ahead := slices.Collect(canonical.Elements(answer["prefetched"]))
	for i, text := range ahead {
		call := parseObject(text)
		inner := parseObject(call["answer"])
		if err := h.expandPatches(place, inner); err != nil {
			return err
		}
		call["answer"] = inner.Spell()
		ahead[i] = call.Spell()
	}
	answer["prefetched"] = canonical.List(ahead...)
	return nil
}

// commit sends a commit as a patch if it can. After an error, sent says whether it may have arrived.
func (l Link) commit(ctx context.Context, place authority.Place, request canonical.Map) (text []byte, sent bool, err error) {
	last, state := loadLastHead(place), request["next_projection"]
	if last.State == nil {
		return l.call(ctx, request, commitTimeout)
	}
	digest := authority.DigestOf(state).String()
	if text, sent, err = l.call(ctx, last.encodeRequestAsPatch(request, digest), commitTimeout); err != nil {
		return nil, sent, err
	}
	// Retrying is safe: neither of the refusals below wrote anything.
	answer, expected := parseObject(text), request.Text("expected_provider_revision")
	// LoopX has a later head than this process has cached.
	if answer.Text("current_provider_revision") == expected && string(last.Revision) != expected {
		if text, sent, err = l.call(ctx, lastHead{}.encodeRequestAsPatch(request, digest), commitTimeout); err != nil {
			return nil, sent, err
		}
		answer = parseObject(text)
	}
	switch {
	case answer.Text("status") == "applied":
		last.cacheNextHead(place, answer, state, digest)
	case answer.Text("reason_code") == string(authority.ReasonInvalidCommit): // how a service of 0.4.0 answers a patch
		_ = forgetLastHead(place) // if this fails, the next commit takes the same fallback
		return l.call(ctx, request, commitTimeout)
	}
	return text, true, nil
}

// encodeRequestAsPatch returns a copy of a commit request whose state is encoded as a patch from h. digest is that
// state's digest.
func (h lastHead) encodeRequestAsPatch(request canonical.Map, digest string) canonical.Map {
	patched := maps.Clone(request)
	patched["next_projection"] = []byte("null")
	patched.SetText(argBase, h.digest)
	patched.SetText(fieldPatch, encodePatch(h.State, request["next_projection"]))
	patched.SetText(fieldDigest, digest)
	return patched
}
