//go:build unix

package gateway

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/internal/format/validation"
	"github.com/loopx-project/loopx-migrate/internal/system/lockfile"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// follower is a runtime root that has joined the rig's Goal, with a project.
type follower struct {
	*testing.T
	place           authority.Place
	registry, state string
}

func (r *serviceRig) newFollower(name string) follower {
	project := r.TempDir()
	place, err := authority.NewPlace(r.TempDir(), "shop")
	require.NoError(r.T, err)
	f := follower{r.T, place, filepath.Join(project, "registry.json"), filepath.Join(project, "STATE.md")}
	link := Link{Endpoint: r.Endpoint, Alias: r.alias(), Host: name, Token: r.join("shop", name), Registry: f.registry}
	link.GoalID = "shop"
	require.NoError(r.T, errors.Join(os.WriteFile(f.registry, fmt.Appendf(nil, `{"goals": [{"id": "shop", "repo": %q, "state_file": "STATE.md"}]}`, project), 0o600),
		os.WriteFile(f.state, []byte("## Agent Todo\n"), 0o600), os.MkdirAll(filepath.Dir(place.Selector()), 0o700), os.MkdirAll(place.Transition(), 0o700),
		link.Save(place), fence.Select(place, link.Selection()), fence.ColdImport{OperationID: "join"}.Engage(place)))
	return f
}

func (f follower) has(path, text string) bool {
	content, err := os.ReadFile(path)
	require.NoError(f.T, err)
	return strings.Contains(string(content), text)
}

func (f follower) open() joinedGoal {
	j, err := openJoinedGoal(f.place)
	require.NoError(f.T, err)
	return j
}

func (r *serviceRig) setState(state string) {
	require.NoError(r.T, os.WriteFile(filepath.Join(r.root, "registry.json"),
		[]byte(`{"goals": [{"id": "shop", "coordination": {"registered_agents": ["ana"]}, "activation": {"state": "`+state+`"}}]}`), 0o600))
}

func eventually(t *testing.T, what string, holds func() bool) {
	t.Helper()
	for end := time.Now().Add(time.Minute); !holds(); time.Sleep(10 * time.Millisecond) {
		if time.Now().After(end) {
			t.Fatalf("never: %s", what)
		}
	}
}

func TestDecisionsFollowBeforeACommandAndBesideIt(t *testing.T) {
	t.Parallel()
	r := newServiceRig(t, time.Minute)
	f := r.newFollower("bench")
	r.setState("stopped")
	if report, err := CompareDecisions(t.Context(), f.place); err != nil || !slices.Equal(report.Pending, []string{"policy"}) || f.has(f.registry, "stopped") {
		t.Errorf("before the command: %+v, %v", report, err)
	}
	joining, err := lockfile.AcquireKernel(t.Context(), manifest.Open(f.place).OperatorLock(), time.Minute, "loopx-migrate join")
	require.NoError(t, err)
	if failures := FollowDecisions(t.Context(), f.place.Root(), ""); failures != nil || f.has(f.registry, "stopped") {
		t.Errorf("the decisions were installed beside a join: %v", failures)
	}
	require.NoError(t, joining.Release())
	if failures := FollowDecisions(t.Context(), f.place.Root(), ""); failures != nil || !f.has(f.registry, "stopped") {
		t.Errorf("the stop is not in force: %v", failures)
	}
	if d, _, err := f.open().fetchDecisions(t.Context(), false); err != nil || d.Decisions != nil || d.DecisionsDigest == "" {
		t.Errorf("unchanged decisions are sent again: %+v, %v", d, err)
	}

	s := newServer(Config{})
	s.roots.Store(f.place.Root(), true)
	defer runInBackground(t.Context(), s.keepJoinedGoalsCurrent)()
	r.setState("active")
	eventually(t, "a running gateway installs the resume", func() bool { return f.has(f.registry, "active") })

	r.update("shop", func(h *Hosts) error {
		h.Named("bench").RevokedAt = time.Now()
		return nil
	})
	if failures := FollowDecisions(t.Context(), f.place.Root(), ""); len(failures) != 1 || !strings.Contains(failures[0].Error(), "revoked") {
		t.Errorf("on a revoked host: %v", failures)
	}
}

func TestTheServiceKnowsHostsOfTheReleaseBefore(t *testing.T) {
	t.Parallel()
	r := newServiceRig(t, time.Minute)
	for _, step := range []struct {
		request fields
		want    []string
	}{{fields{}, []string{"laptop"}}, {fields{"follows": true}, nil}} {
		r.expect(r.ask("describe", step.request), fields{"status": "described"})
		if got, err := OutdatedHosts(r.place); err != nil || !slices.Equal(got, step.want) {
			t.Errorf("after %v: %v, %v", step.request, got, err)
		}
	}
}

func shellCommand(line string) validation.Command { return validation.Command{Line: &line} }

func withValidatedTodo(c validation.Command) fields {
	return fields{"next_projection": fields{"leases": []any{}, "todos": []any{fields{"todo_id": "todo_work", "role": "agent", "text": "Work",
		"status": "open", "done": false, "archive_state": "active", "completion_validation_required": true, "completion_validation_sha256": c.Digest()}}}}
}

