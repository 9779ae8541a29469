package transfer_test

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	migrate "github.com/loopx-project/loopx-migrate"
	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/internal/goal/stores"
	"github.com/loopx-project/loopx-migrate/internal/goal/transferlog"
	"github.com/loopx-project/loopx-migrate/internal/loopx/gateway"
	"github.com/loopx-project/loopx-migrate/internal/store/driver"
	"github.com/loopx-project/loopx-migrate/internal/store/pgstore"
	"github.com/loopx-project/loopx-migrate/internal/system/pathname"
	"github.com/loopx-project/loopx-migrate/internal/test/pgtest"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// killedBeforePublishing leaves a hand-over whose file is complete and has no name yet.
func (m *machine) killedBeforePublishing(t *testing.T) *transferlog.Record {
	t.Helper()
	registered := read(t, m.options.Registry)
	m.export(true)
	open, err := transferlog.Open(manifest.Open(m.place))
	require.NoError(t, err)
	partial := filepath.Join(filepath.Dir(open.File), ".loopx-migrate-"+open.ID, "partial")
	require.NoError(t, errors.Join(os.Mkdir(filepath.Dir(partial), 0o700), os.Rename(open.File, partial), open.Save(manifest.Open(m.place), transferlog.Publishing)))
	write(t, m.options.Registry, registered)
	return open
}

func TestResumeDoesNotPublishAHandOverThatWasUnfrozen(t *testing.T) {
	t.Parallel()
	m := newMachineWithShop(t)
	open := m.killedBeforePublishing(t)
	require.NoError(t, fence.Restore(m.place, open.Selector))
	expectRefusal(t, m.runRequest(migrate.Request{Command: migrate.Resume}), "hand_over_undone")
	if left, err := os.ReadDir(filepath.Dir(open.File)); err != nil || len(left) > 0 {
		t.Errorf("%v is left at the destination: %v", left, err)
	}
	require.NoError(t, m.commit("still-here"))
}

func TestResumeDoesNotPublishAHandOverThatPostgreSQLNoLongerFences(t *testing.T) {
	d := pgtest.New(t)
	operator := d.Role(t, "operator")
	_, err := pgstore.Install(t.Context(), pgstore.Server{DSN: d.DSN(pgtest.Admin)}, pgstore.InstallOptions{Identity: pgstore.NewIdentity(), Operators: []string{operator}})
	require.NoError(t, err)
	t.Setenv("PGPASSWORD", d.Password())
	m := newMachineWithShop(t)
	m.options.Postgres, m.options.Tenant = "postgres://"+operator+"@127.0.0.1:"+strconv.Itoa(d.Port())+"/"+d.Name+"?sslmode=disable", "acme"
	require.NoError(t, m.runRequest(migrate.Request{Command: migrate.Cutover, To: migrate.Target{Kind: migrate.PostgreSQL}}, "needs_service_runtime", "rehearsal_missing"))
	open := m.killedBeforePublishing(t)

	// The abort lifts the server's fence, and then this host's files are put back as they were before it.
	partial := filepath.Join(filepath.Dir(open.File), ".loopx-migrate-"+open.ID, "partial")
	frozen, content := read(t, m.place.Selector()), read(t, partial)
	require.NoError(t, m.runRequest(abort, "handed_over:4"))
	write(t, m.place.Selector(), frozen)
	write(t, partial, content)
	require.NoError(t, open.Save(manifest.Open(m.place), transferlog.Publishing))

	err = m.runRequest(migrate.Request{Command: migrate.Resume})
	expectRefusal(t, err, "step_unfinished")
	if expectMentions(t, "the refusal", err.Error(), "no longer fenced"); pathname.Exists(open.File) {
		t.Error("the file was published while the server takes writes")
	}
}

func TestRepeatingAnAbortedHandOverWritesNoFile(t *testing.T) {
	t.Parallel()
	m, file := newMachineWithShop(t), filepath.Join(t.TempDir(), "goal.tar.gz")
	plan, err := m.goal().Preview(t.Context(), migrate.Request{Command: migrate.Export, Backup: file, HandOver: true})
	require.NoError(t, err)
	_, err = m.goal().Execute(t.Context(), plan)
	require.NoError(t, err)
	require.NoError(t, m.runRequest(abort, "handed_over:4"))
	require.NoError(t, os.RemoveAll(filepath.Join(m.place.Migration(), "outcomes"))) // as after a kill just before the outcome is stored
	_, err = m.goal().Execute(t.Context(), plan)
	if expectRefusal(t, err, "hand_over_undone"); pathname.Exists(file) {
		t.Error("the file was written again")
	}
	require.NoError(t, m.commit("still-here"))
}

func TestGoalBehindAnotherProgramsFenceIsNotHandedOver(t *testing.T) {
	t.Parallel()
	m := newMachineWithShop(t)
	opened, err := stores.Opener{}.Open(t.Context(), m.database(driver.AccessWrite))
	require.NoError(t, err)
	now, err := opened.Load(t.Context())
	require.NoError(t, err)
	fenced := opened.(interface {
		EngageFence(context.Context, string, authority.Applied) error
	})
	require.NoError(t, errors.Join(fenced.EngageFence(t.Context(), "another-program", authority.Applied{Cursor: now.Cursor, Revision: now.Revision}), opened.Close()))
	if m.exportsNothing(t, m.goal(), true, "no_store_is_authority"); fence.ReadSelector(m.place).Frozen != nil {
		t.Error("the Goal was frozen")
	}
}

