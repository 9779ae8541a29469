// Package tour migrates a disposable sample Goal, makes new commits, and rolls back. Each
// step is previewed and executed as by its command.
package tour

import (
	"context"
	"time"

	migrate "github.com/loopx-project/loopx-migrate"
	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/engine/cutover"
	"github.com/loopx-project/loopx-migrate/internal/goal/request"
	"github.com/loopx-project/loopx-migrate/internal/goal/storeops"
	"github.com/loopx-project/loopx-migrate/internal/postgres/pgserver"
	"github.com/loopx-project/loopx-migrate/internal/status/health"
	"github.com/loopx-project/loopx-migrate/internal/store/driver"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// Story is one run of the demonstration.
type Story struct {
	Flow *cutover.Flow
	// Target is the store that the Goal moves to, and TargetName is its name in messages.
	Target     request.Target
	TargetName string
	// Operation returns a new operation id.
	Operation func() (string, error)
	// Inspect and Status return the result and the error of the inspect and status commands.
	Inspect func(context.Context) (cutover.Inspection, error)
	Status  func(context.Context) (health.Status, error)
	// Hear is called with each chapter as soon as its step has finished.
	Hear func(Chapter) error

	began time.Time
}

// Chapter describes one finished step of the demonstration, as text and as facts.
type Chapter struct {
	Step    string
	Command string // as an operator types it; empty if the step is not a command
	Words   string
	Took    time.Duration
	Facts   map[string]any
}

// ToServer makes a private server the target.
func (s *Story) ToServer(cluster *pgserver.Cluster) {
	s.Flow.Server = cluster.IsolatedURL("postgres", pgserver.Admin)
	s.Target = request.Target{Kind: authority.KindPostgreSQL, Server: s.Flow.Server, Tenant: Tenant}
	s.TargetName = "PostgreSQL"
}

// Tell runs every step of the demonstration, from the first inspection through the rollback.
func (s *Story) Tell(ctx context.Context) error {
	s.began = s.Flow.Clock()
	return runChapters(ctx, s.inspect, s.freeze, s.copyHistory, s.compare, s.promote, s.commitOnTarget, s.verifyManifest, s.showStatus, s.rollback, s.inspectAfterRollback)
}

// Promote runs only the steps from the freeze through the promotion.
func (s *Story) Promote(ctx context.Context) error {
	return runChapters(ctx, s.freeze, s.copyHistory, s.compare, s.promote)
}

func runChapters(ctx context.Context, chapters ...func(context.Context) error) error {
	for _, chapter := range chapters {
		if err := chapter(ctx); err != nil {
			return err
		}
	}
	return nil
}

// Store returns a writable reference to the target store at its default location.
func (s *Story) Store() driver.Ref {
	ref := (&storeops.Goal{Place: s.Flow.Place}).Ref(s.Target.Kind, driver.AccessWrite)
	ref.Server, ref.Tenant = s.Flow.Server, s.Target.Tenant
	return ref
}

// reportChapter passes a finished step to Hear.
func (s *Story) reportChapter(step, command, words string, took time.Duration, facts map[string]any) error {
	return s.Hear(Chapter{Step: step, Command: command, Words: words, Took: took, Facts: facts})
}

// previewAndExecute previews a command and then executes its plan, as an operator would.
func (s *Story) previewAndExecute(ctx context.Context, r request.Request) (preview, done cutover.Result, took time.Duration, err error) {
	if r.OperationID, err = s.Operation(); err != nil {
		return preview, done, 0, err
	}
	began := s.Flow.Clock()
	goal := migrate.Goal{Flow: s.Flow}
	if preview, err = goal.Run(ctx, r); err != nil {
		return preview, done, 0, err
	}
	done, err = goal.Run(ctx, preview.Next[0].Do)
	return preview, done, s.Flow.Clock().Sub(began), err
}

// acceptHoldIfPostgres returns the acceptance of a hold if the target is PostgreSQL, and nil otherwise. Accepting is
// safe because the Goal is disposable.
func (s *Story) acceptHoldIfPostgres(code, record string) []manifest.Accepted {
	if s.Target.Kind != authority.KindPostgreSQL {
		return nil
	}
	return []manifest.Accepted{{Hold: code, Record: record, Owner: "demo", Reason: "the goal is disposable"}}
}
