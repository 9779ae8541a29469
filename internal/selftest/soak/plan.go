package soak

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"time"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/selftest/workload"
	"github.com/loopx-project/loopx-migrate/internal/store/driver"
	"github.com/loopx-project/loopx-migrate/internal/system"
	"github.com/loopx-project/loopx-migrate/internal/system/atomicfile"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// PlanSchema is the schema of plan.json.
const PlanSchema = "loopx_migrate_soak_plan_v1"

// Least is the minimum number of days that a soak must run to pass.
const Least = 10

const day = 24 * time.Hour

// Plan holds the settings with which a soak was started. It never changes.
type Plan struct {
	Schema     string         `json:"schema_version"`
	Run        string         `json:"run"` // the prefix of all operation ids
	Kind       authority.Kind `json:"store"`
	Server     string         `json:"server,omitempty"` // URL without a password
	Tenant     string         `json:"tenant,omitempty"`
	Days       int            `json:"days"`
	Pace       int            `json:"pace_seconds"`        // seconds between two operations
	Bytes      int            `json:"state_bytes"`         // size of the Goal's state
	Accelerate int            `json:"accelerate"`          // simulated seconds per real second; 1 in a real soak
	Started    time.Time      `json:"started_at,omitzero"` // by the wall clock
}

// Defaults fills in the schema, and the pace and state size if they are unset. A journal gets a slower pace,
// because each commit rewrites the whole file and LoopX cannot read one above 512 MiB.
func (p Plan) Defaults() Plan {
	p.Schema = PlanSchema
	if p.Pace == 0 && p.Kind == authority.KindFile {
		p.Pace = 600
	}
	p.Pace = cmp.Or(p.Pace, 30)
	p.Bytes = cmp.Or(p.Bytes, 64<<10)
	return p
}

// validate refuses settings that are out of range or incomplete.
func (p Plan) validate() error {
	switch {
	case p.Days < 1 || p.Days > 366:
		return failure.Refuse(failure.KindUsage, "flag_value", "--days must be from 1 to 366")
	case p.Accelerate < 1 || p.Accelerate > 1e6:
		return failure.Refuse(failure.KindUsage, "flag_value", "--accelerate must be from 1 to 1000000")
	case p.Pace < 1 || p.Pace > 86400:
		return failure.Refuse(failure.KindUsage, "flag_value", "--pace must be from 1s to 24h")
	case p.Kind != authority.KindFile && p.Kind != authority.KindSQLite && p.Kind != authority.KindPostgreSQL:
		return failure.Refuse(failure.KindUsage, "flag_value", "--store must be sqlite, journal or postgresql")
	case p.Kind == authority.KindPostgreSQL && (p.Server == "" || p.Tenant == ""):
		return failure.Refuse(failure.KindUsage, "server_required", "a soak on PostgreSQL needs --postgres URL and --tenant ID")
	}
	return nil
}

func planPath(dir string) string { return filepath.Join(dir, "plan.json") }

// ReadPlan reads the plan in a folder. Without one it refuses with soak_missing.
func ReadPlan(dir string) (p Plan, err error) {
	text, err := system.ReadFile(planPath(dir))
	if errors.Is(err, fs.ErrNotExist) {
		return p, failure.Refuse(failure.KindRefused, "soak_missing", "there is no soak in the folder %s", dir).
			WithRemedy("give --dir the folder that `soak start` used")
	}
	if err := manifest.CheckFormat("plan.json", text, PlanSchema); err != nil {
		return p, err
	}
	if err == nil {
		err = json.Unmarshal(text, &p)
	}
	if err == nil && p.Schema != PlanSchema {
		err = fmt.Errorf("its schema is %q", p.Schema)
	}
	if err == nil {
		err = p.validate()
	}
	if err != nil {
		return p, &failure.Refusal{Kind: failure.KindUnproved, Reason: "soak_plan_unreadable", Sentence: "the plan of the soak cannot be read", Err: err}
	}
	return p, nil
}

// Begin writes the plan of a new soak into a folder. If the folder already has a soak with the same settings, it
// does nothing; if the settings differ, it refuses with soak_differs.
func Begin(dir string, p Plan) error {
	p = p.Defaults()
	if err := p.validate(); err != nil {
		return err
	}
	there, err := ReadPlan(dir)
	if err == nil {
		there.Run, there.Started = p.Run, p.Started
		if there != p {
			return failure.Refuse(failure.KindConflict, "soak_differs", "the folder has a soak that was begun with other flags")
		}
		return nil
	}
	if refusal := failure.AsRefusal(err); refusal.Reason != "soak_missing" {
		return err
	}
	text, err := json.MarshalIndent(p, "", "  ")
	if err != nil {
		return err
	}
	return errors.Join(atomicfile.MkdirAll(dir, 0o700), atomicfile.Create(planPath(dir), 0o600, append(text, '\n')))
}

// Goal returns the id of the soak's synthetic Goal.
func (p Plan) Goal() string { return "soak-" + p.Run }

// soakClock returns the clock by which leases expire: the wall clock, sped up by Accelerate.
func (p Plan) soakClock(now func() time.Time) func() time.Time {
	if p.Accelerate == 1 {
		return now
	}
	return func() time.Time { return p.Started.Add(now().Sub(p.Started) * time.Duration(p.Accelerate)) }
}

// realDuration converts a duration on the soak's clock to real time.
func (p Plan) realDuration(d time.Duration) time.Duration { return d / time.Duration(p.Accelerate) }

// workloadSize returns the size at which the workload keeps the Goal's state.
func (p Plan) workloadSize() workload.Size {
	return workload.Size{Bytes: p.Bytes, Payload: min(p.Bytes/16, 4096)}
}

// storeRef returns a reference to the soak's store. The suffix of its folder or tenant is empty at first, and
// changes with each restore.
func (p Plan) storeRef(dir, suffix string) driver.Ref {
	ref := driver.Ref{Kind: p.Kind, Goal: p.Goal(), Server: p.Server, Access: driver.AccessWrite}
	if p.Kind == authority.KindPostgreSQL {
		ref.Tenant, ref.CandidateID = p.Tenant+suffix, p.Goal()
		return ref
	}
	ref.Identity = authority.Identity(string(p.Kind) + ":" + authority.GoalHash(p.Goal())[:32])
	ref.Path = filepath.Join(storeFolder(dir, suffix), "goal."+map[authority.Kind]string{authority.KindFile: "json", authority.KindSQLite: "sqlite"}[p.Kind])
	if p.Kind == authority.KindFile {
		ref.IdentityFile = filepath.Join(storeFolder(dir, suffix), "store-identity")
	}
	return ref
}

func storeFolder(dir, suffix string) string { return filepath.Join(dir, "store"+suffix) }
