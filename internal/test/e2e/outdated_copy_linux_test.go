package e2e

import (
	"path/filepath"
	"regexp"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/goal/stores"
	"github.com/loopx-project/loopx-migrate/internal/goal/testwriter"
	"github.com/loopx-project/loopx-migrate/internal/store/driver"
	"github.com/loopx-project/loopx-migrate/internal/test/pgtest"
	"github.com/loopx-project/loopx-migrate/manifest"
)

const (
	useOtherDisk = `sed -i 's#/ana/.loopx#/ana/disk#' .loopx/registry.json`
	backUpBakery = "loopx-migrate export --to backup:../night.tar.gz --yes"
)

func commitLater(t *testing.T, ref driver.Ref) {
	t.Helper()
	ref.Access = driver.AccessWrite
	_, err := testwriter.Mark(t.Context(), stores.Opener{}, ref, "later", "case_event_v0")
	require.NoError(t, err)
}

func TestOldCopyOfARootIsNotAdvisedOnceItIsBehind(t *testing.T) {
	t.Parallel()
	user := openMigratedHome(t)
	disk, err := authority.NewPlace(filepath.Join(user.Home, "disk"), "bakery")
	require.NoError(t, err)
	mount := "or restore " + disk.Root()
	useCopy := "set common_runtime_root to " + user.Home + "/.loopx"
	user.Sh("loopx-migrate project --yes && " + useOtherDisk)
	user.Expect("loopx-migrate status", 6, "Mount "+mount, useCopy)

	user.Sh("cp -a ~/.loopx ~/disk")
	commitLater(t, driver.Ref{Kind: authority.KindSQLite, Goal: "bakery", Path: disk.Database()})
	user.Sh("loopx-migrate project --yes && " + backUpBakery + " && mv ~/disk ~/unmounted")

	status := user.Shell("loopx-migrate status").Want(t, 6, mount, "ends at cursor 1, while the state file shows 2")
	assert.NotContains(t, status.Unwrapped(), useCopy)
	user.Expect("loopx-migrate export --to backup:../next.tar.gz --yes", 3, mount)
	user.Sh("mkdir ~/disk && loopx-migrate restore ../night.tar.gz --yes")
	user.Expect("loopx-migrate status", 0, "LIVE on SQLite")
}

func TestStoreThatWasHandedOverIsNotAdvised(t *testing.T) {
	t.Parallel()
	user := openMigratedHome(t)
	user.Sh("loopx-migrate project --yes && cp .loopx/registry.json ../saved.json")
	user.Sh(backUpBakery + " --hand-over && cp ../saved.json .loopx/registry.json && " + useOtherDisk)

	status := user.Shell("loopx-migrate status").Want(t, 6, "was handed over")

	assert.NotContains(t, status.Unwrapped(), "set common_runtime_root to "+user.Home)
}

func TestMarkdownFilesBesideAnotherRootsStoreAreBackedUp(t *testing.T) {
	t.Parallel()
	user := openMigratedHome(t)
	user.Sh("mkdir ~/disk && " + useOtherDisk)
	warning := "not the store of bakery in " + user.Home + "/.loopx"

	user.Expect(backUpBakery, 0, warning)
	user.Expect("loopx-migrate export --all --registry .loopx/registry.json --to backup:.. --yes", 0, warning)
	user.Expect("loopx-migrate export --hand-over --to backup:../away.tar.gz --yes", 3, "two_runtime_roots")

	advice := user.Shell("loopx-migrate status").Want(t, 6).Unwrapped()
	marks := regexp.MustCompile(`move away (\S+) and (\S+)\. Then`).FindStringSubmatch(advice)
	require.NotNil(t, marks, "status does not say how to dismiss the copy: %s", advice)
	user.Expect("rm "+marks[1]+" "+marks[2]+" && loopx-migrate status", 0, "LIVE on the Markdown files")
}

func TestStateFileThatShowsAHiddenStoreIsNotBackedUpInItsPlace(t *testing.T) {
	t.Parallel()
	user := openMigratedHome(t)
	user.Sh("loopx-migrate project --yes && mkdir ~/disk && " + useOtherDisk)

	user.Expect(backUpBakery, 3, "two_runtime_roots")
}

