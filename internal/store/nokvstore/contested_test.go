package nokvstore_test

import (
	"errors"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/store/nokvstore"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture/nokvtest"
)

// contest is how one of LoopX's contested commits comes about here.
type contest struct {
	first  bool     // the Goal has no document yet
	faults []string // of the server, see nokvtest.Server.Break
	// rival is who commits between the read and the publish, and state what he writes.
	rival, state string
	// over is by how many bytes the document is longer than it may be, where length decides.
	over   int
	length bool
	// reason is this store's where it is not LoopX's, with why.
	reason authority.Reason
}

// contests are all of them, by the names in behaviour.json.
var contests = map[string]contest{
	"plain":                                      {},
	"create":                                     {first: true},
	"answer_lost_after_apply":                    {faults: []string{"cas_publish_blob:lose_after"}},
	"answer_lost_before_apply":                   {faults: []string{"cas_publish_blob:lose_before"}},
	"ambiguous_after_apply":                      {faults: []string{"cas_publish_blob:ambiguous_after"}},
	"ambiguous_before_apply":                     {faults: []string{"cas_publish_blob:ambiguous_before"}},
	"applied_with_wrong_generation":              {faults: []string{"cas_publish_blob:stale_generation"}},
	"applied_but_nothing_written":                {faults: []string{"cas_publish_blob:unwritten"}},
	"rival_commits_first":                        {rival: "his", state: `{"n":1}`},
	"rival_commits_same_operation_same_content":  {rival: "mine", state: `{"n":1}`},
	"rival_commits_same_operation_other_content": {rival: "mine", state: `{"n":2}`},
	"rival_creates_first":                        {first: true, rival: "his", state: `{"n":1}`},
	"incarnation_changes_before_publish":         {faults: []string{"cas_publish_blob:rotate_before"}},
	// LoopX meets the document first and finds its identity wrong; this store asks for the identity before.
	"incarnation_changes_after_apply": {faults: []string{"cas_publish_blob:rotate_after"}, reason: nokvstore.ReasonIdentityMismatch},
	"read_gone_after_ambiguous":       {faults: []string{"cas_publish_blob:ambiguous_before", "read_blob:unavailable"}},
	"limit_exact":                     {length: true},
	// All stores here give one reason for a transaction that has no room.
	"limit_one_less": {length: true, over: 1, reason: authority.ReasonCapacity},
}

// contested is what LoopX answered, and what it published for it.
type contested struct {
	Result struct {
		fixture.Answer
		Conflict string `json:"conflict_kind"`
		Cursor   string `json:"current_cursor"`
	} `json:"result"`
	Publishes  []nokvtest.Publish `json:"publishes"`
	Generation int64              `json:"generation_after"`
}

// TestContestedCommits_Slow has each of LoopX's contested commits happen to the same document. Answer, publishes
// and what stands there afterwards are LoopX's; the transaction is another one of the same length.
func TestContestedCommits_Slow(t *testing.T) {
	said := fixture.Decode[struct {
		Commits map[string]contested `json:"commits"`
	}](t, "nokv", "behaviour.json").Commits
	if made, all := slices.Sorted(maps.Keys(contests)), slices.Sorted(maps.Keys(said)); !slices.Equal(made, all) {
		t.Fatalf("made here: %q\nLoopX has:  %q", made, all)
	}
	for name, c := range contests {
		t.Run(name, func(t *testing.T) { c.happens(t, said[name]) })
	}
}

func (c contest) happens(t *testing.T, loopx contested) {
	server := c.server(t)
	request := authority.CommitRequest{Expected: "nokv:17:37647d2b4dcbf9a0bc85ed8f", OperationID: "mine",
		Events: []byte(`[{"n":1}]`), Projection: []byte(`{"n":1}`), Receipts: []byte(`[{"id":"two"}]`)}
	if c.first {
		request.Expected = ""
	}
	if c.rival != "" { // his document comes from a server of his own
		theirs, his := c.server(t), request
		his.OperationID, his.Projection = c.rival, []byte(c.state)
		_, err := openAs(t, theirs, trapTenant, trapGoal).Commit(t.Context(), his)
		require.NoError(t, err)
		generation, text := theirs.Document(t, documentPath)
		server.Rival(t, documentPath, generation, text)
		loopx.Publishes = loopx.Publishes[:1] // the second one is his
	}
	if c.length {
		padding := authority.NoKVLimit + c.over - 16969 // which is what LoopX's document had, and its limit
		request.Receipts = []byte(`[{"id":"two` + strings.Repeat("x", padding) + `"}]`)
		for i := range loopx.Publishes {
			loopx.Publishes[i].Bytes += padding
		}
	}
	if len(c.faults) > 0 {
		server.Break(t, c.faults...)
	}
	applied, err := openAs(t, server, trapTenant, trapGoal).Commit(t.Context(), request)
	c.compare(t, loopx, applied, err)
	if got := server.Publishes(t); !slices.Equal(got, loopx.Publishes) {
		t.Errorf("published %+v, LoopX %+v", got, loopx.Publishes)
	}
	if got := server.Generation(t, documentPath); got != loopx.Generation {
		t.Errorf("generation %d, LoopX has %d", got, loopx.Generation)
	}
}

// server has LoopX's document of 17 transactions, or none.
func (c contest) server(t *testing.T) nokvtest.Server {
	server := nokvtest.New(t)
	server.Rotate(t, trapIncarnation)
	if !c.first {
		server.Put(t, documentPath, 17, fixture.Read(t, "nokv", "standin", "document.json"))
	}
	return server
}

func (c contest) compare(t *testing.T, loopx contested, applied authority.Applied, err error) {
	t.Helper()
	want := loopx.Result
	if err == nil {
		if want.Status != "applied" || applied.Cursor.String() != want.Answer.Cursor {
			t.Errorf("applied at %s, LoopX says %+v", applied.Cursor, want)
		}
		return
	}
	class, reason := authority.ReasonOf(err)
	wanted := authority.Reason(want.ReasonCode + want.Conflict)
	if c.reason != "" {
		wanted = c.reason
	}
	if string(class) != want.Status || reason != wanted {
		t.Errorf("%v; LoopX says %+v", err, want)
	}
	if refused, is := errors.AsType[*authority.Error](err); class == authority.ClassConflict && (!is || refused.Current.Cursor.String() != want.Cursor) {
		t.Errorf("the head is at %s, LoopX says %s", refused.Current.Cursor, want.Cursor)
	}
}
