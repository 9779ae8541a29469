package pgstore

import (
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/internal/store/diagnosis"
	"github.com/loopx-project/loopx-migrate/internal/test/pgtest"
)

// newOwnedTestDB returns an empty database, and the ordinary role that owns it.
func newOwnedTestDB(t *testing.T) (b *testDB, owner string) {
	b = newTestDBWithRoles(t, pgtest.New(t))
	owner = b.Role(t, "owner")
	b.Exec(t, "ALTER DATABASE "+b.Name+" OWNER TO "+owner)
	return b, owner
}

// installRoles takes lists of roles that are separated by spaces.
func (b *testDB) installRoles(t *testing.T, installer, runtime, operators string) {
	t.Helper()
	_, err := Install(t.Context(), Server{DSN: b.DSN(installer)},
		InstallOptions{Identity: testIdentity, Runtime: strings.Fields(runtime), Operators: strings.Fields(operators)})
	require.NoError(t, err)
}

// callableFunctions calls every function that the catalog has in the schema, and returns those that were not denied.
func (b *testDB) callableFunctions(t *testing.T, role string) (names []string) {
	t.Helper()
	calls := b.Text(t, `SELECT string_agg(format('%s(%s)', proname, (SELECT string_agg('NULL::' || kind::regtype, ', ')
			FROM unnest(proargtypes) AS kind)), ';' ORDER BY proname)
		FROM pg_proc WHERE pronamespace = 'loopx_control_plane'::regnamespace`)
	require.Contains(t, calls, "loopx_migrate_turn(")
	conn := b.Connect(t, role)
	_, err := conn.Exec(t.Context(), "SET default_transaction_read_only = on")
	require.NoError(t, err)
	for call := range strings.SplitSeq(calls, ";") {
		name, _, _ := strings.Cut(call, "(")
		_, err := conn.Exec(t.Context(), "SELECT loopx_control_plane."+call)
		if err == nil || !strings.Contains(err.Error(), "permission denied for function "+name) {
			names = append(names, name)
		}
	}
	return names
}

func (b *testDB) requireAgentsWriteAndOperatorFences(t *testing.T) {
	t.Helper()
	s, lead, _ := b.newOwnedGoal(t)
	next := int64(lastApplied(requireAudit(t, s)).Cursor) + 1
	require.NoError(t, b.newLoopXWriter(t, s.GoalID(), "").commit(next, "by-loopx"))
	operator := b.storeAs(t, b.operator, s.GoalID(), lead)
	require.NoError(t, operator.EngageFence(t.Context(), "fence-1", lastApplied(requireAudit(t, s))))
}

// Package compat has the history in which an earlier release has installed the roles.
func TestRuntimeRoleIsDeniedEveryOperatorFunction(t *testing.T) {
	t.Parallel()
	for name, history := range map[string]func(t *testing.T, b *testDB, owner string){
		"clean":           func(*testing.T, *testDB, string) {},
		"roles exchanged": func(t *testing.T, b *testDB, owner string) { b.installRoles(t, owner, b.operator, b.runtime) },
		"default privileges": func(t *testing.T, b *testDB, owner string) {
			b.Exec(t, "ALTER DEFAULT PRIVILEGES FOR ROLE "+owner+" GRANT EXECUTE ON FUNCTIONS TO "+b.runtime)
		},
	} {
		t.Run(name, func(t *testing.T) {
			b, owner := newOwnedTestDB(t)
			history(t, b, owner)

			b.installRoles(t, owner, b.runtime, b.operator)

			assert.Equal(t, []string{"loopx_migrate_bound"}, b.callableFunctions(t, b.runtime))
			b.requireAgentsWriteAndOperatorFences(t)
		})
	}
}

func TestOneRoleStillWritesAndFences(t *testing.T) {
	t.Parallel()
	b, owner := newOwnedTestDB(t)
	b.installRoles(t, owner, owner+" "+b.operator, b.operator)

	for _, role := range []string{owner, b.operator} {
		(&testDB{b.Database, role, role}).requireAgentsWriteAndOperatorFences(t)
	}
}

