package storecheck

import (
	"cmp"
	"context"
	"fmt"
	"strings"

	"github.com/loopx-project/loopx-migrate/internal/canonical"
	"github.com/loopx-project/loopx-migrate/internal/loopx"
)

// InstallSchema has LoopX's adapter install its schema in an empty database. It must be able to repeat that, as a
// service does at each start, and must refuse to do it with another identity.
func (r *Runner) InstallSchema(ctx context.Context, s *loopx.Session, store Store) (Result, error) {
	const about = "installPostgreSqlAuthorityStoreSchema"
	return r.run(ctx, s, store, func(c *checker) {
		answer := c.call("installSchema", store.Identity)
		if canonical.MapOf(answer).Text("status") == "unknown" {
			c.fail(&UnavailableError{"the adapter does not export " + about})
		}
		if refused := c.process.relay.lastError; refused != nil && refused.Code == insufficientPrivilege {
			c.fail(&UnavailableError{"an ordinary role cannot install it: " + refused.Message})
		}
		c.expect(subject{about: about}, answer, statusMember("installed"))
		c.expect(subject{about: about + ", repeated"}, c.call("installSchema", store.Identity), statusMember("installed"))
		c.expect(subject{about: about + " with another identity"}, c.call("installSchema", c.foreignIdentity()), statusMember("exception"))
	})
}

// The schema versions of LoopX's PostgreSQL store.
const (
	schemaPrefix = "loopx_postgresql_authority_store_"
	schemaV0     = schemaPrefix + "v0"
	schemaV1     = schemaPrefix + "v1"
)

// checkAdapterKnowsFormat keeps an adapter away from a database of another format than its own. It would rightly
// refuse every call, which is no fault of its own.
func (c *checker) checkAdapterKnowsFormat(ctx context.Context) error {
	if c.store.Database == nil || c.store.Admin != nil || c.store.GatewayRoot != "" {
		return nil
	}
	const query = "SELECT schema_version FROM loopx_control_plane.authority_store_metadata"
	var version string
	if err := c.store.Database.QueryRowContext(ctx, query).Scan(&version); err != nil {
		return err
	}
	known := cmp.Or(c.schema, schemaV0) // early releases do not export it
	if version == known {
		return nil
	}
	return &UnavailableError{fmt.Sprintf("it knows only format %s, and the copies' database has %s",
		strings.TrimPrefix(known, schemaPrefix), strings.TrimPrefix(version, schemaPrefix))}
}

func quoteLiteral(text string) string { return "'" + strings.ReplaceAll(text, "'", "''") + "'" }
