// Package demo tells what a migration is on a disposable copy of a real Goal: there, a day's
// work, and back. Each step previews and executes what its command would.
package demo

import (
	"context"
	"time"

	migrate "github.com/loopx-project/loopx-migrate"
	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/cutover"
	"github.com/loopx-project/loopx-migrate/internal/pgserver"
	"github.com/loopx-project/loopx-migrate/manifest"
	"github.com/loopx-project/loopx-migrate/side"
)

// Story is a migration in progress.
type Story struct {
	Flow *cutover.Flow
	// Target is where the Goal goes, and TargetName what people call that.
	Target     cutover.Target
	TargetName string
	// Operation returns a new operation id.
	Operation func() (string, error)
	// Inspect and Status are what the commands of these names see, and how they end.
	Inspect func(context.Context) (cutover.Inspection, error)
	Status  func(context.Context) (cutover.Status, error)
	// Hear gets each chapter as soon as it is over.
	Hear func(Chapter) error

	began time.Time
}

// Chapter is one step of the story: in plain words, and as facts.
type Chapter struct {
	Step    string
	Command string // as an operator types it, "" for what is no command
	Words   string
	Took    time.Duration
	Facts   map[string]any
}

// ToServer makes a private server the target.
func (s *Story) ToServer(cluster *pgserver.Cluster) {
	s.Flow.Server = cluster.URL("postgres", pgserver.Admin)
	s.Target = cutover.Target{Kind: authority.KindPostgreSQL, Server: s.Flow.Server, Tenant: Tenant}
	s.TargetName = "PostgreSQL"
}

// Tell tells all of it, in the order of events.
func (s *Story) Tell(ctx context.Context) error {
	s.began = s.Flow.Clock()
	return runChapters(ctx, s.inspect, s.freeze, s.copyHistory, s.compare, s.promote, s.commitOnTarget, s.verifyManifest, s.showStatus, s.rollback, s.inspectAfterRollback)
}

// Promote tells it up to where the target is the authority.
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

// Store is the target's store at LoopX's own place.
func (s *Story) Store() side.Ref {
	ref := (&side.Goal{Place: s.Flow.Place}).Ref(s.Target.Kind, side.AccessWrite)
	ref.Server, ref.Tenant = s.Flow.Server, s.Target.Tenant
	return ref
}

// reportChapter says one step in plain words, with its facts.
func (s *Story) reportChapter(step, command, words string, took time.Duration, facts map[string]any) error {
	return s.Hear(Chapter{Step: step, Command: command, Words: words, Took: took, Facts: facts})
}

// previewAndExecute previews and executes one step of the flow, as an operator would.
func (s *Story) previewAndExecute(ctx context.Context, r cutover.Request) (preview, done cutover.Result, took time.Duration, err error) {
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

// acceptOnServer is what the story accepts by name on a server: its goal is disposable.
func (s *Story) acceptOnServer(code, record string) []manifest.Accepted {
	if s.Target.Kind != authority.KindPostgreSQL {
		return nil
	}
	return []manifest.Accepted{{Hold: code, Record: record, Owner: "demo", Reason: "the goal is disposable"}}
}