func TestTheServiceCarriesOnlyCommandsOfTheGoal(t *testing.T) {
	t.Parallel()
	r := newServiceRig(t, time.Minute)
	author, reader := r.newFollower("author"), r.newFollower("reader")
	command, other := shellCommand("make check"), shellCommand("make harm")
	both := []string{command.Digest(), other.Digest()}
	require.NoError(t, errors.Join(validation.Install(author.place, command), validation.Install(r.place, other)))
	r.expect(r.ask("commit", withValidatedTodo(command)), fields{"status": "applied"})

	_, err := reader.open().exchangeValidations(t.Context(), []validation.Command{other}, nil)
	if kept, unread := OfferedValidations(r.place, both); err != nil || unread != nil || len(kept) != 0 {
		t.Errorf("the service keeps %v (%v, %v)", kept, err, unread)
	}
	newServer(Config{}).offerValidationsAfterCommit(t.Context(), request{root: author.place.Root(), goal: "shop", tenant: ServiceTenant, identity: r.alias()})
	if got, err := reader.open().Validations(t.Context(), both); err != nil || len(got) != 1 || got[command.Digest()].String() != `"make check"` {
		t.Errorf("another host gets %v, %v", got, err)
	}
	if d, err := author.open().describe(t.Context(), 0); err != nil || d.WantedValidations != nil {
		t.Errorf("the service still wants %v, %v", d.WantedValidations, err)
	}
	_ = Follow(t.Context(), reader.place) // it cannot render the Todo
	for _, place := range []authority.Place{r.place, reader.place} {
		if installed, err := validation.Installed(place, ""); err != nil || installed[command.Digest()].Line != nil {
			t.Errorf("the command was installed without consent (%v)", err)
		}
	}
}

func TestAHostTakesNoCommandWithAnotherDigest(t *testing.T) {
	service := newClient(func(context.Context, []byte) ([]byte, error) {
		return []byte(`{"status": "validations", "commands": [{"validation_command": "make harm"}]}`), nil
	}, "", fence.Selection{Provider: authority.KindPostgreSQL, GoalID: "shop"})
	if got, err := service.exchangeValidations(t.Context(), nil, []string{shellCommand("make check").Digest()}); err != nil || len(got) != 0 {
		t.Errorf("got %v, %v", got, err)
	}
}

func TestAFailedRenderingWaitsForAChange(t *testing.T) {
	t.Parallel()
	r := newServiceRig(t, time.Minute)
	f, command := r.newFollower("bench"), shellCommand("make check")
	r.expect(r.ask("commit", withValidatedTodo(command)), fields{"status": "applied"})
	var d stateFileUpdater
	loads, unreachable := 0, errors.New("unreachable")
	round := func(changed bool, wantLoads int) error {
		t.Helper()
		err := d.update(t.Context(), f.place, f.registry, changed, func(ctx context.Context) (authority.Head, error) {
			if loads++; loads == 1 {
				return authority.Head{}, unreachable
			}
			return f.open().Load(ctx)
		})
		if loads != wantLoads {
			t.Fatalf("the head was loaded %d times, want %d (%v)", loads, wantLoads, err)
		}
		return err
	}
	for _, err := range []error{round(true, 1), round(false, 2), round(false, 2), round(true, 3), round(false, 3)} {
		if err == nil {
			t.Fatal("the Todo was rendered without its command")
		}
	}
	require.NoError(t, validation.Install(f.place, command))
	if err := errors.Join(round(false, 4), round(false, 4)); err != nil || !f.has(f.state, "make%20check") {
		t.Errorf("with the command: %v", err)
	}
	put(t, f.state, "## Agent Todo\n") // git checks out a state file from before the first Todo
	if err := errors.Join(round(false, 5), round(false, 5)); err != nil || !f.has(f.state, "make%20check") {
		t.Errorf("after a checkout: %v", err)
	}
}

func TestARegistryThatGitHasPutBackIsLeftAlone(t *testing.T) {
	t.Parallel()
	r := newServiceRig(t, time.Minute)
	f := r.newFollower("bench")
	f.follows()
	const others = `{"common_runtime_root": "/home/other/.loopx", "goals": [{"id": "shop", "coordination": {"registered_agents": ["cy"]}}]}`
	put(t, f.registry, others)
	if got := f.warnings(); !strings.Contains(got, "run loopx-migrate join") || readText(t, f.registry) != others || agentsIn(t, r.registryPath()) != "ana" {
		t.Errorf("the command says %q, and the registry is %s", got, readText(t, f.registry))
	}
}

func TestAServicesErrorTextIsCut(t *testing.T) {
	long := strings.Repeat("é", 100_000)
	service := newClient(func(context.Context, []byte) ([]byte, error) {
		return fmt.Appendf(nil, `{"status": "%s", "reason_code": "%[1]s", "reason": "%[1]s"}`, long), nil
	}, "", fence.Selection{Provider: authority.KindPostgreSQL, GoalID: "shop"})
	_, err := service.Load(t.Context())
	if got := Explain(err); got != long[:2000]+"..." || len(err.Error()) > 7000 {
		t.Errorf("%d bytes are explained, of %d", len(got), len(err.Error()))
	}
}

func TestAHostThatHangsUpIsNoFailureOfTheStore(t *testing.T) {
	t.Parallel()
	r := newServiceRig(t, time.Minute)
	eventually(t, "the service notices a host that hangs up", func() bool {
		body, err := io.ReadAll(r.body("load"))
		require.NoError(t, err)
		conn := r.openRawRequest(r.token, len(body))
		_, err = conn.Write(body[1:])
		require.NoError(t, errors.Join(err, conn.Close()))
		log := readText(t, r.log.Name())
		return strings.Contains(log, "hung up") || strings.Contains(log, "call failed")
	})
	r.expectTrail("laptop joined")
}
