package position

import "github.com/loopx-project/loopx-migrate/hold"

// recordRows: the record is missing, or not that of what stands here, or the authority itself
// is out of reach.
func recordRows() []Row {
	return []Row{
		{ID: "frozen_without_manifest", Name: "frozen, record missing or unreadable",
			Means: "the Goal is frozen, and its manifest is missing or damaged",
			Ways:  "restore the migration folder, then `status`; or `abort` with --without-record",
			when:  func(p Position) bool { return p.Selector == SelectorForeign },
			ways:  withoutRecord},
		{ID: "manifest_unreadable", Name: "record unreadable",
			Means: "the manifest of the last migration is damaged; the selector still names the authority",
			Ways:  "restore the migration folder, then `status`",
			when:  func(p Position) bool { return p.Record == RecordUnreadable },
			ways: func(p Position) []Way {
				back := way(commandStatus, "")
				if p.takes() {
					back.Ends = p.leading().Kind
				}
				return []Way{back.once("restore the migration folder from a backup")}
			}},
		{ID: "authority_unreachable", Name: "the authority is away",
			Means: "{unreachable}",
			Ways:  "make it reachable, then `status` or `resume`",
			when:  func(p Position) bool { return p.away },
			ways: func(p Position) []Way {
				next := way(commandStatus, p.selected().Kind)
				if p.died != "" {
					next = p.resume()
				}
				return []Way{next.once(Spot{Kind: p.selected().Kind, How: HowAway, why: p.why}.mended())}
			}},
		{ID: "third_store_selected", Name: "the selector names a third store, a step is open",
			Means: "a third store was made the authority during the migration",
			Ways:  "`abort` closes the manifest and changes no store",
			when:  func(p Position) bool { return p.Leads == EndOther && p.open() },
			ways:  func(p Position) []Way { return []Way{way(CommandAbort, p.A.Kind)} }},
		{ID: "manifest_before_rollback", Name: "record from before a rollback, A live again",
			Means: "an older manifest was restored: it names {target}, but the Goal is back in {source}",
			Ways:  "`resume` closes the manifest",
			when:  func(p Position) bool { return p.Record == RecordBehind && p.Leads == EndA },
			ways:  func(p Position) []Way { return []Way{way(CommandResume, p.A.Kind)} }},
		{ID: "manifest_outdated", Name: "record older than selector or fence",
			Means: "an older manifest was restored, and the migration has gone further than it records",
			Ways:  "`resume` updates it from the stores; `abort` while frozen",
			when:  func(p Position) bool { return p.Record == RecordBehind },
			ways: func(p Position) []Way {
				if p.Leads == EndB {
					return []Way{way(CommandResume, p.B.Kind)}
				}
				old, _ := p.leg()
				return []Way{way(CommandResume, old.Kind), p.abort()}
			}},
	}
}

// fenceRows: the authority refuses writes although no leg is open.
func fenceRows() []Row {
	return []Row{
		{ID: "fence_left_over", Name: "our fence in a store, no record",
			Means: "a fence left over from an earlier migration makes the authority refuse writes",
			Ways:  "`abort` lifts it",
			when: func(p Position) bool {
				return p.Fence == FenceOurs && (p.Record == RecordNone || p.Leads == EndOther)
			},
			ways: func(p Position) []Way { return []Way{way(CommandAbort, p.leading().Kind)} }},
		{ID: "foreign_fence", Name: "somebody else's fence in the authority",
			Means: "another program's fence makes the authority refuse writes",
			Ways:  "have its owner lift it, then `status`",
			when:  func(p Position) bool { return p.Fence == FenceForeign },
			ways: func(p Position) []Way {
				lifted := way(commandStatus, p.leading().Kind)
				return []Way{lifted.once("have whoever made it lift the fence in " + lifted.Ends.Called())}
			}},
	}
}

// withoutRecord: a frozen selector holds what stood there before. That is a way out without the
// record as long as the store that it names stands in place. A server waits for the lead.
func withoutRecord(p Position) []Way {
	ways := []Way{way(commandStatus, "").once("restore the whole migration folder")}
	if p.A.Kind != "" && p.A.Where == WhereHome && p.A.stands() && !p.A.served {
		out := way(CommandAbort, p.A.Kind)
		out.Do.WithoutRecord = true
		ways = append(ways, out)
	}
	return ways
}

