package main

import (
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/loopx-project/loopx-migrate/internal/test/e2e"
)

// Each URL has a socket in the test's folder as its host, in case one is not refused.
func TestMalformedURLIsRefusedWithItsSource(t *testing.T) {
	t.Parallel()
	user := e2e.NewManyGoals(t, 1)
	server := ":///shop?host=" + t.TempDir()
	for url, cause := range map[string]string{
		"jdbc:postgresql" + server:            "the URL names a driver",
		"postgresql+psycopg" + server:         "the URL names a driver",
		"postgres" + server + "&sslmode=sure": "sslmode must be one of",
	} {
		for command, source := range map[string]string{
			"status --postgres":                   "--postgres",
			"cutover --to":                        "--to",
			"export --to":                         "--to",
			"compare --left sqlite --right":       "--right",
			"rehearse --arms postgresql --server": "--server",
		} {
			user.RunCLI(command, url).Want(t, 2, source+": "+cause, "store_url_invalid")
		}
		user.With("LOOPX_MIGRATE_POSTGRES="+url).RunCLI("status").Want(t, 2, "LOOPX_MIGRATE_POSTGRES: "+cause)
	}
}

func TestConfiguredValueThatNamesNoServerIsRefusedWithItsSource(t *testing.T) {
	t.Parallel()
	user := e2e.NewManyGoals(t, 1)
	user.With("LOOPX_MIGRATE_POSTGRES=sqlite").RunCLI("status").
		Want(t, 2, "LOOPX_MIGRATE_POSTGRES must name", "flag_value")
	inJSON := user.With("LOOPX_MIGRATE_POSTGRES=shop", "LOOPX_MIGRATE_OUTPUT=json").RunCLI("status").Want(t, 2)
	assert.Contains(t, inJSON.Str("sentence"), "LOOPX_MIGRATE_POSTGRES: a PostgreSQL server is named as")

	file := filepath.Join(user.Home, ".config", "loopx-migrate", "config")
	e2e.WriteFile(t, file, []byte("postgres = shop\n"))
	user.With("LOOPX_MIGRATE_CONFIG=", "XDG_CONFIG_HOME="+filepath.Join(user.Home, ".config")).
		RunCLI("status").Want(t, 2, "postgres in ", "loopx-migrate/config: ")
}

func TestURLThatOnlyTheDriverRefusesIsNamedToo(t *testing.T) {
	t.Parallel()
	folder := t.TempDir()
	user := e2e.NewEmptyHome(t).With("PGSERVICEFILE="+filepath.Join(folder, "absent"),
		"LOOPX_MIGRATE_POSTGRES=postgres:///shop?service=shop&host="+folder)

	user.RunCLI("pg doctor").Want(t, 3, "the URL in LOOPX_MIGRATE_POSTGRES: the service file cannot be read")
}

func TestOtherFlagIsNotTakenForAURL(t *testing.T) {
	t.Parallel()
	user := e2e.NewManyGoals(t, 1)

	user.RunCLI("status --actor", "postgres: the nightly job").OK(t)
}

func TestNameOfTheConfiguredServerIsNotTakenForAURL(t *testing.T) {
	t.Parallel()
	user := e2e.NewManyGoals(t, 1).With("LOOPX_MIGRATE_POSTGRES=postgres:///shop?host=" + t.TempDir())
	want := user.RunCLI("--output json cutover --to postgres")

	for _, name := range []string{"postgres:", "postgresql:"} {
		got := user.RunCLI("--output json cutover --to", name)
		assert.Equal(t, want.Reason(), got.Reason(), "--to %s is not the same as --to postgres", name)
	}
}

func TestFolderIsNotTakenForAURL(t *testing.T) {
	t.Parallel()
	user := e2e.NewManyGoals(t, 1)
	user.RunCLI(e2e.MigrateAll + " --yes").OK(t)
	folder := t.TempDir()

	user.In(folder).RunCLI("report --to port=migration").OK(t)

	assert.FileExists(t, filepath.Join(folder, "port=migration", "report.html"))
}
