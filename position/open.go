package position

import (
	"cmp"

	"github.com/loopx-project/loopx-migrate/hold"
)

// forwardRows: a leg forward that published nothing yet. A is live, or will be again.
func forwardRows() []Row {
	// A selector that is lost before the record knew it is not this migration's to put back.
	forward := func(p Position) bool {
		return p.Leg == LegForward && p.Reached < ReachedOpened && (p.kept || p.Leads != EndNone)
	}
	rows := []Row{
		{ID: "source_unavailable", Name: "A cannot be given back",
			Means: "{source lost}",
			Ways:  "restore the source, then `abort`, `resume` or `status`; or `adopt`",
			when:  func(p Position) bool { return p.A.lost() },
			ways: func(p Position) []Way {
				if p.Leads == EndA && !p.nobody() {
					return p.A.orAdopt(way(commandStatus, p.A.Kind).once(p.A.mended()))
				}
				return p.A.orAdopt(p.out().once(p.A.mended()))
			}},
		{ID: "abort_interrupted", Name: "a step died while being undone",
			Means: "an abort of the migration was interrupted",
			Ways:  "`resume`",
			when:  func(p Position) bool { return p.Walk == WalkTurning },
			ways:  func(p Position) []Way { return []Way{p.resume()} }},
		{ID: "freeze_lost", Name: "frozen selector gone or unreadable, forward",
			Means: "the Goal should be frozen, but the frozen selector is missing or unreadable",
			Ways:  "`abort`; `resume` if the target may have been published",
			when: func(p Position) bool {
				lost := p.Selector == SelectorUnreadable || p.Selector == SelectorGone
				return lost || p.closed() && p.Selector != SelectorFrozen
			},
			ways: func(p Position) []Way {
				if p.Reached == ReachedExchanged && p.nobody() && p.died != "" {
					return p.either()
				}
				return []Way{p.abort()}
			}},
		{ID: "source_written", Name: "A written behind the fence",
			Means: "something wrote to {source} after the freeze",
			Ways:  "`abort`, which keeps that write",
			when:  func(p Position) bool { return p.closed() && p.A.How == HowLonger },
			ways:  func(p Position) []Way { return []Way{p.abort()} }},
	}
	rows = append(append(rows, targetRows()...), stopRows()...)
	for i, row := range rows {
		rows[i].when = func(p Position) bool { return forward(p) && row.when(p) }
	}
	return rows
}

// targetRows: A is well, and something is in the way of B.
func targetRows() []Row {
	return []Row{
		{ID: "privilege_missing", Name: "the server refuses a right",
			Means: "the database role lacks a privilege that the next step needs",
			Ways:  "grant it, then `import`, `compare`, `promote` or `resume`; or `abort`",
			when:  func(p Position) bool { return p.B.lacks != "" },
			ways:  func(p Position) []Way { return []Way{p.on().once("grant it: " + p.B.lacks), p.abort()} }},
		{ID: "target_unreachable", Name: "server away, B never selected",
			Means: "{target unreachable}, and the Goal has not moved",
			Ways:  "`abort` leaves the copy behind; or reconnect, then `import`, `compare`, `promote` or `resume`",
			when:  func(p Position) bool { return p.B.How == HowAway },
			ways:  func(p Position) []Way { return []Way{p.abort(), p.on().once(p.B.mended())} }},
		{ID: "target_foreign", Name: "the Goal at B's place is open and another's",
			Means: "the Goal in {target} is not the copy that this migration made",
			Ways:  "`abort` leaves it untouched",
			// A candidate in a server is closed until the selector names it, and A has left by then.
			when: func(p Position) bool {
				open := p.B.served && p.B.open && p.A.Where == WhereHome
				return p.B.Where == WhereHome && (open || !p.B.stands() && !p.B.Damaged)
			},
			ways: func(p Position) []Way { return []Way{p.abort()} }},
		{ID: "target_location_taken", Name: "something foreign at the candidate's place",
			Means: "another file is at the target's location, and it will not be overwritten",
			Ways:  "`abort`; or move it away, then `import`, `compare`, `promote` or `resume`",
			when:  func(p Position) bool { return p.B.Where == WhereTwo && (p.closed() || p.died != "") },
			ways: func(p Position) []Way {
				return []Way{p.abort(), p.on()}
			}},
	}
}

