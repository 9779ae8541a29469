package cutover_test

import (
	"context"
	"encoding/json"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/cutover"
	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/hold"
	"github.com/loopx-project/loopx-migrate/internal/fixture"
	"github.com/loopx-project/loopx-migrate/side"
)

// requireAuthority fails unless that kind of store is the authority.
func (r *rig) requireAuthority(kind authority.Kind) {
	r.Helper()
	status, err := r.flow.Status(context.Background())
	if err != nil {
		r.Fatal(err)
	}
	if status.Verdict.Kind != kind || status.Verdict.Blocked || len(status.Tripped) != 0 {
		r.Fatalf("authority %+v, tripped %v, want %s", status.Verdict, status.Tripped, kind)
	}
}

// requireJournalSelected fails unless an explicit selector names the journal, which is in format v1.
func (r *rig) requireJournalSelected() {
	r.Helper()
	r.requireAuthority(authority.KindFile)
	selected := fence.ReadSelector(r.flow.Place).Selection
	identity, err := os.ReadFile(r.flow.Place.StoreIdentity())
	if err != nil || selected == nil || selected.Provider != authority.KindFile || string(selected.StoreIdentity) != string(identity) {
		r.Fatalf("the selector says %+v and the folder %s, %v", selected, identity, err)
	}
	lineage, err := r.openStore(authority.KindFile, side.AccessUntouched).Audit(context.Background(), nil, nil)
	if err != nil || lineage.Format != authority.FormatFileV1 {
		r.Fatalf("the journal is %s, %v", lineage.Format, err)
	}
}

func (r *rig) requireSelectorState(want fence.SelectorState) {
	r.Helper()
	if got := fence.ReadSelector(r.flow.Place).State; got != want {
		r.Fatalf("the selector is %s, want %s", got, want)
	}
}

// requireRefusal fails unless a command is refused with that kind and reason.
func (r *rig) requireRefusal(request cutover.Request, kind hold.Kind, reason string) *hold.Refusal {
	r.Helper()
	_, err := r.tryRun(request)
	if err == nil {
		r.Fatalf("%s went through, want %s", request.Command, reason)
	}
	refusal := hold.AsRefusal(err)
	if refusal.Kind != kind || refusal.Reason != reason {
		r.Fatalf("%s: kind %d reason %s (%v), want %d %s", request.Command, refusal.Kind, refusal.Reason, err, kind, reason)
	}
	return refusal
}

// requireRefusalWithoutChange fails unless the command is refused and leaves the runtime root as it was.
func (r *rig) requireRefusalWithoutChange(request cutover.Request, kind hold.Kind, reason string) *hold.Refusal {
	r.Helper()
	before := r.hashRoot()
	refusal := r.requireRefusal(request, kind, reason)
	if changed := before.Diff(r.hashRoot()); len(changed) != 0 {
		r.Fatalf("the refused %s changed %v", request.Command, changed)
	}
	return refusal
}

// requireOutcome executes a request and fails unless it ends with that reason, or with that status for a success.
func (r *rig) requireOutcome(request cutover.Request, kind hold.Kind, want string) {
	r.Helper()
	result, err := r.flow.Run(r.Context(), request)
	gotKind, got := hold.KindDone, result.Status
	if err != nil {
		gotKind, got = hold.AsRefusal(err).Kind, hold.AsRefusal(err).Reason
	}
	if gotKind != kind || got != want {
		r.Fatalf("%s: %d %s (%v), want %d %s", request.Command, gotKind, got, err, kind, want)
	}
}

// requireFixtureReceipts are what LoopX's fixture says, asked of the store by operation id.
func (r *rig) requireFixtureReceipts(kind authority.Kind, fixtureName string) {
	r.Helper()
	s := r.openStore(kind, side.AccessUntouched)
	view, err := s.View(context.Background())
	if err != nil {
		r.Fatal(err)
	}
	defer func() { _ = errors.Join(view.Close(), s.Close()) }()
	var expected struct {
		Receipts []struct {
			OperationID string `json:"operation_id"`
			Cursor      string `json:"cursor"`
			SHA256      string `json:"receipts_sha256"`
		} `json:"receipts"`
	}
	if err := json.Unmarshal(fixture.Read(r.T, fixtureName, "expected.json"), &expected); err != nil || len(expected.Receipts) != 231 {
		r.Fatalf("%d receipts, %v", len(expected.Receipts), err)
	}
	for _, want := range expected.Receipts[:r.rows] {
		got, err := view.Receipt(context.Background(), want.OperationID)
		if err != nil || got.Cursor.String() != want.Cursor || authority.DigestOf(got.Receipts).String() != want.SHA256 {
			r.Fatalf("receipt of %s: cursor %s digest %s, %v; LoopX has %+v", want.OperationID, got.Cursor, authority.DigestOf(got.Receipts), err, want)
		}
	}
}

