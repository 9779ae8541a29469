package nokvstore_test

import (
	"bytes"
	"encoding/json"
	"fmt"
	"math"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/canonical"
	"github.com/loopx-project/loopx-migrate/internal/store/nokvstore"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture/nokvtest"
	"github.com/loopx-project/loopx-migrate/internal/test/storetest"
)

// captured is an expected.json of the NoKV fixtures.
type captured struct {
	Tenant   string                  `json:"tenant_id"`
	Goal     string                  `json:"goal_id"`
	Path     string                  `json:"path"`
	Identity fixture.Answer          `json:"identity"`
	Load     fixture.Answer          `json:"load"`
	Receipts []fixture.ReceiptAnswer `json:"receipts"`
	Scans    []fixture.ScanAnswer    `json:"scans"`
	Commits  []struct {
		Result fixture.Answer `json:"result"`
	} `json:"commits"`
	Refusals map[string]struct {
		Kind string `json:"conflict_kind"`
	} `json:"refusals"`
	BadScans []struct {
		After  string         `json:"after"`
		Limit  float64        `json:"limit"`
		Result fixture.Answer `json:"result"`
	} `json:"bad_scans"`
}

// TestDocumentsOfLoopX_Slow reads what LoopX wrote through a real server, and writes it again: each commit
// makes the bytes that LoopX published for it.
func TestDocumentsOfLoopX_Slow(t *testing.T) {
	for _, name := range []string{"one", "fifty", "edge"} {
		t.Run(name, func(t *testing.T) {
			said := fixture.Decode[captured](t, "nokv", name, "expected.json")
			text := fixture.Read(t, "nokv", name, "document.json")
			server := nokvtest.New(t)
			server.Rotate(t, said.Identity.StoreIdentity[len("nokv:loopx:"):])
			server.Put(t, said.Path, int64(len(said.Commits)), text)
			store := openAs(t, server, said.Tenant, said.Goal)
			answers := fixture.Answers{Identity: said.Identity, Load: said.Load, Scans: map[string][]fixture.ScanAnswer{}}
			for _, s := range said.Scans { // a digest is of the page as LoopX printed it, whose rows are in the others
				if s.Page.TransactionsSHA256 == "" {
					answers.Scans["whole"] = append(answers.Scans["whole"], s)
				}
			}
			for _, r := range said.Receipts {
				if r.Result.Status != "failed" {
					answers.Receipts = append(answers.Receipts, r)
				}
			}
			storetest.Answers(t, store, answers)
			said.refuse(t, store)
			page, err := store.Scan(t.Context(), 0, 1000)
			require.NoError(t, err)
			bulk := nokvtest.New(t)
			bulk.Rotate(t, trapIncarnation)
			loadAs(t, bulk, said.Tenant, said.Goal, page.Transactions)
			if _, made := bulk.Document(t, said.Path); fixture.SHA256(made) != inStandIn[name] {
				t.Error("loaded at once, the document differs from LoopX's in the stand-in")
			}

			again := nokvtest.New(t)
			again.Rotate(t, said.Identity.StoreIdentity[len("nokv:loopx:"):])
			writer, digests := openAs(t, again, said.Tenant, said.Goal), published(t, name)
			var on authority.Applied
			for i, row := range page.Transactions {
				on, err = writer.Commit(t.Context(), authority.CommitRequest{Expected: on.Revision, OperationID: row.OperationID,
					Events: row.Events, Projection: row.Projection, Receipts: row.Receipts})
				require.NoError(t, err)
				generation, made := again.Document(t, said.Path)
				if string(on.Revision) != said.Commits[i].Result.ProviderRevision || generation != int64(i+1) || fixture.SHA256(made) != digests[i] {
					t.Fatalf("commit %d is %+v, generation %d; LoopX says %+v", i+1, on, generation, said.Commits[i].Result)
				}
			}
			if _, made := again.Document(t, said.Path); !bytes.Equal(made, text) {
				t.Error("the document differs from LoopX's")
			}
		})
	}
}

// inStandIn are the SHA-256 of the documents that LoopX made of the same histories in another incarnation.
var inStandIn = map[string]string{
	"one":   "4790fea61555ed36d7e1636a9bdf2ec1d9988860dbd8bc32756848061408ef24",
	"fifty": "ac155bf4ce69fdbbcfb23a891eea30442b3fa2a7af4d953e7ac2f08e4c308f28",
	"edge":  "286b7f161440a7ee0b045f4f474b1fa3d3ff3b717726002bc35e0bcdf304c127",
}

func loadAs(t *testing.T, server nokvtest.Server, tenant, goal string, history []authority.Transaction) {
	t.Helper()
	options := optionsOf(server)
	options.Tenant, options.GoalID = tenant, goal
	candidate, err := nokvstore.OpenCandidate(t.Context(), options)
	require.NoError(t, err)
	for _, row := range history {
		require.NoError(t, candidate.Append(t.Context(), authority.Row{Transaction: row}))
	}
	require.NoError(t, candidate.Seal(t.Context()))
	require.NoError(t, candidate.Close())
}

