package nokvstore_test

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/store/nokvstore"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture/nokvtest"
	"github.com/loopx-project/loopx-migrate/internal/test/storetest"
)

func commit(t *testing.T, store authority.Store, expected authority.Revision, id string) (authority.Applied, error) {
	return store.Commit(t.Context(), authority.CommitRequest{Expected: expected, OperationID: id,
		Events: []byte("[]"), Projection: []byte(`{"n":1}`), Receipts: []byte(`[{"id":"two"}]`)})
}

// TestFaultsOfTheChild: where LoopX's store stays in doubt until it is given another child, this one
// starts one and says what LoopX then finds.
func TestFaultsOfTheChild(t *testing.T) {
	type answers struct {
		Commit  fixture.Answer `json:"commit"`
		Receipt fixture.Answer `json:"receipt_on_a_new_one"`
		Again   fixture.Answer `json:"same_commit_again"`
	}
	for fault, loopx := range fixture.Decode[map[string]answers](t, "nokv", "child-faults.json") {
		t.Run(fault, func(t *testing.T) {
			server := nokvtest.New(t)
			options := optionsOf(server)
			options.Config.Timeout = time.Second
			store, err := nokvstore.Open(options)
			require.NoError(t, err)
			defer store.Close()
			first, err := commit(t, store, "", "one")
			require.NoError(t, err)
			server.Break(t, fault)
			_, err = commit(t, store, first.Revision, "two")
			class, reason := authority.ReasonOf(err)
			want := loopx.Commit
			if want.Status == "applied" || want.Status == "ambiguous" && loopx.Receipt.Status == "found" {
				want = fixture.Answer{}
			}
			if string(class) != want.Status || string(reason) != want.ReasonCode {
				t.Errorf("commit: %v, LoopX says %+v", err, loopx.Commit)
			}
			if err != nil && strings.Contains(err.Error(), "hush") {
				t.Errorf("a key is told: %v", err)
			}
			again, receipt := loopx.Again.Status, loopx.Receipt.Status
			if strings.HasSuffix(fault, "rotate_before") { // LoopX sees an empty store; this one knows better
				again, receipt = "failed", "failed"
			}
			_, err = store.Receipt(t.Context(), "two")
			if class, _ := authority.ReasonOf(err); string(class) != receipt && (err != nil || receipt != "found") {
				t.Errorf("receipt: %v, LoopX says %s", err, receipt)
			}
			_, err = commit(t, store, first.Revision, "two")
			if class, _ := authority.ReasonOf(err); string(class) != again && (err != nil || again != "applied") {
				t.Errorf("the same commit again: %v, LoopX says %s", err, again)
			}
		})
	}
}

// TestOutage has the helper say what LoopX's own said while the server was away, or its configuration was
// wrong. It is repeated, and the next try succeeds.
func TestOutage(t *testing.T) {
	type outage struct {
		Case      string `json:"case"`
		Operation string `json:"operation"`
		Answer    json.RawMessage
	}
	for _, o := range fixture.Lines[outage](t, "nokv", "outage.jsonl") {
		var said fixture.Answer
		require.NoError(t, json.Unmarshal(o.Answer, &said))
		server := nokvtest.New(t)
		server.Break(t, o.Operation+":say "+string(o.Answer))
		store := open(t, server)
		if o.Operation == "cas_publish_blob" {
			_, err := commit(t, store, "", "one")
			outageTold(t, o.Case, err, said)
		} else {
			_, err := store.Load(t.Context())
			outageTold(t, o.Case, err, said)
		}
		if _, err := commit(t, store, "", "one"); err != nil {
			t.Errorf("after %s: %v", o.Case, err)
		}
		require.NoError(t, store.Close())
	}
}

func outageTold(t *testing.T, name string, err error, said fixture.Answer) {
	t.Helper()
	class, reason := authority.ReasonOf(err)
	if string(class) != said.Status || string(reason) != said.ReasonCode || !strings.Contains(err.Error(), said.Reason) {
		t.Errorf("%s: %v, want %+v", name, err, said)
	}
}

// TestImportGoesOn has each publish end in each way that leaves it in doubt, and loses the child at each
// request. The import ends with the history, or another one goes on and does.
func TestImportGoesOn(t *testing.T) {
	const rows = 4
	whole := nokvtest.New(t)
	require.NoError(t, loaded(t, whole, rows))
	at := nokvstore.Path("harbour", "harbour-crane")
	_, want := whole.Document(t, at)
	ends := func(server nokvtest.Server, fault string) {
		if generation, got := server.Document(t, at); generation != rows || string(got) != string(want) {
			t.Errorf("%s: generation %d, %d bytes", fault, generation, len(got))
		}
	}
	for step := range rows {
		for _, how := range []string{"lose_before", "lose_after", "ambiguous_before", "unwritten"} {
			server, fault := nokvtest.New(t), fmt.Sprintf("cas_publish_blob@%d:%s", step, how)
			server.Break(t, fault)
			require.NoError(t, loaded(t, server, rows))
			ends(server, fault)
		}
	}
	for request := 1; ; request++ {
		server, fault := nokvtest.New(t), fmt.Sprintf("#%d:lose_before", request)
		server.Break(t, fault)
		err := loaded(t, server, rows)
		if server.Waits(t) {
			if request <= 3*rows {
				t.Errorf("an import had %d requests", request-1)
			}
			break
		}
		if class, _ := authority.ReasonOf(err); err != nil && class != authority.ClassUnavailable {
			t.Errorf("%s: %v", fault, err)
		}
		require.NoError(t, loaded(t, server, rows))
		ends(server, fault)
	}
}

