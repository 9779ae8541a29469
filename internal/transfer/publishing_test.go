package transfer_test

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	migrate "github.com/loopx-project/loopx-migrate"
	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/internal/pathname"
	"github.com/loopx-project/loopx-migrate/internal/pgtest"
	"github.com/loopx-project/loopx-migrate/internal/transfer/record"
	"github.com/loopx-project/loopx-migrate/manifest"
	"github.com/loopx-project/loopx-migrate/side"
	"github.com/loopx-project/loopx-migrate/store"
	"github.com/loopx-project/loopx-migrate/store/pgstore"
)

// killedBeforePublishing leaves a hand-over whose file is complete and has no name yet.
func (m *machine) killedBeforePublishing(t *testing.T) *record.Record {
	t.Helper()
	registered := read(t, m.options.Registry)
	m.export(true)
	open, err := record.Open(manifest.Open(m.place))
	must(t, err)
	partial := filepath.Join(filepath.Dir(open.File), ".loopx-migrate-"+open.ID, "partial")
	must(t, errors.Join(os.Mkdir(filepath.Dir(partial), 0o700), os.Rename(open.File, partial), open.Save(manifest.Open(m.place), record.Publishing)))
	write(t, m.options.Registry, registered)
	return open
}

func TestResumeDoesNotPublishAHandOverThatWasUnfrozen(t *testing.T) {
	t.Parallel()
	m := withShop(t)
	open := m.killedBeforePublishing(t)
	must(t, fence.Restore(m.place, open.Selector))
	refused(t, m.do(migrate.Request{Command: migrate.Resume}), "hand_over_undone")
	if left, err := os.ReadDir(filepath.Dir(open.File)); err != nil || len(left) > 0 {
		t.Errorf("%v is left at the destination: %v", left, err)
	}
	must(t, m.commit("still-here"))
}

func TestResumeDoesNotPublishAHandOverThatPostgreSQLNoLongerFences(t *testing.T) {
	d := pgtest.New(t)
	operator := d.Role(t, "operator")
	_, err := pgstore.Install(t.Context(), pgstore.Server{DSN: d.DSN(pgtest.Admin)}, pgstore.InstallOptions{Identity: pgstore.NewIdentity(), Operators: []string{operator}})
	must(t, err)
	t.Setenv("PGPASSWORD", d.Password())
	m := withShop(t)
	m.options.Postgres, m.options.Tenant = "postgres://"+operator+"@127.0.0.1:"+strconv.Itoa(d.Port())+"/"+d.Name+"?sslmode=disable", "acme"
	must(t, m.do(migrate.Request{Command: migrate.Cutover, To: migrate.Target{Kind: migrate.PostgreSQL}, MaxStall: 5 * time.Minute}, "needs_service_runtime", "rehearsal_missing"))
	open := m.killedBeforePublishing(t)

	// The abort lifts the server's fence, and then this host's files are put back as they were before it.
	partial := filepath.Join(filepath.Dir(open.File), ".loopx-migrate-"+open.ID, "partial")
	frozen, content := read(t, m.place.Selector()), read(t, partial)
	must(t, m.do(abort, "handed_over:4"))
	write(t, m.place.Selector(), frozen)
	write(t, partial, content)
	must(t, open.Save(manifest.Open(m.place), record.Publishing))

	err = m.do(migrate.Request{Command: migrate.Resume})
	refused(t, err, "step_unfinished")
	if mentions(t, "the refusal", err.Error(), "no longer fenced"); pathname.Exists(open.File) {
		t.Error("the file was published while the server takes writes")
	}
}

func TestRepeatingAnAbortedHandOverWritesNoFile(t *testing.T) {
	t.Parallel()
	m, file := withShop(t), filepath.Join(t.TempDir(), "goal.tar.gz")
	plan, err := m.goal().Preview(t.Context(), migrate.Request{Command: migrate.Export, Backup: file, HandOver: true})
	must(t, err)
	_, err = m.goal().Execute(t.Context(), plan)
	must(t, err)
	must(t, m.do(abort, "handed_over:4"))
	must(t, os.RemoveAll(filepath.Join(m.place.Migration(), "outcomes"))) // as after a kill just before the outcome is stored
	_, err = m.goal().Execute(t.Context(), plan)
	if refused(t, err, "hand_over_undone"); pathname.Exists(file) {
		t.Error("the file was written again")
	}
	must(t, m.commit("still-here"))
}

func TestGoalBehindAnotherProgramsFenceIsNotHandedOver(t *testing.T) {
	t.Parallel()
	m := withShop(t)
	opened, err := store.Opener{}.Open(t.Context(), m.database(side.AccessWrite))
	must(t, err)
	now, err := opened.Load(t.Context())
	must(t, err)
	fenced := opened.(interface {
		EngageFence(context.Context, string, authority.Applied) error
	})
	must(t, errors.Join(fenced.EngageFence(t.Context(), "another-program", authority.Applied{Cursor: now.Cursor, Revision: now.Revision}), opened.Close()))
	if m.exportsNothing(t, m.goal(), true, "no_store_is_authority"); fence.ReadSelector(m.place).Frozen != nil {
		t.Error("the Goal was frozen")
	}
}

func TestFileThatRestoreWouldRefuseIsNotPublished(t *testing.T) {
	t.Parallel()
	m := withShop(t)
	// The path still leads to the state file, but has more elements than a restore accepts.
	m.edit(t, m.options.Registry, "ACTIVE_GOAL_STATE.md", strings.Repeat("./", 100)+"ACTIVE_GOAL_STATE.md")
	for _, handOver := range []bool{false, true} {
		m.exportsNothing(t, m.goal(), handOver, "read_back_differs")
	}
	must(t, m.commit("still-here"))
}