func TestOlderCopyIsAdoptedOnlyOnceTheOriginalIsOff_Slow(t *testing.T) {
	t.Parallel()
	original := pgtest.Own(t)
	m := newServerUserOf(t, original.Database(t))
	m.Sh("loopx-migrate pg install --yes && loopx-migrate cutover --to postgres --tenant acme" + waiveAndMove)
	clone := original.Standby(t)
	original.WaitForNobody(t)
	clone.Promote(t)
	copied := m.DB.On(clone)
	commitLater(t, driver.Ref{
		Kind: authority.KindPostgreSQL, Goal: "harbour-crane", Server: m.DB.DSN(pgtest.Admin), Tenant: "acme",
	})
	m.Sh("loopx-migrate status")
	PointHookAt(t, m.Host, m.address(m.DB))
	m.Sh("umask 077 && echo '*:*:*:*:" + m.DB.Password() + "' > ~/.pgpass")
	const stillAnswers = "the original database still answers"

	m.withoutURL().Expect("loopx-migrate adopt --postgres "+m.address(copied), 3, stillAnswers)

	t.Log("only the hook can log in to the original")
	m.Host = m.With("LOOPX_MIGRATE_POSTGRES="+copied.URL(m.role, 0), "PGPASSFILE=/dev/null")
	m.Expect("loopx-migrate adopt --all", 3, stillAnswers)

	original.Stop()
	t.Cleanup(func() { assert.NoError(t, original.Start()) }) // its database is dropped afterwards
	held := m.Ask("adopt --all")
	held.WantRefusal(t, 3, "commits_missing")
	m.Run(append(held.NextAccepted(t), "--yes")...).OK(t)
	assert.Contains(t, m.Sh("cat ~/"+hookSettings), m.address(copied), "the hook has the old address")
}

func TestHookMovesOnlyWithAllItsGoals_Slow(t *testing.T) {
	t.Parallel()
	m := NewServerUser(t)
	m.Host = NewManyGoals(t, 2).With("PGPASSWORD=" + m.DB.Password())
	server := " --postgres " + m.address(m.DB)
	m.Sh("loopx-migrate pg install --yes" + server)
	for _, goal := range []string{"g00", "g01"} {
		m.Sh("loopx-migrate cutover --to postgres --tenant acme --writers-stopped --handoff-mode soft_claim --goal-id " +
			goal + server + waiveAndMove)
	}
	PointHookAt(t, m.Host, m.address(m.DB))
	renamed := m.address(m.renameDatabase(t))

	m.Expect("loopx-migrate adopt --goal-id g00 --yes --postgres "+renamed, 0, "hook keeps the old address for g01")
	assert.NotContains(t, m.Sh("cat ~/"+hookSettings), renamed, "the hook has left a Goal behind")

	m.Sh("loopx-migrate adopt --all --yes --postgres " + renamed)
	assert.Contains(t, m.Sh("cat ~/"+hookSettings), renamed, "the hook has the old address")
}

func TestDetachedCopyAdoptsADumpBesideTheOriginalAndLeavesTheHook_Slow(t *testing.T) {
	t.Parallel()
	m := NewServerUserInPostgreSQL(t).withoutURL()
	PointHookAt(t, m.Host, m.address(m.DB))
	settings := m.Sh("cat ~/" + hookSettings)
	dump := " --postgres " + m.address(m.copyDatabase(t))
	m.Sh("loopx-migrate pg rotate-identity --yes" + dump + " && cp -a " + m.Root + " ~/trial")
	m.Expect("loopx-migrate adopt"+dump, 3, "the original database still answers")
	m.Host = m.In(m.Home)
	adopt := "adopt --goal-id harbour-crane --runtime-root " + filepath.Join(m.Home, "trial")
	m.Run(append(m.Ask(adopt+" --detach").NextAccepted(t), "--yes")...).OK(t)

	held := m.Ask(adopt + dump)
	held.WantRefusal(t, 3, "identity_rotated")
	m.renameDatabase(t) // the hook would follow any other root now
	m.Run(append(held.NextAccepted(t), "--yes")...).OK(t)

	assert.Equal(t, settings, m.Sh("cat ~/"+hookSettings), "a test copy has changed the hook")
}

// copyRoot copies the runtime root, and returns the copy's user and adopt command.
func (m ServerUser) copyRoot() (ServerUser, string) {
	m.Sh("cp -a " + m.Root + " ~/trial")
	m.Host = m.In(m.Home)
	return m, "adopt --goal-id harbour-crane --runtime-root " + filepath.Join(m.Home, "trial")
}

func (m ServerUser) runAcceptingHolds(t *testing.T, command string) {
	t.Helper()
	m.Run(append(m.Ask(command).NextAccepted(t), "--yes")...).OK(t)
}

