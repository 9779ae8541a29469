package fence

import (
	"context"

	"github.com/loopx-project/loopx-migrate/authority"
)

// Deprecated: Use [ColdImport.IsEngaged].
//
//go:fix inline
func (c ColdImport) Standing(place authority.Place) (bool, error) { return c.IsEngaged(place) }

// Deprecated: Use [EngagedImport].
//
//go:fix inline
func StandingImport(place authority.Place) (ColdImport, bool) { return EngagedImport(place) }

// Deprecated: Use [FindOtherActivity].
//
//go:fix inline
func Around(place authority.Place, registered Registration) ([]Remark, error) {
	return FindOtherActivity(place, registered)
}

// Deprecated: Use [StartProber].
//
//go:fix inline
func Ready(ctx context.Context, p Prober) Prober { return StartProber(ctx, p) }

// Deprecated: Use [WatchSelector].
//
//go:fix inline
func Looks(place authority.Place) func() (frozen bool, selects string) { return WatchSelector(place) }
