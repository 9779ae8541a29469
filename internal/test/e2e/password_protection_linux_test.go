package e2e

import (
	"fmt"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/internal/test/fixture/clitest"
	"github.com/loopx-project/loopx-migrate/internal/test/pgtest"
)

func drainPasswords(passwords chan string) (received []string) {
	for len(passwords) > 0 {
		received = append(received, <-passwords)
	}
	return received
}

func TestPasswordTravelsOverNoWeakerConnection_Slow(t *testing.T) {
	t.Parallel()
	m := NewServerUserInPostgreSQL(t).underCron()
	port, passwords := pgtest.StartPasswordCollector(t)
	m.recordPort(t, m.Root, "harbour-crane", port)
	address := fmt.Sprintf("@127.0.0.1:%d/%s", port, m.DB.Name)
	m.withURL("postgres://" + m.role + ":secret" + address).Shell("loopx-migrate status")
	require.Contains(t, drainPasswords(passwords), "secret", "the server logs no logins")

	commands := []string{"status", "rollback", "manifest verify", "adopt --all", "cutover --to postgres --tenant acme"}
	for _, protection := range []string{
		"sslmode=verify-full", "sslmode=require", "require_auth=scram-sha-256", "channel_binding=require",
	} {
		inURL := m.withURL("postgres://" + m.role + ":secret" + address + "?" + protection).Host
		inVariable := m.withURL("postgres://" + m.role + address + "?" + protection).With("PGPASSWORD=secret")
		for _, shell := range []clitest.Host{inURL, inVariable} {
			for _, command := range commands {
				shell.RunCLI(command).WantAbsent(t, "correct or remove", "the recorded URL is")
				assert.Empty(t, drainPasswords(passwords), "%s with %s", command, protection)
			}
		}
		for _, flag := range []string{"", " --postgres postgres://" + m.role + address} {
			inURL.Expect(giveUpAcme+flag, 7,
				"LOOPX_MIGRATE_POSTGRES demands more protection", "only without LOOPX_MIGRATE_POSTGRES")
			inURL.RunCLI("status"+flag).Want(t, 7, "demands more protection").WantAbsent(t, "server_lost")
		}
	}

	t.Log("adopt may use the password at the old address, with its protection")
	moved := m.With("PGPASSWORD=" + m.DB.Password())
	moved.RunCLI("adopt --all --postgres", m.address(m.DB)+"?require_auth=scram-sha-256").Want(t, 3, "goal_is_here")
	protected := m.withURL(m.DB.URL(m.role, 0) + "&require_auth=scram-sha-256")
	protected.RunCLI("adopt --all --postgres", m.address(m.DB)+"?require_auth=scram-sha-256").OK(t)
	assert.NotContains(t, drainPasswords(passwords), m.DB.Password())
}

func TestPasswordOfAnotherServerIsNotSentToTheRecordedOne_Slow(t *testing.T) {
	t.Parallel()
	m := NewServerUserInPostgreSQL(t).underCron()
	port, passwords := pgtest.StartPasswordCollector(t)
	m.recordPort(t, m.Root, "harbour-crane", port)
	service := fmt.Sprintf("[other]\nhost=127.0.0.1\nport=%d\nuser=%s\ndbname=%s\npassword=%s\n",
		m.DB.Port(), m.role, m.DB.Name, m.DB.Password())
	WriteFile(t, filepath.Join(m.Home, ".pg_service.conf"), []byte(service))
	for _, shell := range []clitest.Host{
		m.withURL("postgres://").With("PGSERVICE=other"),
		m.withURL(m.address(m.DB)).With("PGPASSWORD=" + m.DB.Password()),
	} {
		for _, command := range []string{"status", "cutover --to postgres --tenant acme"} {
			shell.RunCLI(command)
			received := drainPasswords(passwords)
			assert.NotEmpty(t, received, "%s did not try the recorded address", command)
			assert.NotContains(t, received, m.DB.Password(), command)
		}
	}
}

func TestRehearsalServersPasswordLeavesProductionItsOwn_Slow(t *testing.T) {
	t.Parallel()
	m := NewServerUserInPostgreSQL(t).underCron()
	spare := newServerUserOf(t, pgtest.Own(t).Database(t))
	spare.RunCLI("pg install --yes").OK(t)
	spare.DB.Exec(t, "ALTER ROLE "+spare.role+" PASSWORD 'of-the-spare'")
	shell := m.With("PGPASSWORD=of-the-spare")
	rehearse := "rehearse --operations 1 --arms postgresql --server " + spare.address(spare.DB)

	shell.RunCLI(rehearse).Want(t, 7, "PGPASSWORD goes only to")
	m.addPasswordLine(m.DB.Port(), m.role, m.DB.Password())
	shell.RunCLI(rehearse).Want(t, 0, "The rehearsal passed")
}