func TestFormerOwnerIsNoTestCopy_Slow(t *testing.T) {
	t.Parallel()
	m := NewServerUserInPostgreSQL(t).withoutURL()
	PointHookAt(t, m.Host, m.address(m.DB))
	successor, adopt := m.copyRoot()
	successor.runAcceptingHolds(t, adopt+" --take-the-lead")
	dump := " --postgres " + m.address(m.copyDatabase(t))
	m.Sh("loopx-migrate pg install --same-database --yes" + dump)

	m.Expect("loopx-migrate adopt --all --yes"+dump, 3, "the original database still answers")

	renamed := m.address(m.renameDatabase(t))
	m.Sh("loopx-migrate adopt --all --yes --postgres " + renamed)
	assert.Contains(t, m.Sh("cat ~/"+hookSettings), renamed, "the hook has the old address")
}

func TestDetachedCopyThatOwnsItsDumpLeavesTheHook_Slow(t *testing.T) {
	t.Parallel()
	m, adopt := NewServerUserInPostgreSQL(t).withoutURL().copyRoot()
	m.addPasswordLine(m.DB.Port(), m.role, m.DB.Password()) // only then does the hook see that its database is gone
	PointHookAt(t, m.Host, m.address(m.DB))
	settings := m.Sh("cat ~/" + hookSettings)
	m.runAcceptingHolds(t, adopt+" --detach")
	dump := " --postgres " + m.address(m.copyDatabase(t))
	m.Sh("loopx-migrate pg install --same-database --yes" + dump)
	m.renameDatabase(t)

	m.runAcceptingHolds(t, adopt+" --take-the-lead"+dump)
	m.Expect("loopx-migrate "+adopt+" --yes"+dump, 3, "nothing_to_adopt")

	assert.Equal(t, settings, m.Sh("cat ~/"+hookSettings), "a test copy has changed the hook")
}

func TestAdoptionSendsTheCopysPasswordToNoOtherServer_Slow(t *testing.T) {
	t.Parallel()
	m := NewServerUserInPostgreSQL(t).withoutURL()
	dump := " --postgres " + m.address(m.copyDatabase(t))
	m.Sh("loopx-migrate pg rotate-identity --yes" + dump)
	port, passwords := pgtest.StartPasswordCollector(t)
	old := loopbackURL(m.role, port, m.DB.Name)
	place, err := authority.NewPlace(m.Root, "harbour-crane")
	require.NoError(t, err)
	host, err := manifest.Open(place).LoadHost()
	require.NoError(t, err)
	host.Postgres = old
	require.NoError(t, manifest.Open(place).SaveHost(host))
	PointHookAt(t, m.Host, old)
	m.addPasswordLine(port, m.role, "for-the-old-address")
	m.Host = m.With("PGPASSFILE=")

	m.runAcceptingHolds(t, "adopt"+dump)

	require.NotEmpty(t, passwords, "the original was not looked for")
	for len(passwords) > 0 {
		assert.Equal(t, "for-the-old-address", <-passwords)
	}
}

func TestCopyReplacesAnOriginalThatHasLostTheGoal_Slow(t *testing.T) {
	t.Parallel()
	m := NewServerUserInPostgreSQL(t).withoutURL()
	dump := " --postgres " + m.address(m.copyDatabase(t))
	m.Sh("loopx-migrate pg rotate-identity --yes" + dump)
	const heads = "loopx_control_plane.authority_heads"
	const bindings = "loopx_control_plane.loopx_migrate_bindings"
	const scope = " POLICY authority_heads_tenant_scope ON " + heads
	for _, rows := range []struct{ hide, show string }{
		{"INSERT INTO " + bindings + " (role, tenant_id) VALUES ('" + m.role + "', 'other')", "TRUNCATE " + bindings},
		{"CREATE POLICY hide ON " + heads + " AS RESTRICTIVE USING (FALSE)", "DROP POLICY hide ON " + heads},
		{"DROP" + scope, "CREATE" + scope + " USING (tenant_id = current_setting('loopx.tenant_id', TRUE))"},
	} {
		t.Log(rows.hide)
		m.DB.Exec(t, rows.hide)
		m.Expect("loopx-migrate adopt"+dump, 3, "the original database still answers")
		m.DB.Exec(t, rows.show)
	}

	m.DB.Exec(t, "TRUNCATE "+heads+" CASCADE")

	m.Ask("adopt"+dump).WantRefusal(t, 3, "identity_rotated")
	m.runAcceptingHolds(t, "adopt"+dump)
}
