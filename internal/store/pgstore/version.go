package pgstore

import (
	"context"
	"fmt"
	"strconv"
	"strings"

	"github.com/jackc/pgx/v5"

	"github.com/loopx-project/loopx-migrate/authority"
)

// reasonObjectsNewer: a later release of this tool installed the objects in the database.
const reasonObjectsNewer authority.Reason = "postgres_objects_newer"

// The version of this tool's objects is the comment on its table of fences, which every role can read.
// Raise it when an earlier release could no longer use them safely. Without a comment they are version 1 or older.
const (
	objectsVersion = 1
	versionPrefix  = "loopx_migrate_objects_v"
	versionColumn  = `coalesce((SELECT d.description FROM pg_catalog.pg_description AS d WHERE d.objsubid = 0
		AND d.classoid = 'pg_catalog.pg_class'::regclass AND d.objoid = (SELECT c.oid FROM pg_catalog.pg_class AS c
			WHERE c.relname = 'loopx_migrate_fences' AND c.relnamespace = to_regnamespace('loopx_control_plane'))), '')`
)

func versionSQL() string {
	return fmt.Sprintf("COMMENT ON TABLE loopx_control_plane.loopx_migrate_fences IS '%s%d';\n", versionPrefix, objectsVersion)
}

// checkVersion refuses the objects of a later release.
func checkVersion(comment string) error {
	digits, ours := strings.CutPrefix(comment, versionPrefix)
	if version, err := strconv.Atoi(digits); ours && err == nil && version > objectsVersion {
		return refuse(authority.ClassFailed, reasonObjectsNewer, fmt.Sprintf(
			"a newer loopx-migrate installed version %d of its objects in this database, and this one supports version %d; upgrade loopx-migrate",
			version, objectsVersion))
	}
	return nil
}

// requireVersion reads and checks the version outside a session. It keeps an installation from
// downgrading the objects.
func requireVersion(ctx context.Context, conn *pgx.Conn) error {
	var comment string
	if err := conn.QueryRow(ctx, "SELECT "+versionColumn).Scan(&comment); err != nil {
		return err
	}
	return checkVersion(comment)
}
