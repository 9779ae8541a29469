package e2e

import (
	"fmt"
	"testing"

	"github.com/loopx-project/loopx-migrate/internal/test/pgtest"
)

func TestMissingCAFileIsBlamedOnTheSettingThatNamesIt(t *testing.T) {
	t.Parallel()
	db := pgtest.New(t)
	const settings = "postgres://team:secret@127.0.0.1:%d/%s?sslmode=verify-full&sslrootcert=%s/missing.crt"
	user := NewEmptyHome(t)
	configured := user.With("LOOPX_MIGRATE_POSTGRES=" + fmt.Sprintf(settings, db.Port(), db.Name, user.Home))

	for _, database := range []string{db.Name, "another"} {
		typed := fmt.Sprintf("postgres://team@127.0.0.1:%d/%s", db.Port(), database)
		configured.RunCLI("pg doctor --postgres "+typed).Want(t, 3, "the URL in LOOPX_MIGRATE_POSTGRES", "sslrootcert")
	}
}