// liveRows: no leg is open and the Goal takes writes.
func liveRows() []Row {
	liveOnB := func(p Position) bool {
		return p.Leg == LegForward && !p.open() && p.Leads == EndB && p.takes() && p.Selector == SelectsB
	}
	back := func(p Position) Way {
		w := way(CommandRollback, p.A.Kind).cleared(p.holds)
		if p.A.How == HowAway {
			return w.once(p.A.mended())
		}
		return w
	}
	return []Row{
		{ID: "not_migrated", Name: "live, never migrated",
			Means: "no migration to or from this store is recorded",
			Ways:  "`cutover` or `freeze`",
			when: func(p Position) bool {
				return p.takes() && !p.open() && (p.Record == RecordNone || p.Leads == EndOther)
			},
			ways: func(p Position) []Way { return p.begins(p.begin.To) }},
		{ID: "source_location_taken", Name: "B live, A also at LoopX's place",
			Means: "a store appeared at the retired source's location; LoopX ignores it, but it blocks a rollback",
			Ways:  "move it away or accept the hold, then `rollback`",
			when:  func(p Position) bool { return liveOnB(p) && !p.final && p.A.Where == WhereTwo },
			ways: func(p Position) []Way {
				return []Way{p.free(back(p), p.A), back(p).accepting(hold.RetiredWritten, p.A.name)}
			}},
		{ID: "retired_source_damaged", Name: "B live, retired A damaged",
			Means: "the retired source was changed or removed, so a rollback must rebuild {source}",
			Ways:  "`rollback`, accepting the hold",
			Idle:  true,
			when:  func(p Position) bool { return liveOnB(p) && !p.final && (!p.A.unharmed() || p.A.Where == WhereNowhere) },
			ways:  func(p Position) []Way { return []Way{back(p).accepting(hold.RetiredWritten, p.A.name)} }},
		{ID: "migrated", Name: "live and settled on B",
			Means: "the migration is complete, and {target} accepts writes",
			Ways:  "`rollback` reverses it, until `prune` gives that up",
			Idle:  true,
			when:  liveOnB,
			ways:  func(p Position) []Way { return []Way{back(p)} }},
		{ID: "on_source", Name: "live and settled on A",
			Means: "the migration was aborted or rolled back, and the Goal is in {source}",
			Ways:  "`cutover` or `freeze` starts another",
			Idle:  true,
			when:  func(p Position) bool { return !p.open() && p.Leads == EndA && p.takes() },
			ways:  func(p Position) []Way { return p.begins(p.begin.To) }},
	}
}

// lostRows: no leg is open, and the store that the record knows to be the authority is not.
func lostRows() []Row {
	rows := []Row{
		{ID: "stray_target", Name: "A live by record, something at B's place",
			Means: "LoopX finds a store at the target's location, and no selector says whether to use it",
			Ways:  "move it away, then `status`",
			when:  func(p Position) bool { return p.Leg != LegForward && p.Leads == EndNone && p.B.Where == WhereTwo },
			ways: func(p Position) []Way {
				return []Way{way(commandStatus, p.A.Kind).once("move away what is at " + p.B.name)}
			}},
		{ID: "store_truncated", Name: "the selected store's rows are gone or short",
			Means: "the selected store is missing, or lacks commits that it had",
			Ways:  "`resume` or `adopt` recovers a quarantined copy; restore it, then `status`; or `rollback`, accepting the loss",
			when:  func(p Position) bool { return p.settled().gone() || p.settled().How == HowShorter },
			ways:  rowsGone},
		{ID: "store_replaced", Name: "the selected store's identity changed",
			Means: "the selected store was restored, replaced by a copy, or given a new identity",
			Ways:  "`adopt`; or restore the right store, then `status`",
			when:  func(p Position) bool { return p.settled().How == HowAnother },
			ways:  func(p Position) []Way { return p.settled().anothers() }},
		{ID: "selector_lost", Name: "live by record, selector gone or unreadable",
			Means: "the migration has ended, but the selector is missing or unreadable",
			Ways:  "`resume` verifies the store and rewrites the selector",
			when: func(p Position) bool {
				return p.Selector != SelectsThird && p.kept && p.settled().stands()
			},
			ways: func(p Position) []Way { return []Way{way(CommandResume, p.settled().Kind)} }},
	}
	for i, row := range rows {
		rows[i].when = func(p Position) bool { return !p.open() && p.Record != RecordNone && row.when(p) }
	}
	return rows
}

// settled is the store that the record says to be the authority, where no leg is open.
func (p Position) settled() Spot {
	if p.Leg == LegForward {
		return p.B
	}
	return p.A
}

// anothers are the ways where another store stands than the selector names. A database may have been
// given another identity: it knows those it had.
func (s Spot) anothers() []Way {
	back := way(commandStatus, s.Kind).once("put back the store whose identity is " + string(s.id))
	if s.served && s.other || s.strange {
		return []Way{way(CommandAdopt, s.Kind), back}
	}
	return []Way{back}
}

func rowsGone(p Position) []Way {
	s := p.settled()
	backup := way(commandStatus, s.Kind).once(s.mended())
	switch {
	case s.Where == WhereAside:
		backup = way(CommandResume, s.Kind)
	case p.Leg != LegForward:
		return s.orAdopt(backup)
	}
	return []Way{backup, way(CommandRollback, p.A.Kind).accepting(hold.TargetRewound, s.endsAt())}
}

// blockedRows is what is left: LoopX itself has no authority, and no migration is the reason.
func blockedRows() []Row {
	return []Row{{ID: "loopx_blocked", Name: "blocked, and not by a migration",
		Means: "LoopX finds no authority: its selector, writer fence or store is missing or damaged",
		Ways:  "repair what is named, then `status`",
		when:  func(Position) bool { return true },
		ways: func(p Position) []Way {
			s := p.selected()
			mended := way(commandStatus, s.Kind)
			if s.served && s.other || s.strange {
				return s.anothers()
			}
			if s.Kind != "" && s.lost() {
				return []Way{mended.once(s.orRestored())}
			}
			return []Way{mended.once("repair what LoopX needs: " + p.Authority.Detail)}
		}}}
}