// refuse asks for what LoopX refused of a document that is sound.
func (c captured) refuse(t *testing.T, store *nokvstore.Store) {
	t.Helper()
	refused := func(what string, err error, want string) {
		t.Helper()
		if _, reason := authority.ReasonOf(err); string(reason) != want || want == "" {
			t.Errorf("%s: %v, LoopX says %s", what, err, want)
		}
	}
	head := authority.Revision(c.Load.ProviderRevision)
	for name, request := range map[string]authority.CommitRequest{
		"stale_revision":       {Expected: "nokv:1:000000000000000000000000", OperationID: "another"},
		"used_operation":       {Expected: head, OperationID: string(c.Receipts[0].OperationID)},
		"create_over_existing": {OperationID: "another"},
	} {
		request.Events, request.Projection, request.Receipts = []byte("[]"), []byte("{}"), []byte("[]")
		_, err := store.Commit(t.Context(), request)
		refused(name, err, c.Refusals[name].Kind)
	}
	for _, r := range c.Receipts {
		if r.Result.Status == "failed" {
			_, err := store.Receipt(t.Context(), string(r.OperationID))
			refused(fmt.Sprintf("receipt of %q", string(r.OperationID)), err, r.Result.ReasonCode)
		}
	}
	for _, s := range c.BadScans {
		after, err := authority.Cursor(0), error(nil)
		if s.After != "" {
			after, err = authority.ParseCursor(s.After)
		}
		if err != nil || s.Limit != math.Trunc(s.Limit) {
			continue // nobody can ask for it here
		}
		_, err = store.Scan(t.Context(), after, int(s.Limit))
		refused(fmt.Sprintf("scan after %q, %v rows", s.After, s.Limit), err, s.Result.ReasonCode)
	}
}

// published are the digests of the documents that LoopX sent and that were applied.
func published(t *testing.T, name string) (digests []string) {
	type line struct {
		To struct {
			Operation string `json:"operation"`
			Bytes     struct {
				SHA256 string `json:"sha256"`
			} `json:"bytes_base64"`
		} `json:"to_helper"`
		From struct {
			Status string `json:"status"`
		} `json:"from_helper"`
	}
	sent := ""
	for _, l := range fixture.Lines[line](t, "nokv", name, "exchange.jsonl") {
		if l.To.Operation == "cas_publish_blob" {
			sent = l.To.Bytes.SHA256
		}
		if l.From.Status == "applied" {
			digests = append(digests, sent)
		}
	}
	return digests
}

func openAs(t *testing.T, server nokvtest.Server, tenant, goal string) *nokvstore.Store {
	t.Helper()
	options := optionsOf(server)
	options.Tenant, options.GoalID = tenant, goal
	store, err := nokvstore.Open(options)
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, store.Close()) })
	return store
}

type behaviour struct {
	Documents map[string]map[string]json.RawMessage `json:"documents"`
	Paths     []struct {
		Tenant fixture.Text `json:"tenant_id"`
		Goal   fixture.Text `json:"goal_id"`
		Path   string       `json:"path"`
	} `json:"paths"`
}

// The document in the stand-in, and whose it is.
const (
	documentPath    = "metadata/loopx-authority/076201ea11f91e5a6b2ebf0bb8d8af90.json"
	trapTenant      = "fixture-tenant"
	trapGoal        = "goal-traps-～😀"
	trapIncarnation = "0f1e2d3c4b5a69788796a5b4c3d2e1f0"
)

// edits make LoopX's damaged and odd documents of the stand-in's: the first text becomes the second,
// from the end where it starts with "$". Documents that are no edit are in whole.
var edits = map[string][2]string{
	"as_published": {}, "duplicate_top_key_last_right": {`{"committed"`, `{"tenant_id":"x","committed"`},
	"duplicate_top_key_last_wrong": {`$"fixture-tenant"}`, `"fixture-tenant","tenant_id":"x"}`},
	"extra_key":                    {`{"committed"`, `{"a":1,"committed"`}, "missing_key": {`$,"tenant_id":"fixture-tenant"`, ``},
	"schema_v1": {`$loopx_nokv_authority_store_v0`, `loopx_nokv_authority_store_v1`}, "other_tenant": {`$fixture-tenant`, `other`},
	"other_goal": {`$"goal_id":"goal-traps-`, `"goal_id":"other-`}, "storage_generation_text": {`$"storage_generation":17`, `"storage_generation":"17"`},
	"storage_generation_and_read_ahead": {`$"storage_generation":17`, `"storage_generation":18`},
	"event_changed":                     {`"events":[{`, `"events":[{"changed":true,`}, "revision_changed": {`"provider_revision":"nokv:1:`, `"provider_revision":"nokv:1:0`},
	"head_changed": {`$"head":{`, `"head":{"changed":true,`}, "cursor_number": {`{"cursor":"1"`, `{"cursor":1`},
	"transaction_extra_key": {`{"cursor":"1"`, `{"a":1,"cursor":"1"`}, "operation_padded": {`"operation_id":"trap-bootstrap","projection"`, `"operation_id":" trap-bootstrap","projection"`},
	"invalid_utf8": {`"trap-bootstrap"`, "\"trap-\xff\""},
}

