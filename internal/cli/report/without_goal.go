package report

import (
	"context"
	"time"

	"github.com/loopx-project/loopx-migrate/internal/evidence"
	"github.com/loopx-project/loopx-migrate/internal/failure"
)

// writeWithoutGoal writes the bundle of a rehearsal whose Goal is elsewhere. It is scanned for paths and credentials,
// but cannot be for the Goal's texts; the rehearsal has kept those out of its result.
func (b Bundle) writeWithoutGoal(ctx context.Context, dir string) (evidence.Index, error) {
	if b.Rehearsal == "" || b.Qualification != "" {
		return evidence.Index{}, failure.Refuse(failure.KindUsage, "usage",
			"a bundle without a Goal needs a rehearsal, and takes no qualification")
	}
	contents := evidence.Contents{MadeAt: time.Now().UTC(), Environment: b.Environment}
	if err := loadRehearsal(&contents, b.Rehearsal); err != nil {
		return evidence.Index{}, err
	}
	contents.GoalID = contents.Rehearsal.GoalID
	results, err := b.loadResults(ctx, contents.Rehearsal)
	if err != nil {
		return evidence.Index{}, err
	}
	contents.Checklist = &evidence.Checklist{Items: checklistForReport(contents, results)}
	files, err := b.renderFiles(contents, results)
	if err != nil {
		return evidence.Index{}, err
	}
	return evidence.Write(dir, contents.GoalID, contents.MadeAt, files, evidence.Private{})
}
