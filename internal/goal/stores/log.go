package stores

import (
	"context"
	"log/slog"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/store/driver"
)

// Logged wraps stores so that Open, Glance and Candidate are logged at debug level.
func Logged(stores driver.Drivers, log *slog.Logger) driver.Drivers {
	return loggingStores{stores, log}
}

type loggingStores struct {
	driver.Drivers
	log *slog.Logger
}

// Open logs the call and passes it on.
func (s loggingStores) Open(ctx context.Context, ref driver.Ref) (authority.History, error) {
	s.log.Debug("opens", "store", ref.Kind, "path", ref.Path, "access", ref.Access)
	return s.Drivers.Open(ctx, ref)
}

// Glance logs the call and passes it on.
func (s loggingStores) Glance(ctx context.Context, ref driver.Ref) (authority.Glance, error) {
	s.log.Debug("glances at", "store", ref.Kind, "path", ref.Path)
	return s.Drivers.Glance(ctx, ref)
}

// Candidate logs the call and passes it on.
func (s loggingStores) Candidate(ctx context.Context, ref driver.Ref) (authority.Candidate, error) {
	s.log.Debug("opens candidate", "store", ref.Kind, "path", ref.Path)
	return s.Drivers.Candidate(ctx, ref)
}
