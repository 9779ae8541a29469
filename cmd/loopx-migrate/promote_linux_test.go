package main

import (
	"testing"

	"github.com/stretchr/testify/assert"
)

func TestDeclinedPromotionLeadsToTheRehearsalsFile(t *testing.T) {
	t.Parallel()
	m := newServerUser(t)
	for _, command := range []string{"pg install", "freeze --to postgres --tenant acme --accept needs_service_runtime --reason test", "import", "compare"} {
		m.RunCLI(command + " --yes").OK(t)
	}

	declined := manyGoals{m.Host}.atTerminal("promote --confirm").typeAfter("Accept this hold? [y/N] ", "n\n").agreeToEverything()

	declined.Want(t, 3, "a result from before the freeze")
	assert.Equal(t, []string{"  loopx-migrate promote --rehearsal FILE --confirm", "  loopx-migrate abort --confirm"}, nextCommands(declined.Text))
}
