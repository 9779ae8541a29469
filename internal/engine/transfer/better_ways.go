package transfer

import (
	"slices"
	"strings"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/engine/localcopy"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/internal/failure/hold"
	"github.com/loopx-project/loopx-migrate/internal/goal/request"
	"github.com/loopx-project/loopx-migrate/internal/status/states"
	"github.com/loopx-project/loopx-migrate/internal/store/diagnosis"
	"github.com/loopx-project/loopx-migrate/internal/system/pathname"
	"github.com/loopx-project/loopx-migrate/internal/text/reason"
)

// listBetterWays returns those of the Goal's ways back that keep more than this restore would.
func (x *restore) listBetterWays() []states.NextStep {
	d := &x.here
	p := d.status.Position
	switch {
	case p.Record == "", x.file.HandOver: // the restore has not examined the Goal, or is no attempt to go back
		return nil
	case d.damaged || d.hasDamagedServer():
		return append(x.listRepairs(), x.adviseLongerBackup()...)
	case x.longerBackup != "":
		return x.adviseLongerBackup()
	case !p.Live(), x.catchesUp, d.unrelatedStore, p.Leg != states.Forward:
		return nil
	}
	origin := x.kindOfBackedUpStore()
	if origin == "" {
		return nil
	}
	ways := p.WaysBack(states.Findings{Origin: origin})
	if len(ways) == 0 || ways[len(ways)-1].Ends != origin {
		return nil
	}
	if ways[0].Need == "" {
		ways[0].Need = reason.DecideToUndoMove
	}
	return ways
}

// listRepairs returns adopt if it saves every commit of the damaged store, or more than the backup has.
func (x *restore) listRepairs() []states.NextStep {
	ways := x.here.status.Position.WaysBack(states.Findings{})
	ways = slices.DeleteFunc(ways, func(w states.NextStep) bool { return w.Need == diagnosis.RebuildIndexes })
	i := slices.IndexFunc(ways, func(w states.NextStep) bool { return w.Do.Command == request.CommandAdopt })
	savesMore := i > 0 && x.here.damagedVerifiedTo > x.history.End.Cursor
	if i != 0 && !savesMore {
		return nil
	}
	return ways[i : i+1]
}

// kindOfBackedUpStore returns the kind of store that the Goal was in when the backup was written, or "" if its
// history has not been read.
func (x *restore) kindOfBackedUpStore() authority.Kind {
	if x.contents.Kind == authority.KindLegacy {
		return authority.KindLegacy
	}
	if x.history.Identity == localcopy.Identity(x.goal.ID) {
		return authority.KindPostgreSQL
	}
	kind, _, _ := strings.Cut(string(x.history.Identity), ":")
	return authority.Kind(kind)
}

// noteBetterWay names in a preview the command that keeps more.
func (x *restore) noteBetterWay() {
	ways := slices.DeleteFunc(x.listBetterWays(), isRestore) // a warning names a longer backup
	if len(ways) == 0 {
		return
	}
	way := ways[len(ways)-1]
	if way.Do.Command == request.CommandAdopt {
		x.addNote("Instead", "adopt rebuilds the store from the commits that verify, and needs no backup")
		return
	}
	x.addNote("Instead", "a restore does not undo the migration; "+way.Do.Command+" takes the Goal back to "+
		way.Ends.Called()+", and loses "+way.Loses)
}

// adviseLeavingDamagedServer returns this restore, with its holds filled in.
func (x *restore) adviseLeavingDamagedServer(holds []hold.Hold) []states.NextStep {
	const need = "make sure that the database cannot be repaired, and that no backup is newer"
	way := x.here.status.Position.Remedy(need, x.r)
	way.Do.Accept = slices.Concat(x.r.Accept, hold.Acceptances(holds))
	way.Ends = authority.KindSQLite
	way.Loses = reason.LosesSinceBackup
	return []states.NextStep{way}
}

// adviseLeavingServerFirst returns the move out of a healthy server, followed by this restore. It returns otherwise if
// this host cannot move the Goal.
func (x *restore) adviseLeavingServerFirst(otherwise []states.NextStep) []states.NextStep {
	if better := x.listBetterWays(); len(better) > 0 {
		return better
	}
	p := x.here.status.Position
	ways := p.WaysBack(states.Findings{Origin: authority.KindSQLite})
	if len(ways) != 1 || x.needsToSelectServer() {
		return otherwise
	}
	ways[0].Need = "decide that the Goal is to leave PostgreSQL"
	again := p.Remedy("let the Goal leave the server", x.r)
	again.AfterPrevious = true
	again.Ends = authority.KindSQLite
	return append(ways, again)
}

// addBetterWays adds to the steps of a refused restore those that keep more.
func (x *restore) addBetterWays(steps []states.NextStep, refusal *failure.Refusal) []states.NextStep {
	losesCommits := slices.ContainsFunc(hold.Blocking(refusal.Holds), func(h hold.Hold) bool {
		return h.Code == hold.CommitsMissing || h.Code == reason.ServerLost
	})
	if x.here.hasDamagedServer() && len(refusal.Holds) > 0 {
		steps = x.adviseLeavingDamagedServer(refusal.Holds)
	}
	better := x.listBetterWays()
	switch {
	case x.here.server != nil && x.choices.history && refusal.Reason == "goal_in_server":
		return x.adviseLeavingServerFirst(steps)
	case x.here.hasDamagedServer() && refusal.Reason == "backup_outdated":
		need := "find a newer backup, or make one of the retired store as docs/lost-server.md describes"
		file := reason.AnyBackup
		if known, _ := x.f.Folder.Known(); known.LocalCopy != "" && !pathname.Same(known.LocalCopy, x.file.Path) {
			need, file = "use the local copy", known.LocalCopy
		}
		newer := x.here.status.Position.Remedy(need, request.Request{Command: CommandRestore, Backup: file})
		newer.Ends = authority.KindSQLite
		return append(better, newer)
	case len(better) == 0:
		return steps
	case losesCommits && x.here.hasDamagedServer():
		return append(better, steps...)
	case losesCommits: // scripts fill in the first step of a held preview; the screen shows that one last
		return slices.Insert(steps, min(1, len(steps)), better...)
	case x.writesNothing:
		isNoRestore := func(w states.NextStep) bool { return w.Do.Command != CommandRestore }
		return append(better, slices.DeleteFunc(steps, isNoRestore)...)
	}
	return steps
}

// askForAnotherFile keeps the steps of a status from advising the local copy that this restore has just tried.
func (x *restore) askForAnotherFile(steps []states.NextStep) []states.NextStep {
	steps = slices.Clone(steps)
	for i, step := range steps {
		if isRestore(step) && pathname.Same(step.Do.Backup, x.file.Path) {
			steps[i].Do.Backup, steps[i].Need = reason.ChooseFileWithLostCommits("")
		}
	}
	return steps
}

func isRestore(w states.NextStep) bool { return w.Do.Command == CommandRestore }