// stopRows: nothing is wrong with the stores but, maybe, the candidate.
func stopRows() []Row {
	return []Row{
		{ID: "candidate_lost", Name: "candidate gone",
			Means: "the copy in {target} is missing, damaged or changed",
			Ways:  "`import` makes a missing one again; or `abort`",
			when:  func(p Position) bool { return p.Reached >= ReachedLoaded && p.B.lost() || p.B.Damaged },
			ways: func(p Position) []Way {
				if p.died != "" || p.B.Damaged {
					return []Way{p.abort()}
				}
				return []Way{way(CommandImport, ""), p.abort()}
			}},
		{ID: "migration_interrupted", Name: "a step died before the selector moved",
			Means: "{command} was interrupted before the Goal moved",
			Ways:  "`resume` or `abort`",
			when:  func(p Position) bool { return p.died != "" },
			ways:  func(p Position) []Way { return p.either() }},
		{ID: "copying_elsewhere", Name: "live, copy begun elsewhere",
			Means: "agents work on {source}; the copy is at a custom location and cannot be promoted",
			Ways:  "`import`, `compare` or `abort`",
			when:  func(p Position) bool { return p.B.Where == WhereOther },
			ways: func(p Position) []Way {
				return []Way{way(CommandImport, p.A.Kind).cleared(p.holds), way(CommandCompare, p.A.Kind), p.abort()}
			}},
		{ID: "copying", Name: "live, copy begun",
			Means: "agents work on {source}, and a copy to {target} has started",
			Ways:  "`cutover`, `freeze` or `abort`",
			when:  func(p Position) bool { return p.Reached <= ReachedAhead && p.Leads == EndA },
			ways:  func(p Position) []Way { return append(p.begins(Target{}), p.abort()) }},
		{ID: "promotion_held", Name: "proved, not rehearsed",
			Means: "{target} is verified, but a hold blocks its promotion",
			Ways:  "`promote`, accepting the hold; or `abort`",
			when:  func(p Position) bool { return p.Reached >= ReachedProved && p.Holds == HeldAcceptable },
			ways:  func(p Position) []Way { return []Way{p.on(), p.abort()} }},
		{ID: "frozen", Name: "frozen, at a stop",
			Means: "the migration is waiting for its next command",
			Ways:  "`import`, `compare` or `promote`; or `abort`",
			when:  func(p Position) bool { return p.closed() },
			ways:  func(p Position) []Way { return []Way{p.on(), p.abort()} }},
	}
}

// openedRows: B was published, and the record is not closed yet.
func openedRows() []Row {
	rows := []Row{
		{ID: "revert_interrupted", Name: "B published, a step died while being undone",
			Means: "{target} was published, and reverting that was interrupted",
			Ways:  "`resume`",
			when:  func(p Position) bool { return p.Walk == WalkTurning },
			ways:  func(p Position) []Way { return []Way{p.resume()} }},
		{ID: "target_failed_with_commits", Name: "B found wrong, frozen again, with commits",
			Means: "{target} was published, accepted commits, and then failed verification",
			Ways:  "`adopt` keeps those commits; `abort`, accepting the loss, if none verifies",
			when:  func(p Position) bool { return p.Incident && p.B.How == HowLonger },
			ways: func(p Position) []Way {
				return p.parting(p.B)
			}},
		{ID: "target_failed", Name: "B found wrong, frozen again",
			Means: "{target} was published and failed verification before any new commit",
			Ways:  "`abort` returns to the source",
			when:  func(p Position) bool { return p.Incident },
			ways:  func(p Position) []Way { return []Way{p.abort()} }},
		{ID: "published_target_lost", Name: "B selected and gone before it was settled",
			Means: "{target} was published and is now missing or lacks commits",
			Ways:  "restore it, then `resume`; or `adopt`",
			when:  func(p Position) bool { return p.Leads != EndA && p.B.lost() },
			// Abort cannot take back yet what the selector names.
			ways: func(p Position) []Way { return p.B.orAdopt(way(CommandResume, p.B.Kind).once(p.B.mended())) }},
		{ID: "verification_interrupted", Name: "B selected, died before settled",
			Means: "{target} is published, but the final verification was interrupted",
			Ways:  "`resume`",
			when:  func(Position) bool { return true },
			ways:  func(p Position) []Way { return []Way{p.resume()} }},
	}
	for i, row := range rows {
		rows[i].when = func(p Position) bool {
			return p.Leg == LegForward && p.Reached == ReachedOpened && row.when(p)
		}
	}
	return rows
}

