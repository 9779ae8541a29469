package main

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/loopx-project/loopx-migrate/internal/test/e2e"
)

func TestDeclinedPromotionLeadsToTheRehearsalsFile(t *testing.T) {
	t.Parallel()
	m := e2e.NewServerUser(t)
	for _, command := range []string{"pg install", "freeze --to postgres --tenant acme --accept needs_service_runtime --reason test", "import", "compare"} {
		m.RunCLI(command + " --yes").OK(t)
	}

	declined := e2e.ManyGoals{Host: m.Host}.AtTerminal("promote --confirm").TypeAfter("Accept this hold? [y/N] ", "n\n").AgreeToEverything()

	declined.Want(t, 3, "a result from before the freeze")
	assert.Equal(t, []string{"  loopx-migrate promote --rehearsal FILE --confirm", "  loopx-migrate abort --confirm"}, nextCommands(declined.Text))
}
