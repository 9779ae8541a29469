package e2e

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/loopx-project/loopx-migrate/internal/test/pgtest"
)

const rehearseInServer = "loopx-migrate rehearse --arms postgresql --operations 1"

func TestPrivateServerHasTheFormatOfTheTarget_Slow(t *testing.T) {
	t.Parallel()
	m := NewServerUser(t)
	const preview = "loopx-migrate cutover --to postgres --tenant acme --accept needs_service_runtime" +
		" --owner ops --reason test"
	m.Expect(rehearseInServer+" --out ~/v1.json", 0, "format v1,", "has no tables yet, so format v1 was assumed")
	m.Sh("loopx-migrate pg install --store-format v0 --yes")

	assert.NotContains(t, m.Expect(rehearseInServer+" --out ~/v0.json", 0, "format v0,"), "assumed")

	m.Expect(preview+" --rehearsal ~/v1.json", 0, "the rehearsal used format v1, but this database has v0")
	assert.NotContains(t, m.Expect(preview+" --rehearsal ~/v0.json", 0), "used format")
}

func TestOfferedRehearsalHasTheFormatOfTheTypedTarget_Slow(t *testing.T) {
	t.Parallel()
	user, db := NewManyGoals(t, 1), pgtest.New(t)
	user.Host = user.With("TMPDIR=" + t.TempDir())
	url := db.Cluster.Cluster.URL(db.Name, pgtest.Admin)
	user.RunCLI("pg install --store-format v0 --yes --postgres " + url).OK(t)

	user.AtTerminal("cutover --confirm --tenant acme --writers-stopped --handoff-mode soft_claim --to "+url).
		TypeAfter("Prepare now?", "y\n").TypeAfter("Accept this hold?", "y\n").
		TypeAfter("Migrate now?", "n\n").ExpectExit(3, "")

	user.Expect("cat $TMPDIR/loopx-rehearsal-*.json", 0, `"format":"postgresql-v0"`)
}