// requireFixtureRevisions fails unless its first rows have the revisions that LoopX gave them.
func (r *rig) requireFixtureRevisions(name string) {
	r.Helper()
	page, err := r.openStore(authority.KindFile, side.AccessUntouched).Scan(context.Background(), 0, r.rows)
	if err != nil {
		r.Fatal(err)
	}
	var expected struct {
		Receipts []struct {
			Revision string `json:"provider_revision"`
		} `json:"receipts"`
	}
	if err := json.Unmarshal(fixture.Read(r.T, name, "expected.json"), &expected); err != nil {
		r.Fatal(err)
	}
	for i, tx := range page.Transactions {
		if string(tx.Revision) != expected.Receipts[i].Revision {
			r.Fatalf("row %d has revision %s, LoopX gave it %s", i+1, tx.Revision, expected.Receipts[i].Revision)
		}
	}
}

func (r *rig) requireReceipt(kind authority.Kind, operation string) {
	r.Helper()
	r.requireAuthority(kind)
	store := r.openStore(kind, side.AccessUntouched)
	_, err := store.Receipt(r.Context(), operation)
	require.NoError(r.T, errors.Join(err, store.Close()))
}

// requireOperationsAfterFixture fails unless the store holds what LoopX's fixture holds and, after it,
// exactly these operations in this order.
func (r *rig) requireOperationsAfterFixture(kind authority.Kind, applied []string) {
	r.Helper()
	s := r.openStore(kind, side.AccessUntouched)
	view, err := s.View(context.Background())
	if err != nil {
		r.Fatal(err)
	}
	defer func() { _ = errors.Join(view.Close(), s.Close()) }()
	all, err := view.Operations(context.Background())
	if err != nil || len(all) < r.rows || !slices.Equal(all[r.rows:], applied) {
		r.Fatalf("%d operations, %v; the writer was told of %d", len(all), err, len(applied))
	}
	if first := fixture.ExpectedGoal(r.T, "goal-file-v1").Receipts[r.rows-1].OperationID; first != all[r.rows-1] {
		r.Fatalf("row %d is %q, LoopX has %q", r.rows, all[r.rows-1], first)
	}
}

// requireWritableWith fails unless the store is the authority, holds exactly these commits and takes another.
func (r *rig) requireWritableWith(kind authority.Kind, commits []string) {
	r.Helper()
	r.requireAuthority(kind)
	if got := r.listCommits(kind); !slices.Equal(got, commits) {
		r.Fatalf("the %s store holds %d commits that are not the expected %d", kind, len(got), len(commits))
	}
	require.NoError(r.T, r.tryCommit(kind))
}

// assertOnlyWritableStoreHas fails unless the authority has them all, and no other store takes a write.
func (r *rig) assertOnlyWritableStoreHas(committed []string) {
	r.Helper()
	o, err := r.flow.Goal().Observe(r.Context())
	if err != nil {
		r.Fatal(err)
	}
	leads := o.Authority().Kind
	store := r.openStore(leads, side.AccessUntouched)
	lacks := slices.Clone(committed)
	_, err = store.Audit(r.Context(), nil, func(row authority.Row) error {
		lacks = slices.DeleteFunc(lacks, func(id string) bool { return id == row.OperationID })
		return nil
	})
	if err != nil || len(lacks) > 0 {
		r.Errorf("the %s store takes writes and lacks %v, %v", leads, lacks, err)
	}
	r.appendCommits(leads, "after", 1)
	if leads == authority.KindPostgreSQL {
		return
	}
	server := r.openStore(authority.KindPostgreSQL, side.AccessWrite)
	if head, err := server.Load(r.Context()); err == nil {
		_, err = server.Commit(r.Context(), authority.CommitRequest{Expected: head.Revision, OperationID: "second",
			Events: []byte("[]"), Projection: head.Projection, Receipts: []byte("[]")})
		if err == nil {
			r.Errorf("the %s store and the server take writes", leads)
		}
	}
}

// requireManifestVerifies fails unless the whole record proves.
func (r *rig) requireManifestVerifies() {
	r.Helper()
	proof, err := r.flow.Goal().ProveRecord(context.Background())
	if err != nil {
		r.Fatal(err)
	}
	for _, side := range proof.Sides {
		if side.Problem != "" {
			r.Fatalf("%s %s %s: %s", side.Side, side.Kind, side.Where, side.Problem)
		}
	}
}

func (r *rig) requireFileText(path, text string) {
	r.Helper()
	if got := r.readText(path); got != text {
		r.Fatalf("%s is not what stood there: %d bytes, want %d", filepath.Base(path), len(got), len(text))
	}
}

func (r *rig) requireNoFile(path string) {
	r.Helper()
	if _, err := os.Lstat(path); !errors.Is(err, fs.ErrNotExist) {
		r.Fatalf("%s exists (%v)", filepath.Base(path), err)
	}
}
