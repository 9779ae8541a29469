package transfer_test

import (
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/format/registry"
	"github.com/loopx-project/loopx-migrate/internal/store/filestore"
)

// preferences returns the scope and the folder of an agent's instructions, as LoopX computes them.
func (m *machine) preferences() (scope, dir string) {
	scope = fmt.Sprintf(`{"agent_id":"agent-north","goal_id":"shop","goal_instance_id":null,"goal_state_ref":%s}`, registry.Quote(m.stateFile()))
	return scope, filepath.Join(m.place.Root(), "agent-preferences", fmt.Sprintf("%x", sha256.Sum256([]byte(scope))))
}

// instruct replaces the agent's instructions. Each is "key day statement".
func (m *machine) instruct(t *testing.T, instructions ...string) {
	t.Helper()
	scope, dir := m.preferences()
	require.NoError(t, os.RemoveAll(dir))
	write(t, filestore.IdentityPath(dir), "file:"+strings.Repeat("a", 32))
	var records []string
	for _, instruction := range instructions {
		words := strings.SplitN(instruction, " ", 3)
		records = append(records, fmt.Sprintf(`{"key":%q,"recorded_at":"2026-01-%sT00:00:00.000Z","state":"active","statement":%q}`, words[0], words[1], words[2]))
	}
	journal, err := filestore.Open(filestore.Options{Dir: dir, GoalID: "preferences"})
	require.NoError(t, err)
	defer journal.Close()
	_, err = journal.Commit(t.Context(), authority.CommitRequest{OperationID: "instruct", Events: []byte("[]"), Receipts: []byte("[]"),
		Projection: fmt.Appendf(nil, `{"records":[%s],"schema_version":"agent_preferences_v1","scope":%s}`, strings.Join(records, ","), scope)})
	require.NoError(t, err)
}

func (m *machine) instructed(t *testing.T, want map[string]string) {
	t.Helper()
	scope, dir := m.preferences()
	var journal struct {
		Head struct {
			Scope   json.RawMessage
			Records []struct{ Key, Statement string }
		}
	}
	require.NoError(t, json.Unmarshal([]byte(read(t, filestore.DocumentPath(dir, "preferences"))), &journal))
	got := map[string]string{}
	for _, r := range journal.Head.Records {
		got[r.Key] = r.Statement
	}
	if !maps.Equal(got, want) || string(journal.Head.Scope) != scope {
		t.Errorf("the instructions are %v in the scope %s, want %v", got, journal.Head.Scope, want)
	}
}

func TestInstructionsAreReplayedByKey(t *testing.T) {
	t.Parallel()
	desk, laptop := newMachineWithShop(t), newMachine(t, "shop")
	desk.instruct(t, "hours 02 Open at six", "prices 02 Never change prices", "rye 02 Bake rye")
	file := desk.export(false)
	require.NoError(t, laptop.restore(file, "commands_in_backup"))
	laptop.instructed(t, map[string]string{"hours": "Open at six", "prices": "Never change prices", "rye": "Bake rye"})

	desk.instruct(t, "hours 01 Open at five", "prices 03 Prices may change", "salt 01 Less salt")
	expectMentions(t, "the preview", notesOf(desk.expectHolds(file)), "instructions/agent-north.prices: this host's stays, since it was recorded later", `- statement: "Prices may change"`)
	reverse := desk.restoreTaking(file)
	desk.instructed(t, map[string]string{"hours": "Open at six", "prices": "Prices may change", "rye": "Bake rye", "salt": "Less salt"})
	expectRefusal(t, desk.restore(file), "goal_exists")
	desk.restoreTaking(file, reverse...)
	desk.instructed(t, map[string]string{"hours": "Open at five", "prices": "Never change prices", "rye": "Bake rye", "salt": "Less salt"})
}

func TestAHandOverHasOnlyTheSendersInstructions(t *testing.T) {
	t.Parallel()
	desk, laptop := newMachineWithShop(t), newMachine(t, "shop")
	desk.instruct(t, "hours 02 Open at six", "rye 02 Bake rye")
	require.NoError(t, laptop.restore(desk.export(true), "commands_in_backup"))
	laptop.instruct(t, "hours 01 Open at five")
	back := laptop.export(true)
	reverse := desk.restoreTaking(back)
	desk.instructed(t, map[string]string{"hours": "Open at five"})
	desk.restoreTaking(back, reverse...)
	desk.instructed(t, map[string]string{"hours": "Open at six", "rye": "Bake rye"})
}
