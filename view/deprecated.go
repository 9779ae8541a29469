package view

import (
	"cmp"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/cutover"
	"github.com/loopx-project/loopx-migrate/internal/cli/screen"
	"github.com/loopx-project/loopx-migrate/internal/failure/ending"
	"github.com/loopx-project/loopx-migrate/internal/system/lockfile"
	"github.com/loopx-project/loopx-migrate/manifest"
	"github.com/loopx-project/loopx-migrate/position"
	"github.com/loopx-project/loopx-migrate/side"
)

// ShowLocks returns the error lock_stuck if a lock blocks writers, and nil otherwise.
//
// Deprecated: the status screen shows the locks in cutover.Health, and Health.Err reports them.
func (n *StatusScreen) ShowLocks([]lockfile.Stuck) error {
	if n.health.Reason != "lock_stuck" {
		return nil
	}
	return n.health.Err()
}

// Stopped says in one sentence what an interrupted command changed, and whether agents can work.
//
// Deprecated: use Effect and Health of the command's cutover.Result.
func Stopped(goal string, r cutover.Request, s cutover.Status) string {
	return "stopped: " + cmp.Or(ending.Effect(r, s.Manifest, s.Position),
		"nothing was changed") + ", and " + NewStatusScreen(goal, s).health.Summary
}

// Deprecated: Use the names on the right.
//
//go:fix inline
type (
	Deed  = AuditEntry
	Night = StatusScreen
	Seen  = GoalStatus
)

// Deprecated: Use [AuditTrail].
//
//go:fix inline
func Trail(entries []authority.Entry) ([]AuditEntry, screen.Table) { return AuditTrail(entries) }

// Deprecated: Use [CheckMigratable].
//
//go:fix inline
func Unfit(inspection cutover.Inspection) error { return CheckMigratable(inspection) }

// Deprecated: Use [CheckWritable].
//
//go:fix inline
func Unsound(p cutover.Position) error { return CheckWritable(p) }

// Deprecated: Use [GoalStatus.StatusScreen].
//
//go:fix inline
func (s GoalStatus) Tonight(goal string) StatusScreen { return s.StatusScreen(goal) }

// Deprecated: Use [ManifestCheck].
//
//go:fix inline
func RecordSides(proof side.ManifestCheck) ([]map[string]any, screen.Table, string) {
	return ManifestCheck(proof)
}

// Deprecated: Use [NewStatusScreen].
//
//go:fix inline
func Tonight(goal string, s cutover.Status) StatusScreen { return NewStatusScreen(goal, s) }

// Deprecated: Use [StatusScreen.NextSteps].
//
//go:fix inline
func (n StatusScreen) Ways() []position.NextStep { return n.NextSteps() }

// Deprecated: Use [VerifiedSteps].
//
//go:fix inline
func Proved(m *manifest.Manifest) screen.Table { return VerifiedSteps(m) }

// Deprecated: Use [ViolationFacts].
//
//go:fix inline
func TripFacts(violations []side.Violation) []map[string]any { return ViolationFacts(violations) }

// Deprecated: Use [Violations].
//
//go:fix inline
func Tripped(violations []side.Violation) screen.Table { return Violations(violations) }
