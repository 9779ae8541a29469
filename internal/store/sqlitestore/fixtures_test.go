package sqlitestore

import (
	"context"
	"errors"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
)

// defective is expected.json of a malformed or tolerated store.
type defective struct {
	Goal     string                               `json:"goal_id"`
	Variants map[string]map[string]fixture.Answer `json:"variants"`
}

// variants are the ways LoopX was asked, and ours to match.
var variants = map[string]Options{
	"existing_only": {Mode: ReadWrite},
	"pinned":        {Mode: ReadWrite, ExpectedIdentity: "sqlite:00000000000000000000000000000000"},
}

const goalSmall = "goal-small"

func TestDefectsAreAnsweredAsLoopXDoes(t *testing.T) {
	fixture.SkipIfShort(t)
	for _, d := range fixture.Defects(t, "sqlite-v2") {
		expected := fixture.Decode[defective](t, d.Group, d.Name, "expected.json")
		for variant, o := range variants {
			verbs := expected.Variants[variant]
			t.Run(d.Name+"/"+variant, func(t *testing.T) {
				for verb, answer := range verbs {
					o.Path, o.GoalID = databaseOf(t, filepath.Join(d.Group, d.Name), expected.Goal), expected.Goal
					requireAnswer(t, verb, answer, ask(t, openStore(t, o), verb))
				}
			})
		}
	}
}

// Reading modes have no commit; the rest must be the same, byte for byte of the file too.
func TestDefectsReadUntouched(t *testing.T) {
	fixture.SkipIfShort(t)
	for _, d := range fixture.Defects(t, "sqlite-v2") {
		if d.Name == "sqlite-v2--expected-identity-other" {
			continue // nothing is wrong with it but what it is opened with
		}
		expected := fixture.Decode[defective](t, d.Group, d.Name, "expected.json")
		t.Run(d.Name, func(t *testing.T) {
			path := databaseOf(t, filepath.Join(d.Group, d.Name), expected.Goal)
			before := fixture.TreeHash(t, filepath.Dir(path))
			s := openStore(t, Options{Path: path, GoalID: expected.Goal, Mode: Untouched})
			for verb, answer := range expected.Variants["existing_only"] {
				if verb != "commit" {
					requireAnswer(t, verb, answer, ask(t, s, verb))
				}
			}
			requireClosed(t, s)
			fixture.Unchanged(t, filepath.Dir(path), before)
		})
	}
}

// databaseOf copies a fixture and returns its database.
func databaseOf(t testing.TB, name, goal string) string {
	t.Helper()
	return filepath.Join(fixture.Copy(t, name), "store", DatabaseName(goal))
}

func openStore(t testing.TB, o Options) *Store {
	t.Helper()
	s, err := Open(o)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { requireClosed(t, s) })
	return s
}

func requireClosed(t testing.TB, s interface{ Close() error }) {
	t.Helper()
	if err := s.Close(); err != nil {
		t.Errorf("close: %v", err)
	}
}

// said is an answer in the fixtures' terms.
func said(err error, status string, cursor authority.Cursor, rev authority.Revision) fixture.Answer {
	answer := fixture.Answer{Status: status, ProviderRevision: string(rev)}
	if cursor != 0 {
		answer.Cursor = cursor.String()
	}
	var e *authority.Error
	if errors.As(err, &e) {
		return fixture.Answer{Status: string(e.Class), ReasonCode: string(e.Reason), Reason: e.Detail}
	}
	if err != nil {
		return fixture.Answer{Status: "no *authority.Error: " + err.Error()}
	}
	return answer
}

// ask puts the question that a key of the fixtures stands for.
func ask(t *testing.T, s *Store, verb string) fixture.Answer {
	t.Helper()
	ctx := context.Background()
	receipts := map[string]string{"receipt_first": "bootstrap-1", "receipt_middle": "op-006", "receipt_last": "op-012", "receipt_absent": "op-absent"}
	switch verb {
	case "store_identity":
		id, err := s.Identity(ctx)
		answer := said(err, "available", 0, "")
		answer.StoreIdentity = string(id)
		return answer
	case "load":
		head, err := s.Load(ctx)
		return said(err, "loaded", head.Cursor, head.Revision)
	case "commit":
		applied, err := s.Commit(ctx, authority.CommitRequest{
			Expected: "sqlite:1a1710e50cdf4a95a03f277164661ccc:12", OperationID: "op-013",
			Events: []byte(`[]`), Projection: []byte(`{"a":1}`), Receipts: []byte(`[]`),
		})
		return said(err, "applied", applied.Cursor, applied.Revision)
	case "audit":
		lineage, err := s.Audit(ctx, nil, nil)
		return said(err, "verified", lineage.End.Cursor, "")
	}
	if id, isReceipt := receipts[verb]; isReceipt {
		receipt, err := s.Receipt(ctx, id)
		return said(err, "found", receipt.Cursor, receipt.Revision)
	}
	after, limit := scanArguments(t, verb)
	page, err := s.Scan(ctx, after, limit)
	answer := said(err, "page", page.Next, "")
	answer.HasMore = page.HasMore
	return answer
}

// scanArguments reads "scan_6_2" or "scan_null_64".
func scanArguments(t *testing.T, verb string) (authority.Cursor, int) {
	t.Helper()
	part := strings.Split(verb, "_")
	if len(part) != 3 || part[0] != "scan" {
		t.Fatalf("unknown question %q", verb)
	}
	limit, err := strconv.Atoi(part[2])
	if err != nil {
		t.Fatal(err)
	}
	if part[1] == "null" {
		return 0, limit
	}
	after, err := authority.ParseCursor(part[1])
	if err != nil {
		t.Fatal(err)
	}
	return after, limit
}

// requireAnswer compares status, reason code and reason; of what was found, the place.
func requireAnswer(t *testing.T, verb string, want, got fixture.Answer) {
	t.Helper()
	if want.Status != got.Status || want.ReasonCode != got.ReasonCode {
		t.Errorf("%s: %s/%s (%s), LoopX says %s/%s", verb, got.Status, got.ReasonCode, got.Reason, want.Status, want.ReasonCode)
	}
	// A message of LoopX's JSON parser is the only reason that is no fixed sentence.
	if want.Reason != got.Reason && !strings.Contains(want.Reason, "in JSON at position") {
		t.Errorf("%s: reason %q, LoopX says %q", verb, got.Reason, want.Reason)
	}
	if want.Status == "page" {
		want.Cursor = want.NextCursor
	}
	if verb != "audit" && want.Cursor != got.Cursor || want.StoreIdentity != got.StoreIdentity || want.HasMore != got.HasMore {
		t.Errorf("%s: %+v, LoopX says %+v", verb, got, want)
	}
}