func edited(name string, text []byte) (string, bool) {
	all := string(text)
	switch name {
	case "committed_empty":
		return `{"committed":[]` + all[strings.Index(all, `,"cursor":"17","goal_id"`):], true
	case "keys_reversed":
		reversed := ""
		for key, value := range canonical.Members(text) {
			reversed = fmt.Sprintf(`,%q:%s`, key, value) + reversed
		}
		return "{" + reversed[1:] + "}", true
	case "last_transaction_dropped":
		end := strings.Index(all, `],"cursor":"17","goal_id"`)
		return all[:strings.LastIndex(all[:end], `,{"cursor":"17"`)] + all[end:], true
	case "final_newline":
		return all + "\n", true
	case "byte_order_mark":
		return "\ufeff" + all, true
	case "pretty_printed":
		var out bytes.Buffer
		err := json.Indent(&out, text, "", "  ")
		return out.String(), err == nil
	case "empty", "not_json", "array":
		return map[string]string{"empty": "", "not_json": "hello", "array": "[]"}[name], true
	case "truncated":
		return all[:len(all)-200], true
	case "read_generation_ahead", "read_generation_zero", "identity_upper_case", "other_incarnation", "identity_other_workbench", "read_unavailable", "missing":
		return all, true
	}
	edit, known := edits[name]
	old, last := strings.CutPrefix(edit[0], "$")
	at := strings.Index(all, old)
	if last {
		at = strings.LastIndex(all, old)
	}
	return all[:max(at, 0)] + edit[1] + all[max(at, 0)+len(old):], known && at >= 0
}

// TestDamagedDocuments: to every document that can be made here the answers are LoopX's.
func TestDamagedDocuments(t *testing.T) {
	said := fixture.Decode[behaviour](t, "nokv", "behaviour.json")
	text := fixture.Read(t, "nokv", "standin", "document.json")
	server := nokvtest.New(t)
	for name, answers := range said.Documents {
		document, made := edited(name, text)
		if !made {
			t.Errorf("%s is not made here", name)
			continue
		}
		generation := map[string]int64{"read_generation_ahead": 18, "read_generation_zero": 0, "storage_generation_and_read_ahead": 18}
		at, other := generation[name]
		if !other {
			at = 17
		}
		incarnation := map[string]string{"identity_upper_case": strings.Repeat("0A", 16), "other_incarnation": strings.Repeat("f", 32),
			"identity_other_workbench": "other:" + strings.Repeat("f", 32)}[name]
		if incarnation == "" {
			incarnation = trapIncarnation
		}
		server.Rotate(t, incarnation)
		if server.Put(t, documentPath, at, []byte(document)); name == "missing" {
			server = nokvtest.New(t)
		}
		store := openAs(t, server, trapTenant, trapGoal)
		for verb, ask := range map[string]func() (authority.Applied, error){
			"identity": func() (none authority.Applied, err error) { _, err = store.Identity(t.Context()); return none, err },
			"load": func() (authority.Applied, error) {
				head, err := store.Load(t.Context())
				return authority.Applied{Cursor: head.Cursor, Revision: head.Revision}, err
			},
			"receipt": func() (authority.Applied, error) {
				receipt, err := store.Receipt(t.Context(), "trap-bootstrap")
				return authority.Applied{Cursor: receipt.Cursor, Revision: receipt.Revision}, err
			},
			"scan": func() (none authority.Applied, err error) { _, err = store.Scan(t.Context(), 0, 5); return none, err },
			"commit": func() (none authority.Applied, err error) {
				expected := authority.Revision("nokv:17:37647d2b4dcbf9a0bc85ed8f")
				if name == "missing" {
					expected = ""
				}
				return none, store.CheckCommit(t.Context(), authority.CommitRequest{Expected: expected, OperationID: "new",
					Events: []byte("[]"), Projection: []byte("{}"), Receipts: []byte("[]")})
			},
		} {
			var want struct {
				Status     string `json:"status"`
				ReasonCode string `json:"reason_code"`
				Cursor     string `json:"cursor"`
				Revision   string `json:"provider_revision"`
			}
			require.NoError(t, json.Unmarshal(answers[verb], &want))
			if name == "read_unavailable" && verb != "identity" {
				server.Break(t, "read_blob:unavailable")
			}
			found, err := ask()
			class, reason := authority.ReasonOf(err)
			if found.Cursor != 0 && (found.Cursor.String() != want.Cursor || string(found.Revision) != want.Revision) {
				t.Errorf("%s of %s: %+v, LoopX says %+v", verb, name, found, want)
			}
			if want.ReasonCode == "" && want.Status != "missing" {
				want.Status = ""
			}
			if string(class) != want.Status || string(reason) != want.ReasonCode {
				t.Errorf("%s of %s: %s/%s, LoopX says %s/%s", verb, name, class, reason, want.Status, want.ReasonCode)
			}
		}
	}
}