// backRows: a leg back that is not settled. B is live, or will be again, until A is published.
func backRows() []Row {
	rows := []Row{
		{ID: "rollback_failed_with_commits", Name: "way back: A selected, second reading differs, with commits",
			Means: "the rollback published {source}, which accepted commits and then failed verification",
			Ways:  "`adopt` keeps those commits; `abort`, accepting the loss, if none verifies",
			when:  func(p Position) bool { return p.Incident && p.Walk != WalkTurning && p.A.How == HowLonger },
			ways: func(p Position) []Way {
				return p.parting(p.A)
			}},
		{ID: "rollback_failed", Name: "way back: A selected, second reading differs",
			Means: "the rollback published {source}, which failed verification before any new commit",
			Ways:  "`abort` returns to the target; `resume` if interrupted",
			when:  func(p Position) bool { return p.Incident },
			ways:  func(p Position) []Way { return []Way{p.out()} }},
		{ID: "rollback_source_lost", Name: "way back: A selected and gone before it was settled",
			Means: "the rollback published {source}, and that store is now missing or lacks commits",
			Ways:  "restore it, then `resume`; or `adopt` or `abort`, accepting the loss",
			when:  func(p Position) bool { return p.Reached == ReachedOpened && p.Walk != WalkTurning && p.A.lost() },
			ways: func(p Position) []Way {
				back := way(CommandResume, p.A.Kind).once(p.A.mended())
				if p.Leads == EndA && p.A.How == HowShorter { // abort does not take a Goal from the authority
					return p.A.orAdopt(back)
				}
				return []Way{back, p.abort().accepting(hold.CommitsLost, p.A.endsAt())}
			}},
		{ID: "rollback_verification_interrupted", Name: "way back: A selected, died before settled",
			Means: "the rollback published {source}, but the final verification was interrupted",
			Ways:  "`resume`",
			when:  func(p Position) bool { return p.Reached == ReachedOpened && p.Walk != WalkTurning },
			ways:  func(p Position) []Way { return []Way{p.free(way(CommandResume, p.A.Kind), p.A)} }},
		{ID: "rollback_target_unavailable", Name: "way back: B cannot be read",
			Means: "the rollback cannot read {target}: it is missing, damaged or unreachable",
			Ways:  "restore it, then `abort` or `resume`; or `adopt`",
			when: func(p Position) bool {
				return p.B.lost() && (p.Reached < ReachedExchanged || p.B.How == HowAway)
			},
			ways: func(p Position) []Way { return p.B.orAdopt(p.out().once(p.B.mended())) }},
	}
	rows = append(rows, leaveRows()...)
	for i, row := range rows {
		rows[i].when = func(p Position) bool { return p.Leg == LegBack && p.open() && row.when(p) }
	}
	return rows
}

// leaveRows: A was not published, and B is whole.
func leaveRows() []Row {
	return []Row{
		{ID: "rollback_abort_interrupted", Name: "way back: a step died while being undone",
			Means: "an abort of the rollback was interrupted",
			Ways:  "`resume`",
			when:  func(p Position) bool { return p.Walk == WalkTurning },
			ways:  func(p Position) []Way { return []Way{p.resume()} }},
		{ID: "rollback_location_taken", Name: "way back: something foreign at A's place",
			Means: "another file is at the source's location, and it will not be overwritten",
			Ways:  "`abort`; or move it away, then `resume`",
			when:  func(p Position) bool { return p.A.Where == WhereTwo },
			ways: func(p Position) []Way {
				return []Way{p.abort(), p.resume()}
			}},
		{ID: "rollback_source_changed", Name: "way back: retired A was written to",
			Means: "the retired source has changed, so the rollback cannot append to it",
			Ways:  "`abort`; the next `rollback` names the hold to accept",
			when:  func(p Position) bool { return p.A.lost() || p.A.How == HowLonger && p.Reached < ReachedProved },
			ways:  func(p Position) []Way { return []Way{p.abort()} }},
		{ID: "rollback_freeze_lost", Name: "way back: frozen selector gone",
			Means: "the Goal should be frozen for the rollback, but the frozen selector is missing",
			Ways:  "`abort`; `resume` if nothing could write",
			when: func(p Position) bool {
				return p.Selector != SelectorFrozen && (p.closed() || p.Selector != SelectsB)
			},
			ways: func(p Position) []Way {
				if !p.closed() || !p.nobody() {
					return []Way{p.abort()}
				}
				return p.either()
			}},
		{ID: "rollback_interrupted", Name: "way back: a step died before the selector moved",
			Means: "the rollback was interrupted before the Goal left {target}",
			Ways:  "`resume` or `abort`",
			when:  func(Position) bool { return true },
			ways:  func(p Position) []Way { return p.either() }},
	}
}

// gone reports whether a store is nowhere.
func (s Spot) gone() bool { return s.Where == WhereNowhere }

// lost reports whether a store cannot be read as it was bound.
func (s Spot) lost() bool { return s.gone() || !s.stands() }

// unharmed reports whether nothing happened to a store that nobody may write to.
func (s Spot) unharmed() bool {
	return !s.Damaged && (s.How == HowUnasked || s.How == HowBound || s.How == HowAway)
}

// mended is what a person does about a store that is away, or is not what it was.
func (s Spot) mended() string {
	if s.How == HowAway {
		return cmp.Or(s.why.Remedy, "make "+s.Kind.Called()+" reachable")
	}
	return "put " + s.Kind.Called() + " back as it was, from a backup"
}

// endsAt is where a store ends now, as the record of a hold.
func (s Spot) endsAt() string { return s.end.String() }
