package pgstore

import (
	"context"
	_ "embed" // the schema is SQL, to be read as such
	"fmt"
	"strings"

	"github.com/jackc/pgx/v5"

	"github.com/loopx-project/loopx-migrate/authority"
)

//go:embed sql/checkpoints.sql
var checkpointsSQL string

const schemaVersionV1 = "loopx_postgresql_authority_store_v1"

const operatorGrantsV1 = "GRANT SELECT ON loopx_control_plane.loopx_migrate_quarantine_checkpoints TO @role;\n"

// tablesFormatQuery returns the format of LoopX's tables, or "" if there are none. It asks the catalog, so it needs
// neither a privilege nor the metadata row.
const tablesFormatQuery = `SELECT CASE WHEN count(*) = 0 THEN ''
            WHEN bool_or(a.attname = 'projection_digest') THEN 'postgresql-v1' ELSE 'postgresql-v0' END
        FROM pg_catalog.pg_class AS c JOIN pg_catalog.pg_attribute AS a ON a.attrelid = c.oid
        WHERE c.relnamespace = to_regnamespace('loopx_control_plane')
            AND c.relname IN ('authority_store_metadata', 'authority_commits', 'authority_checkpoints')`

// loopxSchemaScripts returns the scripts that create LoopX's tables and their metadata row.
func loopxSchemaScripts(format authority.Format, id authority.Identity) ([]string, error) {
	switch format {
	case "":
		return []string{loopxSQL, metadataSQL(schemaVersion, id)}, nil
	case FormatV0:
		return []string{formatGuardSQL(format), loopxSQL, metadataSQL(schemaVersion, id)}, nil
	case FormatV1:
		tables := strings.NewReplacer(
			schemaVersion, schemaVersionV1,
			"projection jsonb NOT NULL,", "delta jsonb,\n    projection jsonb,\n    projection_digest text,",
		).Replace(loopxSQL)
		return []string{formatGuardSQL(format), tables, checkpointsSQL, metadataSQL(schemaVersionV1, id)}, nil
	}
	return nil, formatError("%q is no format of a PostgreSQL store", format)
}

// formatGuardSQL stops a plan that an administrator runs with psql on tables of the other format.
func formatGuardSQL(format authority.Format) string {
	return fmt.Sprintf(`DO $$ BEGIN
    IF (%[1]s) NOT IN ('', '%[2]s') THEN
        RAISE EXCEPTION 'the tables of LoopX exist, and their format is not %[2]s';
    END IF;
END $$;
`, tablesFormatQuery, format)
}

// InstallFormat returns the Format whose plan Install runs on a database when it is given wanted, or Install's
// refusal of wanted. It changes nothing.
func InstallFormat(ctx context.Context, server Server, wanted authority.Format) (authority.Format, error) {
	format := wanted
	err := runAdminTransaction(ctx, server, "read format", func(ctx context.Context, conn *pgx.Conn) (err error) {
		format, err = chooseFormat(ctx, conn, wanted)
		return err
	})
	return format, wrapStoreError("install", "", err, defaultReadError)
}

// chooseFormat keeps an installation from mixing LoopX's two formats. Tables of v1 always get the plan for v1, because
// the other would take the quarantine's checkpoints from operators.
func chooseFormat(ctx context.Context, conn *pgx.Conn, wanted authority.Format) (authority.Format, error) {
	var found authority.Format
	if err := conn.QueryRow(ctx, tablesFormatQuery).Scan(&found); err != nil {
		return wanted, err
	}
	switch {
	case wanted == "" && found == FormatV1:
		return found, nil
	case wanted != "" && found != "" && wanted != found:
		const detail = "LoopX's tables in this database have the format %s, and pg install does not convert them"
		return wanted, formatError(detail, found)
	}
	return wanted, nil
}

func formatError(detail string, format authority.Format) error {
	return refuse(authority.ClassFailed, authority.ReasonFormatUnsupported, fmt.Sprintf(detail, format))
}
