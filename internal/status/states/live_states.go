package states

import "github.com/loopx-project/loopx-migrate/internal/failure/hold"

// statesOfLiveGoal returns the states in which the Goal takes writes and no migration or rollback
// is in progress.
func statesOfLiveGoal() []Row {
	liveOnTarget := func(p Position) bool {
		return p.Leg == Forward && !p.inProgress() && p.Leads == RoleTarget &&
			p.seemsWritable() && p.Selector == SelectsTarget
	}
	rollback := func(p Position) NextStep {
		w := p.adviseRollback().adjustedForHolds(p.holds)
		if p.A.How == StoreUnreachable {
			return w.withPrerequisite(p.A.recoveryAdvice())
		}
		return w
	}
	return []Row{
		{ID: RowNotMigrated, Name: "live, never migrated",
			Means: "no migration to or from this store is recorded",
			Ways:  "`cutover` or `freeze`",
			applies: func(p Position) bool {
				return p.seemsWritable() && !p.inProgress() && (p.Record == ManifestNone || p.Leads == RoleOther)
			},
			nextSteps: func(p Position) []NextStep { return p.adviseCutoverOrFreeze(p.newMigration.To) }},
		{ID: "source_location_taken", Name: "B live, A also at LoopX's place",
			Means:   "a store appeared at the retired source's location; LoopX ignores it, but it blocks a rollback",
			Ways:    "move it away or accept the hold, then `rollback`",
			applies: func(p Position) bool { return liveOnTarget(p) && !p.rollbackPruned && p.A.Where == WhereTwo },
			nextSteps: func(p Position) []NextStep {
				return []NextStep{
					p.withPrerequisiteToClearLocation(rollback(p), p.A),
					rollback(p).withAcceptedHold(hold.RetiredWritten, p.A.location),
				}
			}},
		{ID: "retired_source_damaged", Name: "B live, retired A damaged",
			Means: "the retired source was changed or removed, so a rollback must rebuild {source}",
			Ways:  "`rollback`, accepting the hold",
			Idle:  true,
			applies: func(p Position) bool {
				return liveOnTarget(p) && !p.rollbackPruned && (!p.A.seemsUnchanged() || p.A.Where == WhereNowhere)
			},
			nextSteps: func(p Position) []NextStep {
				return []NextStep{rollback(p).withAcceptedHold(hold.RetiredWritten, p.A.location)}
			}},
		{ID: "migrated", Name: "live and settled on B",
			Means:     "the migration is complete, and {target} accepts writes",
			Ways:      "`rollback` reverses it, until `prune` removes the retired source",
			Idle:      true,
			applies:   liveOnTarget,
			nextSteps: func(p Position) []NextStep { return []NextStep{rollback(p)} }},
		{ID: "on_source", Name: "live and settled on A",
			Means:     "the migration was {undone}, and the Goal is in {source}",
			Ways:      "`cutover` or `freeze` starts a new migration",
			Idle:      true,
			applies:   func(p Position) bool { return !p.inProgress() && p.Leads == RoleSource && p.seemsWritable() },
			nextSteps: func(p Position) []NextStep { return p.adviseCutoverOrFreeze(p.newMigration.To) }},
	}
}
