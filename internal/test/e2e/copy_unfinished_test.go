package e2e

import (
	"context"
	"errors"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/engine/cutover"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/goal/request"
	"github.com/loopx-project/loopx-migrate/internal/goal/stores"
	"github.com/loopx-project/loopx-migrate/internal/store/driver"
	"github.com/loopx-project/loopx-migrate/internal/store/progress"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture/nokvtest"
)

// diskFills has room for a copy's rows, but not for its seal.
type diskFills struct{ driver.Drivers }

func (s diskFills) Candidate(ctx context.Context, ref driver.Ref) (authority.Candidate, error) {
	candidate, err := s.Drivers.Candidate(ctx, ref)
	return unsealable{candidate}, err
}

type unsealable struct{ authority.Candidate }

func (c unsealable) Seal(ctx context.Context) error { return errors.Join(c.Flush(ctx), syscall.ENOSPC) }

func storeAt(t *testing.T, url string) driver.Ref {
	t.Helper()
	at, err := stores.Parse(url)
	if err != nil {
		t.Fatal(err)
	}
	ref, err := at.Ref(nokvGoal, nil)
	if err != nil {
		t.Fatal(err)
	}
	return ref
}

// exportOfThree previews the export of a journal with three transactions, and returns its execution.
func exportOfThree(t *testing.T, flow *cutover.Flow, to driver.Ref) func() error {
	t.Helper()
	journal, _ := fixture.FileV0(t, t.TempDir(), nokvGoal, fixture.History(1, 3, 1, 10))
	from := storeAt(t, "file:"+journal)
	r := request.Request{Command: "export", OperationID: "export-1"}
	preview, err := flow.CopyAlone(t.Context(), r, from, to)
	if err != nil {
		t.Fatal(err)
	}
	r.Execute, r.PlanDigest = true, preview.PlanDigest
	return func() error {
		_, err := flow.CopyAlone(t.Context(), r, from, to)
		return err
	}
}

func TestExportToAFullDiskIsUnfinished(t *testing.T) {
	t.Parallel()
	for _, url := range []string{"sqlite:" + filepath.Join(t.TempDir(), "goal.db"), "file:" + filepath.Join(t.TempDir(), "goal.json")} {
		flow := &cutover.Flow{Stores: diskFills{stores.Opener{}}}
		export := exportOfThree(t, flow, storeAt(t, url))
		if err := export(); !errors.Is(err, syscall.ENOSPC) || failure.AsRefusal(err).Reason != "copy_unfinished" {
			t.Errorf("%s: %v", url, err)
		}
		flow.Stores = stores.Opener{}
		if err := export(); err != nil {
			t.Errorf("%s, once there is room: %v", url, err)
		}
	}
}

func TestProgressOfAnExportCountsPublishes(t *testing.T) {
	t.Parallel()
	server, signs := nokvtest.New(t), 0
	flow := &cutover.Flow{Stores: stores.Opener{}, Watch: func(p progress.Report) {
		if p.Act != "copy" {
			return
		}
		signs++
		if published := len(server.Publishes(t)); int(p.Done) != published || p.Total != 3 {
			t.Errorf("%d of %d after %d publishes", p.Done, p.Total, published)
		}
	}}
	to := driver.Ref{Kind: authority.KindNoKV, Goal: nokvGoal, Workbench: "loopx", Tenant: "harbour", Server: server.Config(t)}
	if err := exportOfThree(t, flow, to)(); err != nil || signs < 3 {
		t.Errorf("%d signs of progress: %v", signs, err)
	}
}