func TestFileThatRestoreWouldRefuseIsNotPublished(t *testing.T) {
	t.Parallel()
	m := newMachineWithShop(t)
	// The path still leads to the state file, but has more elements than a restore accepts.
	m.edit(t, m.options.Registry, "ACTIVE_GOAL_STATE.md", strings.Repeat("./", 100)+"ACTIVE_GOAL_STATE.md")
	for _, handOver := range []bool{false, true} {
		m.exportsNothing(t, m.goal(), handOver, "read_back_differs")
	}
	require.NoError(t, m.commit("still-here"))
}

func TestSettingsChangedBetweenAKillAndResumeAreKept(t *testing.T) {
	t.Parallel()
	// resume returns the warnings, and where the copy belongs.
	resume := func(t *testing.T, meanwhile func(m *machine, kept string)) (m *machine, warnings, kept string, err error) {
		m = newMachineWithShop(t)
		kept = filepath.Join(m.place.Migration(), "quarantine", m.killedBeforePublishing(t).ID, "registry-at-hand-over.json")
		meanwhile(m, kept)
		plan, err := m.goal().Preview(t.Context(), migrate.Request{Command: migrate.Resume})
		require.NoError(t, err)
		result, err := m.goal().Execute(t.Context(), plan)
		return m, fmt.Sprint(result.Notes), kept, err
	}
	t.Run("unchanged", func(t *testing.T) {
		_, warnings, kept, err := resume(t, func(*machine, string) {})
		if err != nil || pathname.Exists(kept) || strings.Contains(warnings, "settings") {
			t.Errorf("got %v with %s, or a copy was made", err, warnings)
		}
	})
	for name, earlierCopy := range map[string]bool{"changed": false, "changed, and killed again after the copy": true} {
		t.Run(name, func(t *testing.T) {
			m, warnings, kept, err := resume(t, func(m *machine, kept string) {
				if m.addAgent(t, "agent-east"); earlierCopy {
					write(t, kept, read(t, m.options.Registry))
				}
			})
			require.NoError(t, err)
			expectMentions(t, "the warning", warnings, "settings were changed", filepath.Base(kept))
			if expectMentions(t, "the copy", read(t, kept), "agent-east"); strings.Contains(read(t, m.options.Registry), "agent-east") {
				t.Error("the Goal is still registered")
			}
		})
	}
	t.Run("no copy can be made", func(t *testing.T) {
		m, _, _, err := resume(t, func(m *machine, kept string) {
			m.addAgent(t, "agent-east")
			write(t, filepath.Dir(kept), "in the way")
		})
		expectRefusal(t, err, "step_unfinished")
		expectMentions(t, "the registry", read(t, m.options.Registry), "agent-east")
	})
}

func TestJoinedHostRestoresNoHandOverThatItsServiceTookBack(t *testing.T) {
	t.Parallel()
	serving, joined := newMachineWithShop(t), newMachine(t, "shop")
	file := saveBackup(t, []byte(read(t, serving.export(true))))
	require.NoError(t, serving.runRequest(abort, "handed_over:4"))

	certificate, err := gateway.Certificate(serving.place.Root(), "", "")
	require.NoError(t, err)
	pin, err := gateway.Pin(serving.place.Root())
	require.NoError(t, err)
	listener, err := gateway.ListenTCP("127.0.0.1:0")
	require.NoError(t, err)
	served := make(chan error, 1)
	go func() {
		served <- gateway.ServeTLS(t.Context(), listener, certificate,
			gateway.Config{Stores: stores.Opener{}, Root: serving.place.Root(), Timeout: time.Minute, Log: slog.New(slog.DiscardHandler)})
	}()
	t.Cleanup(func() { require.NoError(t, <-served) })
	invitation := gateway.Invitation{Endpoint: gateway.Endpoint{Address: listener.Addr().String(), Pin: pin}, GoalID: "shop"}
	link := gateway.Link{Endpoint: invitation.Endpoint, Host: "laptop", Token: rand.Text(), Registry: joined.options.Registry}
	require.NoError(t, gateway.UpdateHosts(t.Context(), serving.place, time.Minute, func(h *gateway.Hosts) (err error) {
		h.Registry, link.Alias, link.GoalID = serving.options.Registry, h.Alias, "shop"
		invitation.Secret, err = h.Invite(gateway.Host{Name: link.Host}, time.Hour)
		return err
	}))
	write(t, joined.place.WriterFence(), read(t, serving.place.WriterFence()))
	require.NoError(t, errors.Join(invitation.Redeem(t.Context(), link.Token), link.Save(joined.place),
		os.MkdirAll(filepath.Dir(joined.place.Selector()), 0o700), fence.Select(joined.place, link.Selection())))

	err = joined.restore(file, "commands_in_backup")
	expectRefusal(t, err, "goal_in_server")
	if expectMentions(t, "the refusal", err.Error(), "still serves"); pathname.Exists(joined.place.Database()) || !gateway.Joined(joined.place) {
		t.Error("the host has a second copy of the Goal")
	}
}
