//go:build unix

package main

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestRehearsalOfTheWrongArmLeadsToTheRightOne_Slow(t *testing.T) {
	t.Parallel()
	m := newServerUser(t)
	m.Sh("loopx-migrate pg install --yes && loopx-migrate rehearse --arms sqlite --operations 3 --out r.json")
	const move = "cutover --to postgres --tenant acme --rehearsal r.json --yes"

	withoutHook := m.RunCLI(move).Want(t, 3, "2 holds, of which 1 must be resolved")
	assert.Contains(t, nextCommands(withoutHook.Stderr)[0], "rehearse --arms postgresql")

	steps := nextCommands(m.RunCLI(move+" --accept needs_service_runtime --reason exec").Want(t, 3).Stderr)
	require.Len(t, steps, 2)
	m.Expect(strings.Join(steps, " && "), 0, "The rehearsal passed", "Migrated harbour-crane to PostgreSQL")
}

func TestJSONWarnsOfRowsThatAreNotMigrated(t *testing.T) {
	t.Parallel()
	for _, command := range []string{moveToSQLite, migrateAll + " --yes"} {
		assert.Nil(t, newManyGoals(t, 1).RunCLI(command+" --output json").OK(t).At("warnings"))

		l := newManyGoals(t, 1)
		pasted := strings.Replace(string(contentOf(t, l.stateFile(0))), "Agent Todo", "Agent Todo\n\n## User\u00a0Todo", 1)
		writeFile(t, l.stateFile(0), []byte(pasted))
		moved := l.RunCLI(command + " --output json").OK(t)
		assert.Contains(t, fmt.Sprint(moved.At("warnings")), "Not migrated: ", command)
	}
}
