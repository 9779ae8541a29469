package decisions

import (
	"errors"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/internal/format/versioned"
	"github.com/loopx-project/loopx-migrate/internal/system/lockfile"
)

func activation(state, reason string) string {
	return `{"schema_version": "loopx_goal_activation_v1", "state": "` + state + `", "reason": "` + reason + `"}`
}

func TestPolicyFollowsIntoBothRegistries(t *testing.T) {
	desk, laptop := newTeam(t)
	laptop.warns(desk, "")
	desk.set("quota", `{"compute": 0.5, "window_hours": 12.0}`)
	desk.set("later_restriction", `"a <b> & c"`)
	desk.set("guards", "")
	desk.set("authority_sources", `[{"path": "GOAL.md"}]`)
	if pending := laptop.compare(desk).Pending; !slices.Equal(pending, []string{"policy"}) {
		t.Errorf("pending: %v", pending)
	}
	laptop.follow(desk)
	laptop.expect("quota", `{"compute": 0.5, "window_hours": 12.0}`)
	laptop.expect("later_restriction", `"a <b> & c"`)
	laptop.expect("guards", "")
	laptop.expect("next_probe", `"loopx --registry .loopx/registry.json check --scan-root laptop"`)
	if global := laptop.read(laptop.global); !strings.Contains(laptop.read(laptop.Registry), "GOAL.md") || strings.Contains(global, "GOAL.md") || !strings.Contains(global, "declared") {
		t.Errorf("the machine's registry must keep LoopX's summary of the sources:\n%s", global)
	}
	laptop.warns(desk, "")
}

func TestAnotherProjectsGoalOfTheSameNameIsLeftAlone(t *testing.T) {
	desk, laptop := newTeam(t)
	const others = `{"goals": [{"id": "shop", "source_registry": "/elsewhere/.loopx/registry.json"}]}`
	laptop.write(laptop.global, others)
	desk.set("activation", activation("stopped", "storm"))
	if laptop.follow(desk); laptop.read(laptop.global) != others {
		t.Errorf("the machine's registry became %s", laptop.read(laptop.global))
	}
}

func TestLocalSettingsAreUndoneAndKept(t *testing.T) {
	desk, laptop := newTeam(t)
	laptop.set("guards", `["mine"]`)
	laptop.follow(desk)
	laptop.expect("guards", `["default"]`)
	laptop.warns(desk, "replaced this host's settings (guards)")
	if !strings.Contains(laptop.copies(), "mine") {
		t.Error("no copy was kept")
	}
}

func TestStops(t *testing.T) {
	desk, laptop := newTeam(t)
	storm, calm, mine := activation("stopped", "storm"), activation("active", "calm"), activation("stopped", "mine")
	ownerSets := func(value, want string) {
		t.Helper()
		desk.set("activation", value)
		laptop.follow(desk)
		laptop.expect("activation", want)
	}
	ownerSets(storm, storm)
	laptop.set("activation", activation("active", "overruled"))
	ownerSets(storm, storm)
	laptop.warns(desk, "replaced this host's resume")
	ownerSets(calm, calm)

	laptop.set("activation", storm) // git checks out a tracked registry
	ownerSets(calm, calm)

	laptop.set("activation", mine)
	for _, value := range []string{calm, storm, calm, ""} {
		ownerSets(value, mine)
	}
	laptop.warns(desk, "stopped the Goal for itself")
	laptop.set("activation", activation("active", "back"))
	ownerSets(calm, calm)
}

func TestNoReasonKeepsAStopFromArrivingOrEnding(t *testing.T) {
	for name, reason := range map[string]string{"path": "/tmp is full", "surrogate": `\ud800`, "replacement": `\uFFFD`, "oversized": strings.Repeat("x", maxPolicy)} {
		t.Run(name, func(t *testing.T) {
			desk, laptop := newTeam(t)
			laptop.set("activation", activation("active", "/home is back"))
			desk.set("activation", activation("stopped", reason))
			if laptop.follow(desk); !strings.Contains(laptop.read(laptop.Registry), "stopped") || !strings.Contains(laptop.read(laptop.global), "stopped") {
				t.Errorf("the stop did not arrive: %s", laptop.read(laptop.Registry))
			}
			desk.set("activation", "")
			laptop.follow(desk)
			laptop.expect("activation", "")
		})
	}
}

