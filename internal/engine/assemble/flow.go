// Package assemble connects the engine, which knows only the interfaces of stores, to their drivers and to the
// installed LoopX.
package assemble

import (
	"cmp"
	"time"

	"github.com/loopx-project/loopx-migrate/internal/engine/cutover"
	"github.com/loopx-project/loopx-migrate/internal/evidence"
	"github.com/loopx-project/loopx-migrate/internal/goal/locate"
	"github.com/loopx-project/loopx-migrate/internal/goal/stores"
	"github.com/loopx-project/loopx-migrate/internal/loopx"
	"github.com/loopx-project/loopx-migrate/internal/postgres/pgurl"
	"github.com/loopx-project/loopx-migrate/internal/store/sqlitestore"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// Options are those of migrate.Options that do not name a Goal.
type Options struct {
	Postgres, Tenant string
	Actor            string
	LoopX            string
	SkipLoopXCheck   bool
	LockTimeout      time.Duration
}

// Flow returns the engine for a Goal that has been located. It acts as the system user.
func Flow(home locate.Home, o Options) *cutover.Flow {
	return &cutover.Flow{
		Place:        home.Place,
		Folder:       manifest.Open(home.Place),
		Registration: home.Registration,
		Stores:       stores.Remembering(),
		Clock:        time.Now,
		Program:      evidence.CurrentEnvironment().Build(),
		LockWait:     cmp.Or(o.LockTimeout, 30*time.Second),
		Principal:    manifest.Principal(),
		Actor:        o.Actor,
		Server:       pgurl.Conceal(o.Postgres),
		Tenant:       o.Tenant,
		LoopX: &loopx.Installation{
			Program:      o.LoopX,
			SkipCheck:    o.SkipLoopXCheck,
			AdmitsSQLite: sqlitestore.AdmittedByLoopX,
		},
	}
}
