package filestore_test

import (
	"context"
	"errors"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/store/filestore"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
)

// answer is LoopX's answer to one verb, and ours in the same words.
type answer struct {
	Status       string   `json:"status"`
	Reason       string   `json:"reason"`
	ReasonCode   string   `json:"reason_code"`
	ConflictKind string   `json:"conflict_kind"`
	FilesChanged []string `json:"files_changed"`
	Cursor       string   `json:"cursor"`
	Revision     string   `json:"provider_revision"`
	HeadSHA256   string   `json:"head_sha256"`
	Current      string   `json:"current_provider_revision"`
	Rows         int      `json:"rows"`
	NextCursor   string   `json:"next_cursor"`
	HasMore      bool     `json:"has_more"`
}

type defective struct {
	Name     string                       `json:"name"`
	Goal     fixture.Text                 `json:"goal_id"`
	Variants map[string]map[string]answer `json:"variants"`
}

// unminted are the stores for which LoopX mints an identity unless it is told to use what is
// there. This one never does: a document goes with the identity it was written under.
var unminted = []string{"file-v0--document-and-identity-missing", "file-v0--identity-file-missing"}

// otherWords are the documents that this store, which reads both formats, refuses
// for another reason than a LoopX that reads one of them.
var otherWords = map[string]string{
	"file-v0--schema-v1": "file authority store checkpoint is missing or invalid",
}

func eachDefect(t *testing.T, check func(t *testing.T, group string, d fixture.Defect)) {
	defects := append(fixture.Defects(t, "file-v0"), fixture.Defects(t, "file-v1")...)
	if len(defects) != 62 {
		t.Errorf("%d file stores in the index", len(defects))
	}
	for _, d := range defects {
		t.Run(d.Name, func(t *testing.T) { check(t, d.Group, d) })
	}
}

func TestLoopXDefects_Slow(t *testing.T) {
	fixture.SkipIfShort(t)
	eachDefect(t, func(t *testing.T, group string, d fixture.Defect) {
		folder := filepath.Join(group, d.Name)
		want := fixture.Decode[defective](t, folder, "expected.json")
		for variant := range want.Variants {
			if variant != "default" || !slices.Contains(unminted, d.Name) {
				compareVariant(t, folder, want, variant)
			}
		}
	})
}

// compareVariant asks for everything that reads first; nothing may change by it,
// nor by a commit that is refused.
func compareVariant(t *testing.T, folder string, d defective, variant string) {
	t.Helper()
	dir := filepath.Join(fixture.Copy(t, folder), "store")
	options := filestore.Options{Dir: dir, GoalID: string(d.Goal)}
	if variant == "existing_only" {
		options.Mode = filestore.ReadWrite
	}
	store, before := open(t, options), fixture.TreeHash(t, dir)
	for verb, want := range d.Variants[variant] {
		if verb != "commit" {
			compareVerb(t, d, variant, verb, ask(t, store, verb), want)
		}
	}
	fixture.Unchanged(t, dir, before)
	got := ask(t, store, "commit")
	compareVerb(t, d, variant, "commit", got, d.Variants[variant]["commit"])
	if got.Status != "applied" {
		fixture.Unchanged(t, dir, before)
	}
}

func compareVerb(t *testing.T, d defective, variant, verb string, got, want answer) {
	t.Helper()
	at := d.Name + "/" + variant + "/" + verb
	if words, ok := otherWords[d.Name]; ok && want.Reason != "" && verb != "store_identity" {
		want.Reason = words
	}
	want.FilesChanged = nil
	if want.Status == "applied" {
		want.Revision = got.Revision // it hangs on a request that the fixture does not hold
	}
	if len(want.ReasonCode) > 0 && !fixedSentence(want.Reason) {
		want.Reason, got.Reason = "", ""
	}
	if prefix, _, found := strings.Cut(want.Reason, " JSON is invalid: "); found && strings.HasPrefix(got.Reason, prefix) {
		want.Reason, got.Reason = "", "" // what follows is V8's
	}
	if !equal(got, want) {
		t.Errorf("%s:\n got %+v\nwant %+v", at, got, want)
	}
}

func equal(got, want answer) bool {
	got.FilesChanged = nil
	return strings.Join([]string{got.Status, got.Reason, got.ReasonCode, got.ConflictKind, got.Cursor, got.Revision, got.HeadSHA256, got.Current, got.NextCursor}, "\n") ==
		strings.Join([]string{want.Status, want.Reason, want.ReasonCode, want.ConflictKind, want.Cursor, want.Revision, want.HeadSHA256, want.Current, want.NextCursor}, "\n") &&
		got.Rows == want.Rows && got.HasMore == want.HasMore
}

// fixedSentence reports whether the reason is LoopX's own and not an operating system's.
func fixedSentence(reason string) bool { return !strings.HasPrefix(reason, "EISDIR") }

