package cutover

import (
	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/goal/request"
	"github.com/loopx-project/loopx-migrate/internal/goal/storeops"
	"github.com/loopx-project/loopx-migrate/internal/status/reconcile"
)

// describeEffects lists what the command will do with the two stores. The text is part of the
// plan's digest, so rewording it invalidates previewed plans.
func (pl planner) describeEffects(from, to authority.Kind) []string {
	traits := func(kind authority.Kind) storeops.StoreTraits {
		return reconcile.Traits(pl.f.Goal(), kind)
	}
	freeze := "freeze the Goal, and check that a write to " + from.Called() + " is refused"
	copyAll := "copy the history to " + to.Called() + " and verify the copy"
	publish := "make " + to.Called() + " the authority, which ends the downtime"
	keep := "verify the history again, and keep " + from.Called() + " for a rollback"
	preCopies := !traits(from).IsMarkdown
	if !preCopies {
		copyAll = "import the Todos and leases into " + to.Called() + " and compare them with the files"
		keep = "keep the Markdown file as a view of the Goal"
	}
	switch pl.r.Command {
	case request.CommandFreeze:
		return []string{freeze}
	case request.CommandImport:
		return []string{copyAll}
	case request.CommandPromote:
		return []string{publish, keep}
	case request.CommandRollback:
		preCopies = traits(to).CanPreCopy
		keep = "keep the data of " + from.Called() + " in quarantine"
		if traits(to).IsMarkdown {
			copyAll = "archive the history, write the Todos and leases to the files, and compare both"
		}
	}
	if preCopies {
		return []string{
			copyAll + " while agents work",
			freeze,
			"copy and compare the commits made meanwhile",
			publish,
			keep,
		}
	}
	return []string{freeze, copyAll, publish, keep}
}
