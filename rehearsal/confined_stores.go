package rehearsal

import (
	"context"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/postgres/pgurl"
	"github.com/loopx-project/loopx-migrate/internal/store/driver"
)

// confineStores returns stores that open and query no database but the one at url, and none if url is empty. A copy
// of a Goal can learn production's addresses from the hook, and from its list of the servers that were given up.
func confineStores(stores driver.Drivers, url string) driver.Drivers {
	return confinedStores{stores, url}
}

type confinedStores struct {
	driver.Drivers
	url string
}

// Open treats any other database as one without a known address.
func (s confinedStores) Open(ctx context.Context, ref driver.Ref) (authority.History, error) {
	return s.Drivers.Open(ctx, s.dropOtherServer(ref))
}

// Glance treats any other database as one without a known address.
func (s confinedStores) Glance(ctx context.Context, ref driver.Ref) (authority.Glance, error) {
	return s.Drivers.Glance(ctx, s.dropOtherServer(ref))
}

func (s confinedStores) dropOtherServer(ref driver.Ref) driver.Ref {
	if ref.Kind != authority.KindPostgreSQL || ref.Server == s.url {
		return ref
	}
	if s.url == "" || !pgurl.SameAddress(pgurl.Effective(ref.Server), pgurl.Effective(s.url)) {
		ref.Server = ""
	}
	return ref
}