// ask puts one verb of the fixtures to a store.
func ask(t *testing.T, store *filestore.Store, verb string) answer {
	t.Helper()
	ctx := context.Background()
	operations := map[string]string{
		"receipt_first": "bootstrap-1", "receipt_middle": "op-006", "receipt_last": "op-012", "receipt_absent": "no-such-operation",
	}
	switch {
	case verb == "store_identity":
		_, err := store.Identity(ctx)
		return refusalOr(t, err, answer{Status: "available"})
	case verb == "load":
		head, err := store.Load(ctx)
		return refusalOr(t, err, answer{Status: "loaded", Cursor: head.Cursor.String(), Revision: string(head.Revision), HeadSHA256: authority.DigestOf(head.Projection).String()})
	case operations[verb] != "":
		receipt, err := store.Receipt(ctx, operations[verb])
		return refusalOr(t, err, answer{Status: "found", Cursor: receipt.Cursor.String(), Revision: string(receipt.Revision)})
	case verb == "commit":
		applied, err := store.Commit(ctx, authority.CommitRequest{
			Expected: "file:12:36ebb0f12a0d1819dc9b4831", OperationID: "op-013", Events: []byte("[]"), Projection: []byte("{}"), Receipts: []byte("[]"),
		})
		return refusalOr(t, err, answer{Status: "applied", Cursor: applied.Cursor.String(), Revision: string(applied.Revision)})
	}
	parts := strings.Split(verb, "_") // scan_<after>_<limit>
	after := strings.Replace(parts[1], "null", "", 1)
	limit, err := strconv.Atoi(parts[2])
	require.NoError(t, err)
	page, err := store.Scan(ctx, cursor(t, after), limit)
	next := ""
	if page.Next > 0 {
		next = page.Next.String()
	}
	return refusalOr(t, err, answer{Status: "page", Rows: len(page.Transactions), NextCursor: next, HasMore: page.HasMore})
}

func refusalOr(t *testing.T, err error, success answer) answer {
	t.Helper()
	if err == nil {
		return success
	}
	var e *authority.Error
	if !errors.As(err, &e) {
		t.Fatalf("not an authority.Error: %v", err)
	}
	if strings.Contains(err.Error(), string(filepath.Separator)+"authority-store-") {
		t.Errorf("a path is named: %v", err)
	}
	got := answer{Status: string(e.Class), ReasonCode: string(e.Reason), Reason: e.Detail}
	if e.Class == authority.ClassConflict {
		return answer{Status: "conflict", ConflictKind: string(e.Reason), Current: string(e.Current.Revision)}
	}
	return got
}

// TestAuditOfDefects: what LoopX's reads refuse, an audit refuses with the place;
// what they tolerate it reports.
func TestAuditOfDefects(t *testing.T) {
	found := map[string]authority.Finding{
		"file-v0--duplicate-key-last-wins": {Code: authority.FindingDuplicateKey, Field: "goal_id"},
		"file-v0--surrounding-whitespace":  {Code: authority.FindingSpelling},
		"file-v0--wrong-read-model": {
			Code: authority.FindingReadModel, Cursor: 1, OperationID: "bootstrap-1",
			Field: "committed[0].projection.todo_read_model.records_sha256", Detail: "in 12 rows, of which this is the first",
		},
	}
	eachDefect(t, func(t *testing.T, group string, d fixture.Defect) {
		dir := filepath.Join(fixture.Copy(t, filepath.Join(group, d.Name)), "store")
		lineage, err := open(t, filestore.Options{Dir: dir, GoalID: "goal-small"}).Audit(context.Background(), nil, nil)
		if slices.Contains(unminted, d.Name) && errors.Is(err, authority.ErrUnavailable) {
			return
		}
		switch d.Load.Status {
		case "failed", "unavailable":
			expectPlace(t, err, d)
		case "missing":
			if d.Name != "file-v0--document-missing-identity-invalid" && (err != nil || lineage.Transactions != 0) {
				t.Errorf("audit of nothing: %v", err)
			}
		case "loaded":
			require.NoError(t, err)
			want, odd := found[d.Name]
			if odd && (len(lineage.Findings) == 0 || lineage.Findings[0] != want) || !odd && len(lineage.Findings) > 0 {
				t.Errorf("findings %+v, want %+v", lineage.Findings, want)
			}
		}
	})
}

func expectPlace(t *testing.T, err error, d fixture.Defect) {
	t.Helper()
	var e *authority.Error
	if !errors.As(err, &e) {
		t.Fatalf("audit: %v", err)
	}
	if string(e.Class) != d.Load.Status || string(e.Reason) != d.Load.ReasonCode {
		t.Errorf("audit: %v, LoopX's load: %s/%s", err, d.Load.Status, d.Load.ReasonCode)
	}
	whole := strings.Contains(e.Detail, "JSON is invalid") || strings.HasSuffix(e.Detail, "schema mismatch") || e.Class == authority.ClassUnavailable
	if e.Field == "" && !whole {
		t.Errorf("no field is named: %v", err)
	}
}