// loaded imports a history, or goes on with it.
func loaded(t *testing.T, server nokvtest.Server, rows int) error {
	candidate, err := nokvstore.OpenCandidate(t.Context(), optionsOf(server))
	if err != nil {
		return err
	}
	defer candidate.Close()
	for row := range storetest.SmallRows(rows) {
		head, _, err := candidate.Head(t.Context())
		if err == nil && row.Cursor > head {
			err = candidate.Append(t.Context(), row)
		}
		if err != nil {
			return err
		}
	}
	return candidate.Seal(t.Context())
}

// TestTooLong: three states of 4 MiB and the last one again have no room in 16 MiB with all that is around them.
func TestTooLong(t *testing.T) {
	server := nokvtest.New(t)
	candidate, err := nokvstore.OpenCandidate(t.Context(), optionsOf(server))
	require.NoError(t, err)
	defer candidate.Close()
	measure := authority.NoKVDocument{Tenant: "harbour", Goal: "harbour-crane"}
	for row := range storetest.SmallRows(3) {
		row.Projection = []byte(`{"text":"` + strings.Repeat("x", 4<<20) + `"}`)
		measure.Add(row.Transaction)
		err = candidate.Append(t.Context(), row)
		if _, reason := authority.ReasonOf(err); (reason == authority.ReasonCapacity) != (row.Cursor == 3) {
			t.Errorf("row %s: %v", row.Cursor, err)
		}
	}
	if measure.Full != 3 || measure.Ends() != 3 {
		t.Errorf("the measure ends at %s", measure.Ends())
	}
	if files, err := filepath.Glob(filepath.Join(server.Dir, "*.json")); err != nil || len(files) != 0 {
		t.Errorf("published: %v, %v", files, err)
	}
}

// TestConfigFile refuses what others can write, and never repeats what is in it.
func TestConfigFile(t *testing.T) {
	file := filepath.Join(t.TempDir(), "nokv.json")
	for text, mode := range map[string]os.FileMode{
		`{"command":["x"],"client":{}}`: 0o620, `{"command":["x"],"client":{} }`: 0o602,
		`{"command":["x"],"client":{},"hush":1}`: 0o600, `{"command":[],"client":{"k":"hush"}}`: 0o600, `{"command":["x"],"client":"hush"}`: 0o600,
	} {
		require.NoError(t, os.WriteFile(file, []byte(text), 0o600))
		require.NoError(t, os.Chmod(file, mode))
		_, err := nokvstore.ReadConfig(file)
		if _, reason := authority.ReasonOf(err); reason != nokvstore.ReasonConfig || strings.Contains(err.Error(), "hush") || strings.Contains(err.Error(), file) {
			t.Errorf("%s with mode %o: %v", text, mode, err)
		}
	}
	require.NoError(t, os.WriteFile(file, []byte(`{"command":["x"],"client":{}}`), 0o600))
	require.NoError(t, os.Chmod(file, 0o600)) // it was there already, with the mode of the last case
	link := filepath.Join(t.TempDir(), "link.json")
	require.NoError(t, os.Symlink(file, link))
	if _, err := nokvstore.ReadConfig(link); err != nil {
		t.Errorf("a link to a sound file: %v", err)
	}
	require.NoError(t, os.Chmod(file, 0o666))
	if _, err := nokvstore.ReadConfig(link); err == nil {
		t.Error("a link hides who can write the file")
	}
}

// TestNoHelper: a program that echoes what it is told is none, and nothing follows a closed store.
func TestNoHelper(t *testing.T) {
	server := nokvtest.New(t)
	server.Break(t, `open:say {"operation":"open"}`)
	store := open(t, server)
	_, err := store.Load(t.Context())
	if _, reason := authority.ReasonOf(err); reason != authority.ReasonProtocolViolation {
		t.Errorf("an echo: %v", err)
	}
	require.NoError(t, store.Close())
	_, err = store.Load(t.Context())
	if _, reason := authority.ReasonOf(err); reason != nokvstore.ReasonTransport {
		t.Errorf("after Close: %v", err)
	}
}

// TestPaths: LoopX names the same documents.
func TestPaths(t *testing.T) {
	for _, p := range fixture.Decode[behaviour](t, "nokv", "behaviour.json").Paths {
		if got := nokvstore.Path(string(p.Tenant), string(p.Goal)); got != p.Path {
			t.Errorf("%q %q: %s, LoopX says %s", p.Tenant, p.Goal, got, p.Path)
		}
	}
}
