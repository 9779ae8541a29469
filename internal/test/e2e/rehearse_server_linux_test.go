package e2e

import (
	"os"
	"testing"

	"github.com/loopx-project/loopx-migrate/internal/postgres/pgserver"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
	"github.com/loopx-project/loopx-migrate/internal/test/fixture/clitest"
)

func TestRehearsalAsAUserWithoutANameOffersAnotherServer(t *testing.T) {
	t.Parallel()
	if os.Geteuid() != 0 || pgserver.Programs() == "" {
		t.Skip("it needs root and PostgreSQL's server programs")
	}
	b := fixture.NewBakery(t, fixture.BakeryState)
	// The capability lets that user reach the test's program and files.
	const nameless = "setpriv --reuid 4242 --regid 4242 --clear-groups " +
		"--inh-caps +dac_override --ambient-caps +dac_override "

	got := clitest.Local(t).Shell(nameless + "loopx-migrate rehearse --arms postgresql --registry " + b.Registry)

	got.Want(t, 7, "this user has no name", "(private_server_failed)", "--server")
}
