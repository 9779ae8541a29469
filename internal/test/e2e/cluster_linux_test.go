package e2e

import (
	"fmt"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/loopx-project/loopx-migrate/internal/test/pgtest"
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
	m.Shell("loopx-migrate status").Want(t, 6, "If a failover is under way, wait", "without target_session_attrs").
		WantAbsent(t, "promote")

	t.Log("the advice is recorded for the Goal and the hook, which keep their protection")
	PointHookAt(t, m.Host, hosts+"?target_session_attrs=any&require_auth=scram-sha-256")
	savedURLs := func() string {
		files := filepath.Join(m.Root, "authority-transition/*/*/host.json") + " ~/" + hookSettings
		return m.Sh(`grep -ho 'postgres://[^"]*' ` + files + ` | sed 's/\\u0026/\&/g'`)
	}
	m.Expect(record("?sslmode=disable"), 0, "is recorded")
	protected := hosts + "?require_auth=scram-sha-256"
	assert.Equal(t, protected+"\n"+protected+"\n", savedURLs())
	assert.Contains(t, m.Sh("loopx-migrate rollback"), "preview")

	m.Expect(record("?connect_timeout=30"), 0, "is recorded")
	patient := protected + "&connect_timeout=30\n"
	assert.Equal(t, patient+patient, savedURLs())
	m.Expect(record("?connect_timeout=30"), 3, "nothing_to_adopt")

	t.Log("neither the environment nor a URL that leads to a standby changes them")
	m.With("LOOPX_MIGRATE_POSTGRES="+hosts+"?connect_timeout=40").Expect("loopx-migrate adopt --all --yes", 3)
	m.Expect(record("?target_session_attrs=standby"), 7, "standby")
	assert.Equal(t, patient+patient, savedURLs())

	t.Log("nor does the hook alone get such a URL")
	first.Redirect(primary)
	m.Sh(record("?target_session_attrs=any"))
	PointHookAt(t, m.Host, hosts)
	first.Redirect(standby)
	m.Expect(record("?target_session_attrs=any"), 7, "standby")
	assert.NotContains(t, m.Sh("cat ~/"+hookSettings), "target_session_attrs")
}

func TestStandbyDoesNotHideWhyThePrimaryRefuses_Slow(t *testing.T) {
	t.Parallel()
	primary := pgtest.Own(t)
	authority := primary.UseTLS(t, true)
	m := newServerUserOf(t, primary.Database(t))
	standby := primary.Standby(t)
	hosts := fmt.Sprintf("postgres://%s@127.0.0.1:%d,127.0.0.1:%d/%s?sslmode=verify-full&sslrootcert=%s",
		m.role, primary.Port(), standby.Port(), m.DB.Name, authority)
	m.Host = m.With("LOOPX_MIGRATE_POSTGRES="+hosts, "PGPASSWORD="+m.DB.Password())
	m.DB.Exec(t, "ALTER DATABASE "+m.DB.Name+" SET synchronous_commit = remote_apply")
	m.Sh("loopx-migrate pg install --yes && loopx-migrate cutover --to postgres --tenant acme" + waiveAndMove)
	primary.WaitForNobody(t)
	checkCommands := func(refusal string, commands ...string) {
		t.Helper()
		for _, command := range commands {
			screen := m.RunCLI(command)
			assert.NotZero(t, screen.Exit, command)
			assert.Regexp(t, `\(host 1: [^;]*`+refusal+`[^;]*; host 2 is a standby`, screen.Unwrapped(), command)
			screen.WantAbsent(t, "list of all its hosts", "server_lost")
		}
	}

	m.DB.Exec(t, "ALTER ROLE "+m.role+" CONNECTION LIMIT 1")
	occupant := m.DB.Connect(t, m.role)
	checkCommands("too many connections", "status", "rollback")
	assert.NoError(t, occupant.Close(t.Context()))
	m.DB.Exec(t, "ALTER ROLE "+m.role+" CONNECTION LIMIT -1")

	primary.UseTLS(t, true) // a certificate that the client does not trust
	checkCommands("certificate", "status", "rollback", "cutover --to sqlite", "pg doctor", "pg install --yes")
	m.RunCLI("export --to backup:nightly.tar.gz --yes").OK(t)
}
