package rehearsal

import (
	"cmp"
	"database/sql"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/internal/engine/cutover"
	"github.com/loopx-project/loopx-migrate/internal/evidence"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/store/driver"
	"github.com/loopx-project/loopx-migrate/internal/store/progress"
)

// settings are what a rehearsal runs with: its Options, resolved for one Goal.
type settings struct {
	// Place and Registration locate the source, which is only read.
	Place        authority.Place
	Registration fence.Registration
	// Stores opens the source and the copies; stores.Opener does that.
	Stores driver.Drivers
	// SourceServer is the URL of a source in PostgreSQL. If it is empty, the URL from the source's
	// migration folder is used.
	SourceServer string
	// Flow returns the migration engine for a copy, acting as the user who runs the rehearsal.
	// The run refuses an engine with another Place or Folder, or with the source's state file or registry.
	Flow  func(place authority.Place, registration fence.Registration) (*cutover.Flow, error)
	Clock func() time.Time // nil means time.Now
	// ID names the rehearsal. The default is a random one.
	ID string
	// Arms are the kinds of store to rehearse. The source's own kind is always included. If the source is in
	// Markdown files and Arms names one store, a second, local one is added. For a source in a store,
	// authority.KindLegacy adds Markdown files that are rendered from its head.
	Arms []authority.Kind
	// Server is the disposable server for a PostgreSQL arm; nil if there is none.
	Server *disposableServer
	// Database opens a pool of pgx connections to that server, on which LoopX's own PostgreSQL adapter
	// runs its statements. If it is nil, the gateway is checked instead of the adapter.
	Database func(url string) (*sql.DB, error)
	// NoKV is the workbench for a NoKV arm; nil if there is none.
	NoKV *Workbench
	// Guard names production data, to which the run adds the source's files.
	Guard *Guard
	// Workload builds the operations that run on every arm, given the source. The default is [FromHead] with
	// [DefaultOperations].
	Workload Source
	// MaxStall is the limit on the downtime of each promotion. If it is zero, each preview chooses one.
	MaxStall time.Duration
	// Parent is the folder in which the copies are made; the default is the system's folder for temporary files.
	// With Keep, they are not removed afterwards.
	Parent string
	Keep   bool
	// Output is the path of the result, or empty. The run refuses one inside production.
	Output string
	Watch  func(progress.Report)
	// LoopX is run on copies of the arms; nil skips those checks.
	LoopX *loopXProgram
	// Strict sends LoopX all the requests that it must refuse, instead of the most important ones. The run then
	// refuses arms on which it knows that LoopX cannot be checked.
	Strict bool
	// Witness verifies the arms a second time, with independent code. Without one, the rehearsal is
	// incomplete.
	Witness witnessReader
	// Environment describes the build, which a promotion compares with its own. The default is this build.
	Environment evidence.Environment
}

// disposableServer is a disposable tenant in a database server. [serverChooser.Choose] returns one.
type disposableServer struct {
	URL    string           // without a password; required
	Tenant string           // the default is the rehearsal's ID
	At     DatabaseIdentity // required if the Guard has Servers

	private bool // Servers.Choose has started it, so roles and databases may be created in it
}

// omittedError returns the refusal for a field or an argument that has no safe default.
func omittedError(user, omitted string) error {
	return failure.Refuse(failure.KindUsage, "usage", "%s needs %s", user, omitted)
}

// validate refuses an arm that lacks its settings.
func (c *settings) validate() error {
	if slices.Contains(c.Arms, authority.KindNoKV) && (c.NoKV == nil || c.NoKV.Name == "" || c.NoKV.Config == "") {
		return omittedError("a rehearsal", "Options.NoKV, with Name and Config, for a NoKV arm")
	}
	return nil
}

// setDefaults fills in the optional fields. It changes nothing that the caller's value points to.
func (c *settings) setDefaults() (err error) {
	c.Clock = orSystemClock(c.Clock)
	c.ID = cmp.Or(c.ID, fmt.Sprintf("reh-%016x", rand.Uint64()))
	c.Guard = cmp.Or(c.Guard, &Guard{})
	if c.Workload == nil {
		c.Workload = FromHead(DefaultOperations, c.Clock)
	}
	if c.Environment == (evidence.Environment{}) {
		c.Environment = evidence.CurrentEnvironment()
	}
	if c.Server != nil && c.Server.URL == "" && !c.Server.private { // an empty URL would reach libpq's default server
		c.Server = nil
	}
	if c.Server != nil {
		c.Server = new(*c.Server)
		c.Server.Tenant = cmp.Or(c.Server.Tenant, c.ID)
	}
	if c.LoopX != nil {
		c.LoopX = new(*c.LoopX)
		c.LoopX.Registry = cmp.Or(c.LoopX.Registry, c.Registration.Path)
	}
	// The copies record this path, and the programs that work on them may start in another directory.
	c.Parent, err = filepath.Abs(cmp.Or(c.Parent, os.TempDir()))
	return err
}

func orSystemClock(clock func() time.Time) func() time.Time {
	if clock == nil {
		return time.Now
	}
	return clock
}