func TestInstallRevokesFromNoOtherRoleOrFunction(t *testing.T) {
	t.Parallel()
	b := newTestDB(t)
	b.Exec(t, "CREATE FUNCTION loopx_control_plane.theirs() RETURNS int LANGUAGE sql AS 'SELECT 1'",
		"REVOKE ALL ON FUNCTION loopx_control_plane.theirs FROM PUBLIC",
		"GRANT EXECUTE ON FUNCTION loopx_control_plane.theirs TO "+b.runtime)
	before := b.callableFunctions(t, b.operator)

	b.installRoles(t, pgtest.Admin, b.runtime, "")

	assert.Equal(t, []string{"loopx_migrate_bound", "theirs"}, b.callableFunctions(t, b.runtime))
	assert.Equal(t, before, b.callableFunctions(t, b.operator))
}

func (b *testDB) checkFencingRoles(t *testing.T) Check {
	t.Helper()
	checks, err := Doctor(t.Context(), Server{DSN: b.DSN(b.operator)}, DoctorOptions{Runtime: b.runtime})
	require.NoError(t, err)
	at := slices.IndexFunc(checks, func(c Check) bool { return c.Name == "fencing_roles" })
	require.NotEqual(t, -1, at, "the check is missing")
	return checks[at]
}

func TestDoctorNamesWhoCanFence(t *testing.T) {
	t.Parallel()
	b := newTestDB(t)
	const turn = " EXECUTE ON FUNCTION loopx_control_plane.loopx_migrate_turn "
	names := strings.NewReplacer("AGENTS", b.runtime, "OPERATOR", b.operator)
	for _, c := range []struct{ grant, advice, revoke string }{
		{"GRANT" + turn + "TO AGENTS", "run pg install", ""},
		{"GRANT EXECUTE ON FUNCTION loopx_control_plane.loopx_migrate_stand TO AGENTS", "run pg install", ""},
		{"GRANT UPDATE ON loopx_control_plane.loopx_migrate_fences TO AGENTS", "run pg install", ""},
		{"GRANT OPERATOR TO AGENTS", "REVOKE", "REVOKE OPERATOR FROM AGENTS"},
		{"ALTER ROLE AGENTS NOINHERIT; GRANT OPERATOR TO AGENTS", "REVOKE", "REVOKE OPERATOR FROM AGENTS"},
		{"GRANT" + turn + "TO OPERATOR WITH GRANT OPTION; SET ROLE OPERATOR; GRANT" + turn + "TO AGENTS", "REVOKE",
			"SET ROLE OPERATOR; REVOKE" + turn + "FROM AGENTS"},
	} {
		b.Exec(t, names.Replace(c.grant))
		found := b.checkFencingRoles(t)
		assert.False(t, found.OK, c.grant)
		assert.Contains(t, found.Detail, b.runtime, c.grant)
		assert.Contains(t, found.Fix, c.advice, c.grant)

		if c.revoke == "" {
			b.install(t, testIdentity)
		} else {
			b.Exec(t, names.Replace(c.revoke))
		}
		cured := b.checkFencingRoles(t)
		assert.True(t, cured.OK, c.grant)
		assert.Empty(t, cured.Fix, c.grant)
		assert.Contains(t, cured.Detail, b.operator, c.grant)
	}
}

func TestDoctorOnlyNotesAFencingRoleThatWasNotNamed(t *testing.T) {
	t.Parallel()
	b := newTestDB(t)
	reports, outsider := b.Role(t, "reports"), b.Role(t, "outsider")
	b.Exec(t, "GRANT USAGE ON SCHEMA loopx_control_plane TO "+reports,
		"GRANT EXECUTE ON ALL FUNCTIONS IN SCHEMA loopx_control_plane TO "+reports+", "+outsider+", "+b.runtime)

	note := b.checkAs(t, b.operator, "fencing_roles")

	assert.Contains(t, note.Detail, "not operators: "+reports+", "+b.runtime)
	assert.NotContains(t, note.Detail, outsider, "it cannot use the schema")
	assert.True(t, b.examineAs(t, b.runtime).OK(), "the agents' role is advised to become an operator")
}

func TestOperatorIsNotBlamedForWhatTheFunctionsOwnerLacks(t *testing.T) {
	t.Parallel()
	b, owner := newOwnedTestDB(t)
	b.installRoles(t, owner, b.runtime, b.operator)
	s, lead, on := b.newOwnedGoal(t)
	b.Exec(t, "REVOKE ALL ON loopx_control_plane.loopx_migrate_outcomes FROM "+owner)

	err := b.storeAs(t, b.operator, s.GoalID(), lead).EngageFence(t.Context(), "fence-1", on)

	require.ErrorContains(t, err, "permission denied for table loopx_migrate_outcomes")
	assert.False(t, diagnosis.Of(err).IsNotOperator(), "%v", err)
}
