package hold

import (
	"slices"
	"time"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/internal/format/coordination"
	"github.com/loopx-project/loopx-migrate/internal/format/head"
)

// Head returns a hold for each violation of LoopX's rules for Todo and lease records in a head.
// Todos are named by id only. Running leases raise no hold: they move to the new store with the
// head, and their holders continue there.
func Head(projection authority.Canonical, goal string, store authority.Identity) []Hold {
	return holdsFromFindings(coordination.Findings(projection, goal, store))
}

// OpenWork returns a hold for each running lease in a head. These block a rollback to Markdown
// files; expired leases do not.
func OpenWork(projection authority.Canonical, now time.Time) []Hold {
	return slices.DeleteFunc(holdsFromFindings(coordination.OpenWork(projection, now)), func(h Hold) bool { return h.Code != LeaseActive })
}

func holdsFromFindings(found []head.Finding) []Hold {
	var holds []Hold
	for _, f := range found {
		holds = append(holds, Hold{Code: f.Code, Record: f.Record, Detail: f.Detail, Acceptable: f.Acceptable})
	}
	return holds
}
