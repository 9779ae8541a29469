package hold

import (
	"bytes"
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/loopx-project/loopx-migrate/authority"
	"github.com/loopx-project/loopx-migrate/authority/head"
	"github.com/loopx-project/loopx-migrate/coordination"
	"github.com/loopx-project/loopx-migrate/fence"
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
	// ConsumerBehind means that a consumer which follows the Goal's commits would miss some after
	// the migration.
	ConsumerBehind = "consumer_behind"
	// LeaseActive means that an agent has a running lease which cannot be carried over to the new
	// store.
	LeaseActive = "lease_active"
	// Denied means that the user has no grant for commands that change the Goal.
	Denied = "permission_denied"
	// LedElsewhere, NotLed, Outdated and Unsealed are the reasons why this runtime root cannot move
	// a Goal in PostgreSQL: another root owns it; no root owns it; the manifest is older than the
	// server's last change; or some commits have no checksum. The adopt command accepts them.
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
	// TargetRewound and CommitsLost block a command that would give up commits which no other store
	// has. They are accepted together with the store's last cursor, so that an acceptance never
	// covers later commits.
	TargetRewound = "target_rewound"
	CommitsLost   = "commits_lost"
)

// Sort puts holds into a fixed order, so that equal holds give equal plan digests. Holds that
// cannot be accepted come first, because a refusal takes its code from the first hold and accepting
// another one would not help.
func Sort(holds []Hold) {
	slices.SortFunc(holds, func(a, b Hold) int {
		if a.Acceptable != b.Acceptable {
			return map[bool]int{true: 1, false: -1}[a.Acceptable]
		}
		return cmp.Or(strings.Compare(a.Code, b.Code), strings.Compare(a.Record, b.Record))
	})
}

// Gone returns a clause for a message, which says to which kind of store the owner moved a Goal
// from PostgreSQL. It returns "" if the kind is unknown.
func Gone(to authority.Kind) string {
	switch to {
	case "":
		return ""
	case authority.KindLegacy:
		return "it went to the Markdown files of the host that owns it"
	}
	return "it went to the " + string(to) + " store of the host that owns it"
}

// Around returns holds for other activity that concerns the Goal, such as an unfinished migration
// by LoopX itself or a second location of its state.
func Around(place authority.Place, registration fence.Registration) ([]Hold, error) {
	remarks, err := fence.Around(place, registration)
	if err != nil {
		return nil, &Refusal{Kind: KindUnproved, Reason: "surroundings_unreadable",
			Sentence: "LoopX's other files for this Goal cannot be read", Err: err}
	}
	var holds []Hold
	for _, r := range remarks {
		holds = append(holds, Hold{Code: r.Code, Record: r.Record, Detail: r.Detail, Acceptable: r.Acceptable, Local: r.Local})
	}
	return holds, nil
}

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

// sqliteCommitLimit is the largest commit that LoopX's SQLite store takes, in bytes of its
// canonical request (docs/formats.md, "Stores").
const sqliteCommitLimit = 16 << 20

// UnholdableInSQLite returns holds if LoopX's SQLite store cannot store a commit exactly.
func UnholdableInSQLite(row authority.Row) []Hold {
	var holds []Hold
	if bytes.ContainsAny([]byte(row.OperationID), "\xed") && hasLoneSurrogate(row.OperationID) {
		holds = append(holds, Hold{Code: "operation_id_not_unicode", Record: fmt.Sprintf("%q", row.OperationID), Cursor: row.Cursor,
			Detail: "a lone surrogate in an operation id cannot be stored in SQLite"})
	}
	const keys = len(`{"events":,"expected_provider_revision":"sqlite:00000000000000000000000000000000:18446744073709551615","next_projection":,"operation_id":"","receipts":}`)
	if size := keys + len(row.Events) + len(row.Projection) + len(row.Receipts) + len(row.OperationID); size > sqliteCommitLimit {
		holds = append(holds, Hold{Code: "commit_too_large", Record: row.OperationID, Cursor: row.Cursor,
			Detail: fmt.Sprintf("the commit has about %d bytes; the limit of LoopX's SQLite store is %d", size, sqliteCommitLimit)})
	}
	return holds
}

// UnholdableInNoKV returns a check that must be called with every commit in order. The check
// returns a hold for the first commit that does not fit into the Goal's document in NoKV.
func UnholdableInNoKV(document authority.NoKVDocument) func(authority.Row) []Hold {
	return func(row authority.Row) []Hold {
		if document.Full != 0 {
			return nil // an earlier commit was already reported
		}
		if document.Add(row.Transaction); document.Full == 0 {
			return nil
		}
		return []Hold{{Code: string(authority.ReasonCapacity), Record: row.OperationID, Cursor: row.Cursor,
			Detail: fmt.Sprintf("the Goal's document in NoKV is full at cursor %s: it would have %d bytes, and LoopX's limit is %d",
				row.Cursor, document.Length(), authority.NoKVLimit)}}
	}
}

func hasLoneSurrogate(text string) bool {
	for i := 0; i+1 < len(text); i++ {
		if text[i] == 0xED && text[i+1] >= 0xA0 {
			return true
		}
	}
	return false
}

// FirstLine returns the first line of an error's message.
func FirstLine(err error) string {
	line, _, _ := strings.Cut(err.Error(), "\n")
	return line
}