// Release 0.4.0 left no record of what it installed.
func TestAStopFromBeforeTheFirstRoundStays(t *testing.T) {
	desk, laptop := newHost(t, "desk"), newHost(t, "laptop")
	laptop.set("activation_state", `"stopped"`)
	laptop.follow(desk)
	laptop.expect("activation_state", `"stopped"`)
}

// The record is saved again after the last part, so a stop that was installed before a crash must be on it already.
func TestAStopIsRecordedBeforeItIsInstalled(t *testing.T) {
	desk, laptop := newTeam(t)
	desk.set("activation", activation("stopped", "storm"))
	interrupted, err := laptop.newSyncRound(laptop.updateWith(desk.decisions()), true)
	require.NoError(t, err)
	_, err = interrupted.syncPolicy(t.Context())
	require.NoError(t, err)
	desk.set("activation", "")
	laptop.follow(desk)
	laptop.expect("activation", "")
}

func TestAStopArrivesWhateverElseIsWrong(t *testing.T) {
	desk, laptop := newTeam(t)
	desk.set("guards", `["`+strings.Repeat("x", maxPolicy)+`"]`)
	desk.set("activation", activation("stopped", "storm"))
	desk.write(cadencePath(desk.Place), "damaged")
	require.NoError(t, errors.Join(os.Remove(desk.state), os.MkdirAll(runIndexPath(desk.Place), 0o700)))
	laptop.write(laptop.recordPath(), "damaged")
	laptop.follow(desk)
	laptop.expect("activation", activation("stopped", "storm"))
	laptop.expect("guards", `["default"]`)
	if withheld := slices.Sorted(slices.Values(laptop.compare(desk).Withheld)); !slices.Equal(withheld, []string{"cadence", "guards", "operator gate", "prose"}) {
		t.Errorf("withheld: %q", withheld)
	}
}

func TestStatusSaysWhyAPartIsNotInstalled_Slow(t *testing.T) {
	desk, laptop := newTeam(t)
	desk.set("guards", `["new"]`)
	desk.editState("- Initialized.", "- Well done.")
	lock, err := lockfile.AcquireMarker(t.Context(), laptop.Registry, 0)
	require.NoError(t, err)
	if err := laptop.Install(t.Context(), laptop.updateWith(desk.decisions())); err == nil || !strings.Contains(laptop.read(laptop.state), "Well done") {
		t.Errorf("behind the registry's lock: %v, with\n%s", err, laptop.read(laptop.state))
	}
	laptop.warns(desk, "policy cannot be installed on this host")
	require.NoError(t, lock.Release())
	laptop.follow(desk)
	laptop.warns(desk, "")
}

func TestASlowAnswerDoesNotUndoANewerOne(t *testing.T) {
	desk, laptop := newTeam(t)
	unchanged := laptop.updateWith(desk.decisions())
	desk.set("guards", `["older"]`)
	slow := laptop.updateWith(desk.decisions())
	desk.set("activation", activation("stopped", "storm"))
	laptop.follow(desk)
	for _, u := range []Update{unchanged, slow} {
		if err := laptop.Install(t.Context(), u); !errors.Is(err, ErrSuperseded) {
			t.Errorf("got %v", err)
		}
	}
	laptop.expect("activation", activation("stopped", "storm"))
}

func TestARecordOfALaterReleaseIsLeftAlone(t *testing.T) {
	desk, laptop := newTeam(t)
	const later = `{"schema_version": "loopx_migrate_service_followed_v2"}`
	laptop.write(laptop.recordPath(), later)
	err := laptop.Install(t.Context(), laptop.updateWith(desk.decisions()))
	if _, newer := errors.AsType[*versioned.NewerError](err); !newer || laptop.read(laptop.recordPath()) != later {
		t.Errorf("got %v", err)
	}
}

func TestRegisterAgentsOnlyAdds(t *testing.T) {
	laptop := newHost(t, "laptop")
	require.NoError(t, laptop.RegisterAgents(t.Context(), []string{"ben"}))
	laptop.expect("coordination", `{"registered_agents": ["ana", "ben"], "agent_model": "peer_v1"}`)
}
