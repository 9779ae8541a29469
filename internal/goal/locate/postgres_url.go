package locate

import (
	"cmp"

	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/internal/store/login"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// Served returns the PostgreSQL URL and the tenant of the Goal. A given value takes precedence; an
// empty one is filled in from the migration folder or the selector, if they have it.
func (c Choice) Served(url, tenant string) (string, string) {
	h, err := c.Home()
	if err != nil {
		return url, tenant
	}
	folder := manifest.Open(h.Place)
	if host, err := folder.LoadHost(); err == nil {
		url = login.Known{Given: url, Recorded: host.Postgres}.Choose(login.Write).URL
	}
	if s := fence.ReadSelector(h.Place).Selection; s != nil {
		tenant = cmp.Or(tenant, s.TenantID)
	}
	if snap, err := folder.Load(); err == nil && snap.Manifest != nil {
		tenant = cmp.Or(tenant, snap.Manifest.Target.Tenant, snap.Manifest.Source.Tenant)
	}
	return url, tenant
}
