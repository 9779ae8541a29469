package hold

import (
	"cmp"
	"slices"
	"strings"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/fence"
	"github.com/loopx-project/loopx-migrate/internal/failure"
	"github.com/loopx-project/loopx-migrate/manifest"
)

// Hold is a named condition that blocks a command. Its Record names what the hold concerns, such as
// a Todo, a file or a cursor.
type Hold = manifest.Hold

// Codes of the holds that other packages refer to.
const (
	// RetiredWritten means that a fenced or retired source took a commit, or was damaged, removed
	// or replaced.
	RetiredWritten = "retired_store_written"
	// WritersRunning blocks a migration until the operator confirms that no writer of the Markdown
	// files is running.
	WritersRunning = "writers_not_stopped"
	// ConsumerBehind means that a consumer, which is a program that reads the Goal's commits in order, would
	// miss some of them after the migration.
	ConsumerBehind = "consumer_behind"
	// LeaseActive means that an agent has a running lease which cannot be carried over to the new
	// store.
	LeaseActive = "lease_active"
	// Denied means that the user has no grant for commands that change the Goal.
	Denied = "permission_denied"
	// LedElsewhere, NotLed, Outdated and Unsealed are the reasons why this runtime root cannot move a Goal in
	// PostgreSQL. In that order: another root owns it; no root owns it; the manifest is older than the
	// server's last change; some commits have no checksum. The operator can accept each as a hold of the
	// adopt command.
	LedElsewhere = "led_elsewhere"
	NotLed       = "not_led"
	Outdated     = "record_outdated"
	Unsealed     = "unsealed"
	// CommitsMissing means that a store lacks commits which this host saw in it.
	CommitsMissing = "commits_missing"
	// OtherCommits means that a store has different commits than this host saw in it, or than
	// another copy has.
	OtherCommits = "other_commits"
	// IdentityRotated means that the database has a new identity, and this runtime root still knows
	// the old one.
	IdentityRotated = "identity_rotated"
	// TargetRewound and CommitsLost block a command that would give up commits which no other store has. The
	// operator must name the store's last cursor in --accept, so that an acceptance never covers later
	// commits.
	TargetRewound = "target_rewound"
	CommitsLost   = "commits_lost"
)

// Sort puts holds into a fixed order, so that equal holds give equal plan digests. Holds that cannot be
// accepted come first. A refusal takes its code from the first hold, and should not point the operator to a
// hold whose acceptance would not unblock the command.
func Sort(holds []Hold) {
	slices.SortFunc(holds, func(a, b Hold) int {
		if a.Acceptable != b.Acceptable {
			return map[bool]int{true: 1, false: -1}[a.Acceptable]
		}
		return cmp.Or(strings.Compare(a.Code, b.Code), strings.Compare(a.Record, b.Record))
	})
}

// DescribeMove returns a clause for a message about a Goal that its owner has moved out of PostgreSQL. The clause
// names the kind of store that has the Goal now, and is empty if that kind is unknown.
func DescribeMove(to authority.Kind) string {
	switch to {
	case "":
		return ""
	case authority.KindLegacy:
		return "it went to the Markdown files of the host that owns it"
	}
	return "it went to the " + string(to) + " store of the host that owns it"
}

// OtherActivity returns holds for other activity that concerns the Goal, such as an unfinished migration
// by LoopX itself or a second location of its state.
func OtherActivity(place authority.Place, registration fence.Registration) ([]Hold, error) {
	remarks, err := fence.FindOtherActivity(place, registration)
	if err != nil {
		return nil, &failure.Refusal{Kind: failure.KindUnproved, Reason: "surroundings_unreadable",
			Sentence: "LoopX's other files for this Goal cannot be read", Err: err}
	}
	var holds []Hold
	for _, r := range remarks {
		h := Hold{Code: r.Code, Record: r.Record, Detail: r.Detail, Acceptable: r.Acceptable, Local: r.Local}
		if h.Code == "loopx_migration_unfinished" {
			h.Remedy = adviseOnLoopXMigration(place, h.Record)
		}
		holds = append(holds, h)
	}
	return holds, nil
}
