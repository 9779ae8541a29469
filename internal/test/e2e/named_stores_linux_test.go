package e2e

import (
	"path/filepath"
	"regexp"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/loopx-project/loopx-migrate/internal/test/fixture"
)

func TestFolderWithoutItsKindLeadsToTheCommandThatWorks(t *testing.T) {
	t.Parallel()
	user := NewEmptyHome(t).In(fixture.Copy(t, "file-v1-small"))
	for _, command := range []string{
		"verify store",
		"import --from store --to sqlite:copy.sqlite --yes",
		"compare store copy.sqlite",
	} {
		refused := user.RunCLI(command).Want(t, 2, "file:store")
		suggested := regexp.MustCompile(`Try:\n(.*)`).FindStringSubmatch(refused.Text)
		require.NotNil(t, suggested, refused.Text)
		user.Sh(suggested[1])
	}
	user.RunCLI("compare --left ./missing --right file:store").Want(t, 2, "file:PATH")
	user.RunCLI("compare --arms journal,sqlite").Want(t, 2, "loopx-migrate rehearse --arms")
}

func TestHistoryThatNoArchiveCanHoldIsNotCalledDamaged(t *testing.T) {
	t.Parallel()
	user := NewEmptyHome(t).In(fixture.Copy(t, "file-v0-traps"))
	user.RunCLI("verify file:store").OK(t)

	user.RunCLI("export --from file:store --to archive:history.jsonl --yes").
		Want(t, 3, "no goal_id", "at commit 12", "--to sqlite:FILE").WantAbsent(t, "damaged", "from a backup")

	user.RunCLI("export --from file:store --to sqlite:copy.sqlite --yes").OK(t)
}

func TestPostgresMeansTheGoalsRecordedDatabaseAndTenant(t *testing.T) {
	t.Parallel()
	user := NewServerUserInPostgreSQL(t)
	user.RunCLI("export --to sqlite:copy.sqlite --yes").OK(t)

	user.RunCLI("verify postgres").OK(t)
	recorded := user.With("LOOPX_MIGRATE_POSTGRES=", "PGPASSWORD="+user.DB.Password())
	recorded.RunCLI("verify postgres").OK(t)
	recorded.RunCLI("compare --left postgres --right sqlite:copy.sqlite").Want(t, 0, "The stores of", " match.")
	recorded.RunCLI("verify postgres --tenant other").Want(t, 3, "in the tenant other")
}

func TestUnrelatedGoalOfTheSameIDIsLedToAnotherTenant(t *testing.T) {
	t.Parallel()
	first := NewServerUser(t)
	server := "LOOPX_MIGRATE_POSTGRES=" + first.DB.URL(first.role, 0)
	twin := NewEmptyHome(t).In(filepath.Join(fixture.ShortCopy(t, "goal-file-v1"), "project")).With(server)
	unrelated := NewEmptyHome(t).In(filepath.Join(fixture.Copy(t, "promoted-1.2.4"), "project")).With(server)
	const move = "cutover --to postgres --tenant "
	first.Sh("loopx-migrate pg install --yes && loopx-migrate " + move + "acme" + waiveAndMove)
	first.RunCLI("rollback --yes").OK(t)

	unrelated.RunCLI(move+"acme").Want(t, 3, "If that is an unrelated Goal, choose another --tenant; only if").
		WantAbsent(t, "should not")
	twin.RunCLI(move+"acme").Want(t, 3, "If this is a separate copy of that Goal, choose another --tenant")

	unrelated.RunCLI(move + "other" + waiveAndMove).OK(t)
}

func TestAdoptionThatClosesADamagedServerPrintsNoJSON(t *testing.T) {
	t.Parallel()
	user := NewServerUserInPostgreSQL(t)
	user.RunCLI("export --to backup:goal.tar.gz --yes").OK(t)
	user.DB.Exec(t, "SET session_replication_role = replica; "+
		"UPDATE loopx_control_plane.authority_commits SET operation_id = 'x' WHERE cursor = 2")
	user.RunCLI("verify postgres").Want(t, 3, "damaged")
	user.RunCLI("restore goal.tar.gz --accept server_lost:acme --reason test --yes").OK(t)

	user.RunCLI("adopt --yes").Want(t, 0, "Closed the second copy").WantAbsent(t, `{"`)

	user.Sh("grep -rq given_up_copies ../runtime/authority-transition")
}
