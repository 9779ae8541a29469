package transfer_test

import (
	"encoding/json"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/internal/system/pathname"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture/backuptest"
)

// readCounters returns the three objects of counters in the project's registry, as a JSON list.
func (m *machine) readCounters(t *testing.T) string {
	t.Helper()
	var top map[string]any
	require.NoError(t, json.Unmarshal([]byte(read(t, m.options.Registry)), &top))
	counters := []any{top["goal_authority_generations"], top["goal_agent_generations"], top["goal_lifetimes"]}
	text, err := json.Marshal(counters)
	require.NoError(t, err)
	return string(text)
}

func TestTheGoalsCountersTravelAndNeverFall(t *testing.T) {
	t.Parallel()
	const secondLife = `"provenance": {"goal_instance_id": "ginst_1", "lifetime": 1},`
	const counted = `"goal_authority_generations": {"shop": 3, "x": 9}, "goal_lifetimes": {"shop": 1, "x": 9},
		"goal_agent_generations": {"shop": {"ana": 2, "ben": 1}, "x": {"ana": 9}},`
	for name, c := range map[string]struct{ entry, there, here, want string }{
		"no counters": {want: `[null, null, null]`},
		"a new machine": {entry: secondLife, there: counted,
			want: `[{"shop": 3}, {"shop": {"ana": 2, "ben": 1}}, {"shop": 1}]`},
		"higher ones here": {there: counted,
			here: `"goal_authority_generations": {"shop": 4, "y": 7}, "goal_agent_generations": {"shop": {"ben": 5}}`,
			want: `[{"shop": 4, "y": 7}, {"shop": {"ana": 2, "ben": 5}}, {"shop": 1}]`},
		"deleted here": {entry: secondLife, here: `"goal_lifetimes": {"shop": 2}`, want: `[null, null, {"shop": 1}]`},
		"values that LoopX would refuse": {want: `[null, {"shop": {"cy": 1}}, null]`,
			there: `"goal_authority_generations": {"shop": -1}, "goal_lifetimes": [],
				"goal_agent_generations": {"shop": {"ana": 0, "ben": "2", "cy": 1}},`},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			desk, laptop := newMachineWithShop(t), newMachine(t, "shop")
			desk.edit(t, desk.options.Registry, `"id": "shop"`, c.entry+`"id": "shop"`)
			desk.edit(t, desk.options.Registry, `"goals": [`, c.there+`"goals": [`)
			write(t, laptop.options.Registry, "{"+c.here+"}")
			file := desk.export(false)

			require.NoError(t, laptop.restore(file, "commands_in_backup"))

			assert.JSONEq(t, c.want, laptop.readCounters(t))
			_, contents := unpacked(t, file)
			assert.Empty(t, contents.Omitted)
		})
	}
}

func TestTheCountersComeBackWithALostRegistry(t *testing.T) {
	t.Parallel()
	m := newMachineWithShop(t)
	m.edit(t, m.options.Registry, `"goals": [`, `"goal_authority_generations": {"shop": 3}, "goals": [`)
	file := m.export(false)
	write(t, m.options.Registry, "{}")

	m.restoreTaking(file)

	assert.JSONEq(t, `[{"shop": 3}, null, null]`, m.readCounters(t))
}

func TestAHandOverRemovesMonitorsOnlyIfItsVersionCarriesThem(t *testing.T) {
	t.Parallel()
	for version, stays := range map[string]bool{"loopx_migrate_backup_v3": true, "loopx_migrate_backup_v4": false} {
		desk, laptop := newMachineWithShop(t), newMachineWithShop(t)
		scope := laptop.place.Root() + "/steward-monitors/shop/scopes/prices.json"
		write(t, scope, "{}")
		require.NoError(t, desk.commit("later"))
		all := backuptest.Unpack(t, []byte(read(t, desk.export(true))))

		laptop.restoreTaking(saveBackup(t, all.Replace("manifest.json", "loopx_migrate_backup_v4", version).Pack(t)))

		assert.Equal(t, stays, pathname.Exists(scope), version)
	}
}
