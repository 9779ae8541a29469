package e2e

import (
	"fmt"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/loopx-project/loopx-migrate/internal/pgtest"
)

func TestAdviceOnAClusterKeepsToItsPrimary_Slow(t *testing.T) {
	t.Parallel()
	primary := pgtest.Own(t)
	m := newServerUserOf(t, primary.Database(t))
	m.Sh("loopx-migrate pg install --yes && loopx-migrate cutover --to postgres --tenant acme" + waiveAndMove)
	m = m.withoutURL()
	standby := primary.Standby(t)
	primary.WaitForNobody(t)
	m.Sh(fmt.Sprintf("umask 077 && echo '*:*:*:%s:%s' > ~/.pgpass", m.role, m.DB.Password()))
	first := new(pgtest.Network)
	hosts := fmt.Sprintf("postgres://%s@127.0.0.1:%d,127.0.0.1:%d/%s",
		m.role, first.Start(t, primary), primary.Port(), m.DB.Name)
	record := func(query string) string { return "loopx-migrate adopt --all --yes --postgres '" + hosts + query + "'" }
	m.Sh(record("?target_session_attrs=any&require_auth=scram-sha-256"))

	t.Log("the first host has become a standby")
	first.Redirect(standby)
	m.Shell("loopx-migrate status").Want(t, 6, "if a failover is under way, wait", "without target_session_attrs").
		WantAbsent(t, "promote")
}
